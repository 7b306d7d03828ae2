package main

import (
	"testing"

	"haven/cluster"
	"haven/control"
)

// TestLastWord: why another daemon has ended is told once, shown as long as its node is not
// there, and forgotten then.
func TestLastWord(t *testing.T) {
	d := &daemon{journal: control.NewJournal(9), changed: make(chan struct{}), ended: map[string]string{}}
	status := func(state string) *cluster.Status {
		s := &cluster.Status{Nodes: []cluster.NodeStatus{{Name: "n1", State: "online"}, {Name: "n2", State: cluster.NodeState(state)}}}
		d.status.Store(s)
		return s
	}
	status("restarting")
	for range 3 {
		d.answer(t.Context(), question{Format: askFormat, From: "n2", Verb: verbEnded, Text: "no space left"})
	}
	if got := d.Status().Nodes; got[1].Ended != "no space left" || got[0].Ended != "" || len(d.journal.Records()) != 1 {
		t.Errorf("%+v, %v", got, d.journal.Records())
	}
	d.forgetExits(status("online"))
	status("offline")
	if got := d.Status().Nodes[1].Ended; got != "" {
		t.Errorf("it was there since, and still %q", got)
	}
}
