package daemon

import (
	"testing"

	"haven/cluster/api"
	"haven/cmd/havend/internal/startup"
	"haven/membership/rpc"
)

// TestFatalErrorIsAnnounced: the exit reason of a peer's daemon is logged once. The status shows it
// until that node is online again.
func TestFatalErrorIsAnnounced(t *testing.T) {
	d := testDaemon("n3", new(startup.Settings))
	status := func(state string) *api.Status {
		s := &api.Status{Nodes: []api.NodeStatus{{Name: "n1", State: "online"}, {Name: "n2", State: api.NodeState(state)}}}
		d.published.SetStatus(s)
		return s
	}
	status("restarting")
	for range 3 {
		d.exits.handleEnded(t.Context(), rpc.Request{From: "n2", Arg: "no space left"})
	}
	if got := d.Status().Nodes; got[1].Ended != "no space left" || got[0].Ended != "" || len(d.reporter.journal.Records()) != 1 {
		t.Errorf("%+v, %v", got, d.reporter.journal.Records())
	}
	d.exits.clearOnline(status("online"))
	status("offline")
	if got := d.Status().Nodes[1].Ended; got != "" {
		t.Errorf("n2 has been online since, but its exit reason is still %q", got)
	}
}
