package resources

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/diag"
)

// fakeAgent delegates to its functions.
type fakeAgent struct {
	start, stop, monitor func(context.Context, *agents.Call) agents.Report
}

func (*fakeAgent) Metadata(config.Resource) agents.Metadata { return agents.Metadata{Name: "fake"} }

func (*fakeAgent) Check(config.Resource) error { return nil }

func (f *fakeAgent) Start(ctx context.Context, c *agents.Call) agents.Report { return f.start(ctx, c) }

func (f *fakeAgent) Stop(ctx context.Context, c *agents.Call) agents.Report { return f.stop(ctx, c) }

func (f *fakeAgent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	return f.monitor(ctx, c)
}

// with runs a test in a synctest bubble with a Manager whose only agent is a.
func with(t *testing.T, a agents.Agent, f func(m *Manager, results <-chan protocol.Result)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		results := make(chan protocol.Result, 8)
		began := time.Now()
		m := New(Options{Node: "n1", Boot: "b", Dir: dir, Registry: agents.NewRegistry(agents.Options{Natives: []agents.Agent{a}}),
			Now:     func() clock.Instant { d := time.Hour + time.Since(began); return clock.Instant{Boot: d, Raw: d} },
			Deliver: func(e protocol.Event) { results <- e.(protocol.Result) }})
		defer m.Close()
		f(m, results)
	})
}

func op(id uint64, action api.Action) protocol.Operation {
	return protocol.Operation{ID: id, Action: action, Group: "g", Resource: config.Resource{Name: "r", Agent: "fake"}, Timeout: 10 * time.Second}
}

