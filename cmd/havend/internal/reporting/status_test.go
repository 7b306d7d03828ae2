package reporting

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/eventloop"
	"haven/control/health"
	"haven/internal/clock/sysclock"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/problem"
	"haven/resources/censor"
)

// TestFatalErrorIsAnnounced: the exit reason of a peer's daemon is logged once. The status shows it
// until that node is online again.
func TestFatalErrorIsAnnounced(t *testing.T) {
	state := published.New("n3")
	journal := NewJournal()
	exits := &PeerExits{Node: "n3", Censor: new(censor.Censor), Published: state.State, Record: journal.Append}
	source := NewStatusSource(StatusOptions{Node: "n3", Published: state.State, Exits: exits})
	publish := func(n2 api.NodeState) eventloop.Update {
		s := &api.Status{Nodes: []api.NodeStatus{{Name: "n1", State: api.NodeOnline}, {Name: "n2", State: n2}}}
		state.SetStatus(s)
		return eventloop.Update{Snapshot: &eventloop.Snapshot{Status: s}}
	}
	publish(api.NodeRestarting)
	for range 3 {
		_, _ = exits.HandleEnded(t.Context(), peers.Request[string]{From: "n2", Arg: "no space left"})
	}
	if got := source.Status().Nodes; got[1].Ended != "no space left" || got[0].Ended != "" || len(journal.Records()) != 1 {
		t.Errorf("%+v, %v", got, journal.Records())
	}
	exits.handle(publish(api.NodeOnline))
	publish(api.NodeOffline)
	if got := source.Status().Nodes[1].Ended; got != "" {
		t.Errorf("n2 has been online since, but its exit reason is still %q", got)
	}
}

// TestStuckLoop: a status that the loop no longer renews is not OK.
func TestStuckLoop(t *testing.T) {
	state := published.New("n1")
	source := NewStatusSource(StatusOptions{Node: "n1", Published: state.State})
	state.SetDeadtime(10 * time.Second)
	state.SetStatus(&api.Status{Node: "n1", Quorum: true})
	for idle, want := range map[time.Duration]problem.Level{0: problem.OK, 11 * time.Second: problem.Crit} {
		state.SetLastStep(max(sysclock.Now().Boot-idle, 1))
		if v := health.Assess(source.Status(), nil); v.Level != want {
			t.Errorf("after %v: %v: %s", idle, v.Level, v.Summary)
		}
	}
}
