package remedy

import (
	"fmt"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/control/health"
)

func TestCommands(t *testing.T) {
	for fix, want := range map[string]string{
		"fix the cause, then: haven resource cleanup g1/app":                                "[{n1 haven resource cleanup g1/app}]",
		"to bring it back, run on it: systemctl start havend":                               "[{n2 systemctl start havend}]",
		"then run systemctl start havend on it, which helps; on this node: haven link":      "[{n2 systemctl start havend}]",
		"bring n3 back: n3 is up (on n3: systemctl start havend; journalctl -u havend)":     "[{n3 systemctl start havend}]",
		"run systemctl start havend there. Only if it is off: haven node confirm-fenced n2": "[{n2 systemctl start havend}]",
		"on n3: systemctl start havend\nor: haven node online n2":                           "[{n3 systemctl start havend} {n1 haven node online n2}]",
		"power on n2\nif only havend was stopped, on n2: systemctl start havend":            "[{n2 systemctl start havend}]",
		"haven configure diff": "[]",
	} {
		if got := fmt.Sprint(Commands("n1", "node n2 is offline", fix)); got != want {
			t.Errorf("%q: got %s, want %s", fix, got, want)
		}
	}
}

// The chaos tests recover only if the real fixes are understood. Finding that out there takes half an hour.
func TestCommandsOfTheStatus(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(s *api.Status)
		want   string
	}{
		{"offline", func(s *api.Status) { s.Nodes[1].State = api.NodeOffline }, "[{n2 systemctl start havend}]"},
		{"shut down", func(s *api.Status) { s.Nodes[2].State = api.NodeLeft }, "[{n3 systemctl start havend}]"},
		{"crashed", func(s *api.Status) { s.Nodes[1].State, s.Nodes[1].Ended = api.NodeOffline, "panic" }, "[{n2 systemctl start havend}]"},
		{"quorum loss", func(s *api.Status) {
			s.Quorum, s.Unreachable, s.Lost = false, []string{"n2", "n3"}, []string{"n2", "n3"}
		},
			"[{n2 systemctl start havend} {n3 systemctl start havend}]"},
		{"leftovers", func(s *api.Status) { s.Nodes[1].Leftovers = []string{"g2/app"} }, "[{n2 haven node renew}]"},
		{"blocked", func(s *api.Status) { s.Groups[0].State = api.GroupBlocked }, "[{n1 haven resource cleanup g1}]"},
		{"no eligible node", func(s *api.Status) {
			s.Groups[0].State = api.GroupWaiting
			s.Groups[0].Why = []api.Reason{{Node: "n1", Code: placement.ReasonStandby}, {Node: "n2", Code: placement.ReasonBanned}}
		}, "[{n1 haven node online n1} {n1 haven resource clear g1 n2}]"},
	} {
		s := api.Status{Node: "n1", Coordinator: "n1", Quorum: true, Index: 9, Groups: []api.GroupStatus{{Name: "g1", State: api.GroupRunning, Wanted: true}}}
		for _, name := range []string{"n1", "n2", "n3"} {
			s.Nodes = append(s.Nodes, api.NodeStatus{Name: name, State: api.NodeOnline, Voter: true})
		}
		c.change(&s)
		var got []Command
		for _, p := range health.Assess(s, nil).Problems {
			got = append(got, Commands("n1", p.OneLine(), p.Fix)...)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		}
	}
}
