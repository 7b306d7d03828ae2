package splitbrain

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// After a partition a group stays where it cannot be stopped, whatever the words of the reason are.
func TestWordingDoesNotChooseTheSide(t *testing.T) {
	g := &state.Group{Spec: config.Group{Name: "web", Nodes: []string{"n1", "n2"}}}
	report := func(since int64, r api.ResourceStatus) protocol.GroupReport {
		return protocol.GroupReport{State: api.GroupRunning, Since: since, Resources: []api.ResourceStatus{r}}
	}
	for _, reason := range []string{protocol.CannotCheck + "its script is missing", "in other words", ""} {
		for _, unchecked := range []bool{false, true} {
			// All else is in favour of n1.
			n1, n2 := report(1, api.ResourceStatus{}), report(2, api.ResourceStatus{Reason: reason, Unchecked: unchecked})
			if prefers(g, "n2", n2, "n1", n1) != unchecked || prefers(g, "n1", n1, "n2", n2) == unchecked {
				t.Errorf("reason %q, unchecked %v: the wrong side keeps the group", reason, unchecked)
			}
		}
	}
}

// TestPrefers checks which node keeps a group that is active on both after a partition
// heals.
func TestPrefers(t *testing.T) {
	g := &state.Group{Spec: config.Group{Name: "mail", Nodes: []string{"n1", "n2"}, Preferred: 1}}
	blockedBy := func(s api.ResourceState) protocol.GroupReport {
		return protocol.GroupReport{State: api.GroupBlocked, Resources: []api.ResourceStatus{{State: s}}}
	}
	for _, c := range []struct {
		name   string
		n1, n2 protocol.GroupReport
		moved  string
		want   string
	}{
		{"the preferred node", protocol.GroupReport{State: api.GroupRunning, Since: 2}, protocol.GroupReport{State: api.GroupRunning, Since: 1}, "", "n1"},
		{"the target of a move", protocol.GroupReport{State: api.GroupRunning}, protocol.GroupReport{State: api.GroupRunning}, "n2", "n2"},
		{"a failed stop beats running", protocol.GroupReport{State: api.GroupRunning}, blockedBy(api.ResourceStopFailed), "", "n2"},
		{"running beats a block by on_failure", blockedBy(api.ResourceBlocked), protocol.GroupReport{State: api.GroupRunning}, "", "n2"},
		{"running beats starting", protocol.GroupReport{State: api.GroupStarting}, protocol.GroupReport{State: api.GroupRunning}, "", "n2"},
		{"starting beats stopping", protocol.GroupReport{State: api.GroupStopping}, protocol.GroupReport{State: api.GroupStarting}, "", "n2"},
	} {
		g.Moved = c.moved
		got := "n2"
		if prefers(g, "n1", c.n1, "n2", c.n2) {
			got = "n1"
		}
		if got != c.want {
			t.Errorf("%s: %s keeps it, want %s", c.name, got, c.want)
		}
	}
}
