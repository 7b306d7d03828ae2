package database

import (
	"context"
	"testing"
	"time"

	"haven/agents"
	"haven/cluster/replication"
)

func (f *fake) PrepareDemotion(ctx context.Context) error {
	return f.call(ctx, "PrepareDemotion", "checkpoint", "")
}

// replicate sets the primary's position, all of which n2 has received, and what n2 has applied.
func (f *fake) replicate(position, applied uint64) {
	f.set(func() {
		f.position = position
		f.replicas = []Replica{{Node: "n2", Received: position, Applied: applied}}
	})
}

func (f *fake) expectSwitchover(want replication.Switchover) {
	f.t.Helper()
	if got := f.report().Switchover; got != want {
		f.t.Errorf("switchover: %+v, want %+v", got, want)
	}
}

func switchingToN2() replication.Task {
	task := leadInSync
	task.Successor = "n2"
	return task
}

var (
	catchingUp = replication.Switchover{Successor: "n2", Step: replication.SwitchoverCatchUp}
	prepared   = replication.Switchover{Successor: "n2", Step: replication.SwitchoverReady}
)

func TestASwitchoverWaitsUntilEverythingIsApplied(t *testing.T) {
	play(t, primary, func(f *fake) {
		f.replicate(8, 7) // a long statement has just arrived, and no lag shows yet
		f.assign(switchingToN2())
		f.expectSwitchover(catchingUp)
		f.pass(time.Minute)
		stalled := replication.Switchover{Successor: "n2", Step: replication.SwitchoverCatchUp, Overdue: true, Stalled: true}
		f.expectSwitchover(stalled)

		f.replicate(9, 8) // the next one has arrived just in time
		f.pass(time.Minute)
		f.expectSwitchover(stalled)
		f.operated("")

		f.replicate(9, 9)
		f.pass(time.Second)
		f.expectSwitchover(prepared)
		f.operated("checkpoint")

		f.replicate(10, 9) // while the release is delayed
		f.pass(time.Minute)
		f.expectSwitchover(stalled)

		f.assign(leadInSync)
		f.replicate(10, 10)
		f.pass(time.Minute)
		f.expectSwitchover(replication.Switchover{})
		f.operated("")
	})
}

func TestASwitchoverUnderLoad(t *testing.T) {
	for lag, want := range map[uint64]replication.SwitchoverStep{
		1: replication.SwitchoverReady, 10: replication.SwitchoverReady, 50: replication.SwitchoverCatchUp,
	} {
		play(t, primary, func(f *fake) {
			f.replicate(100, 100-lag)
			f.assign(switchingToN2())
			for position := range uint64(300) {
				f.pass(100 * time.Millisecond)
				f.replicate(101+position, 101+position-lag)
			}
			if got := f.report().Switchover; got.Step != want || got.Stalled {
				f.t.Errorf("with a lag of %d00 ms: %+v", lag, got)
			}
		})
	}
}

func TestASwitchoverWaitsForThePrimary(t *testing.T) {
	play(t, primary, func(f *fake) {
		f.replicate(1, 1)
		f.errs["PrepareDemotion"] = ErrLargeStatement
		f.assign(switchingToN2())
		f.pass(time.Second)
		f.expectSwitchover(replication.Switchover{Successor: "n2", Step: replication.SwitchoverStatement})
		f.set(func() { f.errs["PrepareDemotion"] = nil })
		f.pass(time.Second)
		f.expectSwitchover(prepared)
	})
	play(t, primary, func(f *fake) { // a long checkpoint holds up neither the reconciler nor a stop
		f.replicate(1, 1)
		f.hangs["PrepareDemotion"] = true
		f.assign(switchingToN2())
		f.expectSwitchover(replication.Switchover{Successor: "n2", Step: replication.SwitchoverCheckpoint})
		f.operated("checkpoint")
		alone := leadAlone
		alone.Successor = "n2"
		f.assign(alone)
		f.did("wait for []")
		if took := f.operate(f.agent.Stop, agents.CheckHealth, agents.Stopped); took > 0 {
			f.t.Errorf("the stop took %v", took)
		}
	})
}
