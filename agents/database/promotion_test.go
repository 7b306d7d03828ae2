package database

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"haven/agents"
	"haven/cluster/replication"
	"haven/problem"
)

// failPromotion elects the server, and lets a method of its promotion fail.
func (f *fake) failPromotion(method string) {
	f.assign(replication.Task{Duty: replication.Detach, Primary: replication.On("n2")})
	f.assign(replication.Task{Duty: replication.Lead, Primary: replication.On("n1"), Provisional: true})
	f.set(func() { f.errs[method] = errors.New("it fails") })
	f.operate(f.agent.Start, agents.CheckHealth, agents.Failed)
	f.set(func() { f.errs[method] = nil })
}

func TestAPromotionThatFailsEarlyIsReportedAlsoByTheNextDaemon(t *testing.T) {
	play(t, replication.RoleDetached, func(f *fake) {
		f.failPromotion("Replay")
		if !f.report().Unpromoted {
			f.t.Error("the failure is not reported when Start returns")
		}
		f.newDaemon(f.agent.Dir)
		f.assign(replication.Task{Duty: replication.Lead, Primary: replication.On("n1"), Provisional: true})
		if !f.report().Unpromoted {
			f.t.Error("the next daemon does not report it")
		}
		f.operate(f.agent.Start, agents.CheckHealth, agents.Running)
		if f.report().Unpromoted {
			f.t.Error("it is still reported of a writable server")
		}
	})
}

func TestAPromotionThatFailsLateMayHaveTakenEffect(t *testing.T) {
	play(t, replication.RoleDetached, func(f *fake) {
		f.failPromotion("Promote")
		if f.report().Unpromoted || f.agent.databases["fake"].isUnpromoted() {
			f.t.Error("the server is said never to have been writable")
		}
	})
}

func TestAManualPromotionCounts(t *testing.T) {
	play(t, replication.RoleDetached, func(f *fake) {
		f.failPromotion("Replay")
		f.set(func() { f.role = replication.RolePrimary })
		f.pass(2 * stepInterval)
		if f.report().Unpromoted {
			f.t.Error("the server is said never to have been writable")
		}
	})
}

func TestNothingIsDroppedBeforeAPromotionIsConfirmed(t *testing.T) {
	play(t, replication.RoleStopped, func(f *fake) {
		f.assign(replication.Task{Duty: replication.Follow, Primary: replication.On("n2"), Provisional: true})
		f.pass(time.Minute)
		f.did("")
		f.assign(replication.Task{Duty: replication.Detach, Primary: replication.On("n2"), Provisional: true})
		f.did("boot false; detach")
	})
}

func TestVolatileTablesAreOneFindingOfThePrimary(t *testing.T) {
	play(t, replication.RolePrimary, func(f *fake) {
		finding := func() problem.Problem {
			f.pass(2 * minVolatileInterval)
			found, _ := agents.First(f.report().Findings, replication.VolatileTables)
			return found
		}
		f.set(func() { f.volatile.Emptied = []string{"a"} })
		f.assign(replication.Task{Duty: replication.Lead, Primary: replication.On("n1")})
		first := finding()
		f.set(func() { f.volatile.Emptied = []string{"a", "b", "c", "d", "e", "f", "g"} })
		second := finding()
		if first.Output != "a" || second.Output != "a, b, c, d, e and 2 more" || first.Cause != second.Cause || first.Part == second.Part {
			f.t.Errorf("got %+v, and then %+v", first, second)
		}

		trial := f.agent.Diagnose(context.Background(), &agents.Call{Resource: resource, Depth: agents.Trial})
		if !slices.ContainsFunc(trial, func(p problem.Problem) bool { return p.Code == agents.Serving && p.Impact != "" }) {
			f.t.Errorf("a trial finds %+v", trial)
		}
	})
}