func TestAgentPanics(t *testing.T) {
	with(t, &fakeAgent{start: func(context.Context, *agents.Call) agents.Report { panic("oh no") }}, func(m *Manager, results <-chan protocol.Result) {
		m.Run(op(1, api.Start))
		if r := <-results; r.Outcome != api.Failed || !strings.Contains(message(r), "panicked: oh no") || r.ID != 1 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestUnknownAnswer(t *testing.T) {
	with(t, &fakeAgent{stop: func(context.Context, *agents.Call) agents.Report { return agents.Report{} }}, func(m *Manager, results <-chan protocol.Result) {
		m.Run(op(1, api.Stop))
		if r := <-results; r.Outcome != api.Failed || !strings.Contains(message(r), "unknown state") {
			t.Errorf("got %+v", r)
		}
		m.Run(op(2, "dance"))
		if r := <-results; r.Outcome != api.Failed || !strings.Contains(message(r), `unknown action "dance"`) {
			t.Errorf("got %+v", r)
		}
	})
}

// TestAgentThatDoesNotReturn is a mount that hangs in the kernel: the result
// comes, and is not "stopped".
func TestAgentThatDoesNotReturn(t *testing.T) {
	var release chan bool
	with(t, &fakeAgent{stop: func(context.Context, *agents.Call) agents.Report {
		<-release
		return agents.Report{Outcome: agents.Stopped}
	}}, func(m *Manager, results <-chan protocol.Result) {
		release = make(chan bool)
		began := time.Now()
		m.Run(op(1, api.Stop))
		r := <-results
		if r.Outcome != api.Unfinished || !strings.Contains(message(r), "still running") || !strings.Contains(message(r), "timed out after 10s") {
			t.Errorf("got %+v", r)
		}
		if took := time.Since(began); took != 10*time.Second+returnTimeout {
			t.Errorf("after %s", took)
		}
		// Until it returns, the resource's state is unknown.
		m.Run(op(2, api.Stop))
		if r := <-results; r.Outcome != api.Unfinished || !strings.Contains(message(r), "still running") {
			t.Errorf("got %+v", r)
		}
		close(release)
		synctest.Wait()
		m.Run(op(3, api.Stop))
		if r := <-results; r.Outcome != api.Stopped {
			t.Errorf("got %+v", r)
		}
	})
}

// TestLateStart is a start that returns "running" after its deadline: the core
// may have given it up.
func TestLateStart(t *testing.T) {
	with(t, &fakeAgent{start: func(ctx context.Context, _ *agents.Call) agents.Report {
		<-ctx.Done()
		return agents.Report{Outcome: agents.Running}
	}}, func(m *Manager, results <-chan protocol.Result) {
		m.Run(op(1, api.Start))
		if r := <-results; r.Outcome != api.Failed || !strings.Contains(message(r), "too late: timed out after 10s") {
			t.Errorf("got %+v", r)
		}
		m.Run(op(2, api.Start))
		m.Cancel(2)
		m.Cancel(77) // unknown: nothing happens
		if r := <-results; r.Outcome != api.Failed || !strings.Contains(message(r), "cancelled") || r.ID != 2 {
			t.Errorf("got %+v", r)
		}
	})
}

// A director's table that is not ready in time must not fail the start of the address.
func TestWaitBeforeAnAddressLeavesTimeForItsStart(t *testing.T) {
	with(t, &fakeAgent{start: func(context.Context, *agents.Call) agents.Report {
		time.Sleep(time.Second)
		return agents.Report{Outcome: agents.Running}
	}}, func(m *Manager, results <-chan protocol.Result) {
		m.options.BeforeAddress = func(ctx context.Context, _ string) { <-ctx.Done() }
		start := op(1, api.Start)
		start.Resource.Address = true
		m.Run(start)
		if r := <-results; r.Outcome != api.Running {
			t.Errorf("got %+v", r)
		}
	})
}

// TestGroupsAreIndependent runs a slow operation beside a quick one.
func TestGroupsAreIndependent(t *testing.T) {
	with(t, &fakeAgent{
		start: func(ctx context.Context, _ *agents.Call) agents.Report {
			time.Sleep(5 * time.Second)
			return agents.Report{Outcome: agents.Running}
		},
		monitor: func(context.Context, *agents.Call) agents.Report {
			return agents.Report{Outcome: agents.Soft, Reason: "no carrier"}
		},
	}, func(m *Manager, results <-chan protocol.Result) {
		m.Run(op(1, api.Start))
		m.Run(op(2, api.Monitor))
		m.Run(op(3, api.Probe))
		for range 2 {
			switch r := <-results; {
			case r.ID == 2 && r.Outcome == api.Soft && r.Output == "no carrier":
			case r.ID == 3 && r.Outcome == api.Running: // a probe asks only whether it is here
			default:
				t.Errorf("got %+v", r)
			}
		}
		if r := <-results; r.ID != 1 || r.Outcome != api.Running {
			t.Errorf("got %+v", r)
		}
	})
}

// TestUnfinished: an operation that an agent could not finish is neither failed nor
// stopped, and its reason is kept.
func TestUnfinished(t *testing.T) {
	unfinished := func(context.Context, *agents.Call) agents.Report {
		return agents.Report{Outcome: agents.Unfinished, Reason: "a job is queued"}
	}
	with(t, &fakeAgent{start: unfinished, stop: unfinished}, func(m *Manager, results <-chan protocol.Result) {
		for i, action := range []api.Action{api.Start, api.Stop} {
			m.Run(op(uint64(i+1), action))
			if r := <-results; r.Outcome != api.Unfinished || r.Output != "a job is queued" {
				t.Errorf("%s: got %+v", action, r)
			}
		}
	})
}

// After a failed stop, no agent's status of "stopped" counts until a stop has succeeded.
func TestFailedStopMarksDirty(t *testing.T) {
	for _, failure := range []agents.Outcome{agents.Failed, agents.Unfinished} {
		stop := failure
		a := &fakeAgent{
			stop:    func(context.Context, *agents.Call) agents.Report { return agents.Report{Outcome: stop} },
			monitor: func(context.Context, *agents.Call) agents.Report { return agents.Report{Outcome: agents.Stopped} },
		}
		with(t, a, func(m *Manager, results <-chan protocol.Result) {
			expect := func(id uint64, action api.Action, want api.Outcome) {
				t.Helper()
				m.Run(op(id, action))
				if r := <-results; r.Outcome != want {
					t.Errorf("operation %d, %s: got %+v, want %s", id, action, r, want)
				}
			}
			expect(1, api.Stop, api.Outcome(failure))
			expect(2, api.Probe, api.Failed)
			stop = agents.Stopped
			expect(3, api.Stop, api.Stopped)
			expect(4, api.Probe, api.Stopped)
		})
	}
}

// waitingAgent reports that its resource has ended.
type waitingAgent struct {
	fakeAgent
	waited chan bool
}

func (w *waitingAgent) Wait(ctx context.Context, _ *agents.Call) error {
	w.waited <- true
	<-ctx.Done()
	return ctx.Err()
}

// TestDoneAtOnce: an unmonitored resource is not waited for either. It may have done
// its work and left nothing running, which is not reported.
func TestDoneAtOnce(t *testing.T) {
	waited := make(chan bool, 1)
	state := agents.Unmonitored
	a := &waitingAgent{waited: waited,
		start:   func(context.Context, *agents.Call) agents.Report { return agents.Report{Outcome: state} },
		monitor: func(context.Context, *agents.Call) agents.Report { return agents.Report{Outcome: agents.Stopped} }}
	with(t, a, func(m *Manager, results <-chan protocol.Result) {
		for i, action := range []api.Action{api.Start, api.Probe} {
			m.Run(op(uint64(i+1), action))
			if r := <-results; r.Outcome != api.Unmonitored {
				t.Errorf("%s: got %+v", action, r)
			}
		}
		synctest.Wait()
		if len(waited) > 0 {
			t.Error("it is waited for")
		}
		state = agents.Running
		m.Run(op(3, api.Start))
		<-results
		synctest.Wait()
		if len(waited) != 1 {
			t.Error("what runs is not waited for")
		}
	})
}

// TestOutcomesMatch checks that an agent's outcome can be converted into that of the API.
func TestOutcomesMatch(t *testing.T) {
	for from, to := range map[agents.Outcome]api.Outcome{
		agents.Running: api.Running, agents.Stopped: api.Stopped, agents.Failed: api.Failed,
		agents.Soft: api.Soft, agents.Unmonitored: api.Unmonitored, agents.Contested: api.AddressInUse,
		agents.Unfinished: api.Unfinished, agents.Unable: api.Unable,
		agents.Undetectable: api.Undetectable, agents.Unanswered: api.Unanswered,
	} {
		if !from.Valid() || api.Outcome(from) != to {
			t.Errorf("%q is invalid, or differs from %q", from, to)
		}
	}
}

// message returns all that root sees of a result.
func message(r protocol.Result) string { return diag.Join(r.Reason, r.Output) }
