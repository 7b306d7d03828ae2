package main

import (
	"testing"

	"haven/cluster/api"
	"haven/control/server"
	"haven/membership/rpc"
)

// TestFatalErrorIsAnnounced: the exit reason of a peer's daemon is logged once. The status shows it
// until that node is online again.
func TestFatalErrorIsAnnounced(t *testing.T) {
	d := &daemon{source: &source{Node: "n3"}, journal: server.NewJournal(9), changed: make(chan struct{}), ended: map[string]string{}}
	status := func(state string) *api.Status {
		s := &api.Status{Nodes: []api.NodeStatus{{Name: "n1", State: "online"}, {Name: "n2", State: api.NodeState(state)}}}
		d.status.Store(s)
		return s
	}
	status("restarting")
	for range 3 {
		d.handleEnded(t.Context(), rpc.Request{From: "n2", Arg: "no space left"})
	}
	if got := d.Status().Nodes; got[1].Ended != "no space left" || got[0].Ended != "" || len(d.journal.Records()) != 1 {
		t.Errorf("%+v, %v", got, d.journal.Records())
	}
	d.forgetExits(status("online"))
	status("offline")
	if got := d.Status().Nodes[1].Ended; got != "" {
		t.Errorf("n2 has been online since, but its exit reason is still %q", got)
	}
}
