package local

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// newStandby returns a standby of a gated group, whose resource is monitored once an hour and is due for that.
func newStandby(t *testing.T) *fixture {
	service := webServer
	service.MonitorInterval = time.Hour
	f := newFixture(t, service)
	f.grantToPeer()
	f.requireQuorum()
	f.stopGroup()
	return f
}

// answer lets the group advance, and ends the operation that it has begun, which must have the given action.
func (f *fixture) answer(action api.Action, outcome api.Outcome) {
	f.t.Helper()
	f.advance(f.group)
	op := takeOne[protocol.Operate](f).Operation
	if op.Action != action {
		f.t.Fatalf("got a %s, want a %s", op.Action, action)
	}
	f.handleResult(protocol.Result{ID: op.ID, Action: action, Outcome: outcome, Reason: "no answer"})
}

func (f *fixture) wantCannotProbe(want bool) {
	f.t.Helper()
	if got := f.reportOf(f.group).CannotProbe; got != want {
		f.t.Errorf("CannotProbe is %v", got)
	}
}

func TestDoubtIsResolvedAtOnceButNotRepeatedly(t *testing.T) {
	f := newStandby(t)
	f.answer(api.Monitor, api.Failed)
	f.answer(api.Probe, api.Failed)
	f.wantCannotProbe(true)
	f.answer(api.Stop, api.Stopped)
	f.wantCannotProbe(false)

	f.advance(f.group)
	if ops := take[protocol.Operate](f); len(ops) > 0 {
		t.Errorf("the stop is followed by %+v", ops)
	}
}

func TestAProbeThatFindsTheResourceEndsTheDoubt(t *testing.T) {
	f := newStandby(t)
	f.answer(api.Monitor, api.Failed)
	f.answer(api.Probe, api.Running)
	f.wantCannotProbe(false)
}

func TestAMonitorWithoutAResultTellsNothing(t *testing.T) {
	f := newStandby(t)
	f.probeFor(f.group, "start")
	f.answer(api.Monitor, api.NoResult)
	if r := f.reportOf(f.group); r.ProbedFor != "" || r.CannotProbe {
		t.Errorf("without a result: %+v", r)
	}
}

func TestAFailedServiceIsNoDoubt(t *testing.T) {
	f := newStandby(t)
	f.logged.Owner = "n1"
	f.setResources(resourceRunning)
	f.answer(api.Monitor, api.Failed)
	f.wantCannotProbe(false)
}

func TestAnUnansweredMonitorIsNoProofOfAStop(t *testing.T) {
	f := newStandby(t)
	f.probeFor(f.group, "start")
	f.answer(api.Monitor, api.Unanswered)
	f.answer(api.Probe, api.Unable)
	f.pass(probeInterval)
	f.probeFor(f.group, "start")
	f.answer(api.Monitor, api.Unanswered)
	if r := f.reportOf(f.group); r.ProbedFor != "" || r.Missing == "" || !r.CannotProbe || r.State != api.GroupStopped {
		t.Errorf("without an answer: %+v", r)
	}

	f.pass(probeInterval)
	f.probeFor(f.group, "start")
	f.answer(api.Monitor, api.Stopped)
	if r := f.reportOf(f.group); r.ProbedFor != "start" || r.Missing != "" || r.CannotProbe {
		t.Errorf("with an answer: %+v", r)
	}
}

func TestANewIntervalAppliesAtOnce(t *testing.T) {
	f := newStandby(t)
	f.answer(api.Monitor, api.Stopped)
	lr := f.group.resources[0]
	lr.setDefinition(config.Resource{Name: lr.def.Name, Agent: lr.def.Agent, MonitorInterval: time.Second})
	f.answer(api.Monitor, api.Stopped)
}
