package ledger

import (
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/test/chaos/draft"
)

func TestEdits(t *testing.T) {
	before := []draft.Group{1, 2}
	for name, c := range map[string]struct {
		edits []Edit
		now   []draft.Group
		wrong bool
	}{
		"a group vanishes":               {nil, []draft.Group{1}, true},
		"an acknowledged edit is lost":   {[]Edit{{3, true, true, true}, {4, true, true, true}}, []draft.Group{1, 2, 4}, true},
		"an edit without answer is lost": {[]Edit{{3, true, false, true}}, before, false},
		"an edit without answer holds":   {[]Edit{{3, true, false, true}}, []draft.Group{1, 2, 3}, false},
	} {
		if err := (&Edits{edits: c.edits}).Verify(before, c.now); (err != nil) != c.wrong {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}

// An acknowledged request must show in the status. A refused request need not.
func TestOrders(t *testing.T) {
	status := func(wanted, standby bool, banned ...string) *api.Status {
		s := &api.Status{
			Nodes:  []api.NodeStatus{{Name: "n1", Standby: standby}, {Name: "n2"}},
			Groups: []api.GroupStatus{{Name: "web", Wanted: wanted}},
		}
		for _, n := range banned {
			s.Groups[0].Bans = append(s.Groups[0].Bans, api.Ban{Node: n})
		}
		return s
	}
	nodes := []string{"n1", "n2"}
	var orders Orders
	send := func(req api.Request, result api.RequestResult) {
		orders.Send(req, nodes, func() (api.RequestResult, error) { return result, nil })
	}
	reconcile := func(s *api.Status, lost string) {
		t.Helper()
		err := orders.Reconcile(s)
		if (err == nil) != (lost == "") || err != nil && !strings.Contains(err.Error(), lost) {
			t.Errorf("the lost order is %q, but the error is %v", lost, err)
		}
	}
	expectEligible := func(s *api.Status, want ...string) {
		t.Helper()
		if got := orders.EligibleNodes("web", nodes, s); !slices.Equal(got, want) {
			t.Errorf("web may run on %v, want %v", got, want)
		}
	}

	done, alone, refused := api.RequestResult{}, api.RequestResult{Alone: true}, api.RequestResult{Code: 113}
	send(api.Request{Verb: api.RequestStop, Group: "web"}, done)
	send(api.Request{Verb: api.RequestBan, Group: "web", Node: "n1"}, done)
	send(api.Request{Verb: api.RequestStart, Group: "web"}, refused)
	reconcile(status(false, false, "n1"), "")
	expectEligible(status(true, false))
	reconcile(status(true, false, "n1"), "stop web")
	send(api.Request{Verb: api.RequestStandby, Node: "n1"}, alone)
	reconcile(status(true, true, "n1"), "")
	reconcile(status(true, false, "n1"), "standby n1")
	send(api.Request{Verb: api.RequestClear, Group: "web"}, done)
	reconcile(status(true, false), "")
	expectEligible(status(true, false), "n1", "n2")
	send(api.Request{Verb: api.RequestStandby, Node: "n1"}, alone)
	expectEligible(status(true, true), "n2")
	expectEligible(status(true, false), "n1", "n2")
}
