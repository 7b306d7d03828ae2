package local

import (
	"reflect"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

func (f *fixture) nextAnswer() *protocol.Answer {
	f.Answer()
	return takeOne[protocol.Send](f).Message.Answer
}

func TestAnswerTellsStoredEntriesFromAppliedEntries(t *testing.T) {
	f := newFixture(t, virtualIP)
	f.nextAnswer()
	f.consensus.DiskChanged(protocol.DiskState{Fault: "the disk is full"})
	f.consensus.Log.Applied++
	if a := f.nextAnswer(); a.Applied != fixtureIndex || a.AppliedInMemory != fixtureIndex+1 {
		t.Errorf("entry %d is stored and entry %d applied, want %d and the next", a.Applied, a.AppliedInMemory, fixtureIndex)
	}
}

func TestWhenAnAnswerIdentifiesTheHardware(t *testing.T) {
	checkRules(t, virtualIP, []rule[bool]{
		{"the coordinator needs the hardware for the join", (*fixture).undoJoin, true},
		{"later answers omit the hardware", asIs, false},
		{"a witness omits what the coordinator would ignore", both((*fixture).undoJoin, func(f *fixture) { f.state.Witness = new(state.WitnessState) }), false},
	}, func(f *fixture, change func()) bool {
		f.Handle(protocol.Identified{Hardware: api.Hardware{UUID: "mainboard"}})
		change()
		return f.nextAnswer().Hardware.UUID != ""
	})
}

func TestAnswerToAnEarlierCoordinatorDoesNotDelayTheNext(t *testing.T) {
	f := newFixture(t, virtualIP)
	f.nextAnswer()
	f.consensus.Follow = &consensus.Following{Term: fixtureTerm + 1, From: "n2"}
	if last := f.LastAnswer(); !last.IsZero() {
		t.Errorf("the new coordinator counts as answered at %v", last)
	}
}

func TestWhichEchoesRenewTheLease(t *testing.T) {
	var m *protocol.Message
	checkRules(t, virtualIP, []rule[bool]{
		{"the coordinator's echo counts", asIs, true},
		{"the echo of another node does not count", func(*fixture) { m.From = "w1" }, false},
		{"an echo for an earlier boot does not count", func(*fixture) { m.Echo.Boot = "earlier" }, false},
		{"an echo for an earlier daemon does not count", func(*fixture) { m.Echo.RunID = "1" }, false},
		{"a heartbeat has shown a later term", func(f *fixture) { f.consensus.Follow.Term++ }, false},
		{"raft has seen a later term", func(f *fixture) {
			f.consensus.Follow.Term--
			m.Echo.Term--
		}, false},
		{"a coordinator takes its lease only from a majority", func(f *fixture) { f.consensus.Lead = new(consensus.Leadership) }, false},
	}, func(f *fixture, change func()) bool {
		f.pass(time.Second)
		m = f.echo()
		change()
		f.HandleEcho(m)
		return len(take[protocol.NodeLease](f)) > 0
	})
}

func TestEchoMakesANodeThatIsBehindReconcile(t *testing.T) {
	f := newFixture(t, virtualIP)
	f.catchUp.fallBehind()
	f.Stale = false
	f.pass(time.Second)
	f.HandleEcho(f.echo())
	if !f.Stale {
		t.Error("the node does not check whether it has caught up")
	}
}

func TestWhenAPermitAllowsAStart(t *testing.T) {
	checkRules(t, sharedDisk, []rule[bool]{
		{"the permit allows the start", asIs, true},
		{"an echo without permits does not revoke the permit", func(f *fixture) { f.HandleEcho(f.echo()) }, true},
		{"an overtaken permit for an earlier grant does not replace the permit", func(f *fixture) {
			m := f.permit()
			m.Echo.Sent = f.group.requestedAt
			m.Echo.Grants[0].Index--
			f.HandleEcho(m)
		}, true},
		{"a permit for an earlier start does not count", func(f *fixture) {
			m := f.permit()
			f.group.dropPermit()
			f.Reconcile()
			f.HandleEcho(m)
		}, false},
		{"storage does not start without a required watchdog", func(f *fixture) { f.state.Config.Watchdog.Mode = config.WatchdogRequired }, false},
		{"storage does not start before the log has the watchdog's timeout", func(f *fixture) {
			f.state.Config.Watchdog.Mode = config.WatchdogAutomatic
			f.Handle(protocol.WatchdogArmed{Timeout: time.Minute})
		}, false},
	}, func(f *fixture, change func()) bool {
		f.stopGroup()
		f.Reconcile()
		f.pass(time.Second)
		f.HandleEcho(f.permit())
		change()
		f.Reconcile()
		return f.group.anyIn(api.ResourceStarting)
	})
}

func TestNodeAsksToJoinBeforeItsHardwareIsKnown(t *testing.T) {
	f := newFixture(t, webServer)
	f.undoJoin()
	if got := f.Condition().Hardware; !reflect.ValueOf(got).IsZero() {
		t.Errorf("got %+v, want no hardware", got)
	}
}
