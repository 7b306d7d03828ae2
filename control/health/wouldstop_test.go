package health

import (
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
)

// A group that has to make room for an earlier one stops too.
func TestWouldStopApart(t *testing.T) {
	group := func(name, other, owner string, nodes ...string) api.GroupStatus {
		g := api.GroupStatus{Name: name, Wanted: true, Owner: owner, Apart: []string{other}}
		for _, n := range nodes {
			g.Why = append(g.Why, api.Reason{Node: n, Code: placement.ReasonReady})
		}
		return g
	}
	for _, c := range []struct {
		order api.Order
		nodes []string // of db
		want  []string
	}{
		{api.Order{Verb: api.OrderStandby, Node: "n1"}, []string{"n1", "n2"}, []string{"mail"}},
		{api.Order{Verb: api.OrderStandby, Node: "n2"}, []string{"n1", "n2"}, []string{"mail"}},
		{api.Order{Verb: api.OrderStandby, Node: "n2"}, []string{"n1", "n2", "n3"}, nil},
		{api.Order{Verb: api.OrderBan, Group: "db"}, []string{"n1", "n2"}, nil},
	} {
		s := api.Status{Groups: []api.GroupStatus{group("db", "mail", "n1", c.nodes...), group("mail", "db", "n2", "n1", "n2")}}
		s.Groups[1].Why[0].Code = placement.ReasonApart
		if got := WouldStop(s, []api.Order{c.order}, 0); !slices.Equal(got, c.want) {
			t.Errorf("%+v with db on %v: got %v, want %v", c.order, c.nodes, got, c.want)
		}
	}
}

func TestWouldStop(t *testing.T) {
	reasons := func(codes ...string) (why []api.Reason) {
		for i, code := range codes {
			why = append(why, api.Reason{Node: []string{"n1", "n2", "n3"}[i], Code: placement.ReasonCode(code)})
		}
		return why
	}
	group := func(name, owner string, why []api.Reason) api.GroupStatus {
		return api.GroupStatus{Name: name, State: "running", Owner: owner, Wanted: true, Why: why}
	}
	s := api.Status{Groups: []api.GroupStatus{
		group("last", "n1", reasons("owner", "silent", "banned")),
		group("spare", "n1", reasons("owner", "ready", "silent")),
		group("other", "n2", reasons("standby", "owner", "failed")),
		group("unknown", "n1", nil),
		group("kept", "n1", reasons("owner", "silent", "silent")),
		group("newest", "n2", reasons("older", "owner", "unfit")), // every other copy is old
		group("unwell", "n3", reasons("needs", "banned", "owner")),
	}}
	s.Groups[4].Maintenance = true
	standby := func(n string) api.Order { return api.Order{Verb: api.OrderStandby, Node: n} }
	for _, c := range []struct {
		want   string
		which  int
		orders []api.Order
	}{
		{"last", 0, []api.Order{standby("n1")}},
		{"other newest", 0, []api.Order{standby("n2")}},
		{"", 0, []api.Order{standby("n3")}},
		{"last spare", 0, []api.Order{standby("n1"), standby("n2")}},
		{"other newest", 1, []api.Order{standby("n1"), standby("n2")}},
		{"last", 0, []api.Order{{Verb: api.OrderBan, Group: "last"}}},
		{"newest", 0, []api.Order{{Verb: api.OrderBan, Group: "newest"}}},
		{"", 0, []api.Order{{Verb: api.OrderBan, Group: "last", Node: "n2"}}},
		{"", 0, []api.Order{{Verb: api.OrderBan, Group: "spare", Node: "n1"}}},
		{"", 0, []api.Order{{Verb: api.OrderStop, Group: "last"}}},
	} {
		if got := strings.Join(WouldStop(s, c.orders, c.which), " "); got != c.want {
			t.Errorf("%+v: %q, want %q", c.orders[c.which], got, c.want)
		}
	}
	for node, want := range map[string]string{"n1": "", "n2": "", "n3": "unwell"} {
		if got := strings.Join(WouldFailCheck(s, []api.Order{standby(node)}, 0), " "); got != want {
			t.Errorf("standby of %s leaves %q only nodes where a check fails, want %q", node, got, want)
		}
	}
}
