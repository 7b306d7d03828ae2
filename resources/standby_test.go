package resources_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/resources"
)

// standby is an agent whose operations and standby work end on request.
type standby struct {
	mu      sync.Mutex
	calls   []string
	within  int           // calls of the agent under way
	overlap bool          // there were two
	hold    chan struct{} // what Standby waits for; nil: nothing
	entered chan struct{}
	slow    chan struct{} // what a Monitor waits for; nil: nothing
	deaf    bool          // Standby ignores its context
	fails   error
	state   agents.Outcome // of the next operation; empty: as asked
}

func (s *standby) Metadata(config.Resource) agents.Metadata { return agents.Metadata{Name: "standby"} }

func (s *standby) Check(config.Resource) error { return nil }

func (s *standby) enter(what string) func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls = append(s.calls, what)
	s.within++
	s.overlap = s.overlap || s.within > 1
	return func() { s.mu.Lock(); defer s.mu.Unlock(); s.within-- }
}

func (s *standby) operation(what string, state agents.Outcome) agents.Report {
	defer s.enter(what)()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != "" {
		state = s.state
	}
	return agents.Report{Outcome: state}
}

func (s *standby) Start(context.Context, *agents.Call) agents.Report {
	return s.operation("start", agents.Running)
}

func (s *standby) Stop(context.Context, *agents.Call) agents.Report {
	return s.operation("stop", agents.Stopped)
}

func (s *standby) Monitor(context.Context, *agents.Call) agents.Report {
	s.mu.Lock()
	slow := s.slow
	s.mu.Unlock()
	if slow != nil {
		s.entered <- struct{}{}
		<-slow
	}
	return s.operation("monitor", agents.Stopped)
}

func (s *standby) HasStandby(r config.Resource) bool { return len(r.Args) == 0 }

func (s *standby) Standby(ctx context.Context, _ *agents.Call) error {
	defer s.enter("standby")()
	s.mu.Lock()
	hold, deaf, fails := s.hold, s.deaf, s.fails
	s.mu.Unlock()
	if hold == nil {
		return fails
	}
	s.entered <- struct{}{}
	if deaf {
		<-hold
		return nil
	}
	select {
	case <-hold:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *standby) Retire(context.Context, *agents.Call) error {
	defer s.enter("retire")()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fails
}

func (s *standby) wantCalls() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := strings.Join(s.calls, " ")
	s.calls = nil
	return text
}

func newStandbyFixture(t *testing.T) (*fixture, *standby, func(*resources.Options)) {
	t.Helper()
	a := &standby{entered: make(chan struct{}, 1)}
	with := func(o *resources.Options) {
		o.Registry = agents.NewRegistry(agents.Options{Natives: []agents.Agent{a}, ResourceDirs: []string{t.TempDir()}, InitDir: t.TempDir()})
	}
	return newFixture(t, with), a, with
}

var lo = config.Resource{Name: "lo", Agent: "standby"}

func stand(t *testing.T, m *resources.Manager, want bool) {
	t.Helper()
	if done, err := m.StandBy(t.Context(), "web", lo); err != nil || done != want {
		t.Fatalf("stand: %v, %v; want %v", done, err, want)
	}
}

// TestStandbyOnlyWhereStopped: nothing is done before a probe or a stop has reported
// that the resource does not run here, nor once a start has begun.
func TestStandbyOnlyWhereStopped(t *testing.T) {
	b, a, _ := newStandbyFixture(t)
	stand(t, b.Manager, false)
	b.want(api.Stopped, api.Probe, lo)
	told := func() bool {
		select {
		case <-b.Idle():
			return true
		default:
			return false
		}
	}
	if !told() {
		t.Error("nobody is told that it is stopped")
	}
	stand(t, b.Manager, true)
	b.want(api.Stopped, api.Monitor, lo)
	if told() {
		t.Error("it was stopped before, which is no news")
	}
	stand(t, b.Manager, true)
	b.want(api.Running, api.Start, lo)
	stand(t, b.Manager, false)
	b.want(api.Stopped, api.Stop, lo)
	if !told() {
		t.Error("nobody is told that it has been stopped")
	}
	stand(t, b.Manager, true)
	a.state = agents.Failed // a failed start may have left something behind
	b.want(api.Failed, api.Start, lo)
	stand(t, b.Manager, false)
	b.want(api.Failed, api.Monitor, lo)
	stand(t, b.Manager, false)
	a.state = ""
	b.want(api.Stopped, api.Stop, lo)
	a.state = agents.Running // found running
	b.want(api.Running, api.Probe, lo)
	stand(t, b.Manager, false)
	if got, want := a.wantCalls(), "monitor standby monitor standby start stop standby start monitor stop monitor"; got != want {
		t.Errorf("calls: %s\nwant:  %s", got, want)
	}
	if done, err := b.StandBy(t.Context(), "web", config.Resource{Name: "lo", Agent: "standby", Args: []string{"no"}}); done || err != nil {
		t.Errorf("a definition that does not ask for it: %v, %v", done, err)
	}
}

// TestOperationEndsStandby: an operation cancels the standby work and begins
// when the agent has returned.
func TestOperationEndsStandby(t *testing.T) {
	b, a, _ := newStandbyFixture(t)
	b.want(api.Stopped, api.Probe, lo)
	a.hold = make(chan struct{})
	ended := make(chan error, 1)
	go func() { _, err := b.StandBy(context.Background(), "web", lo); ended <- err }()
	<-a.entered
	stand(t, b.Manager, false) // it is in progress
	<-b.Idle()                 // of the probe
	b.want(api.Stopped, api.Monitor, lo)
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the standby work ended with %v", err)
	}
	select {
	case <-b.Idle(): // it is to be done again
	default:
		t.Error("nobody is told that it was cut short")
	}
	go func() { _, err := b.StandBy(context.Background(), "web", lo); ended <- err }()
	<-a.entered
	b.want(api.Running, api.Start, lo)
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the standby work ended with %v", err)
	}
	if a.overlap {
		t.Error("the agent was called twice at once")
	}
}

// TestOperationInTheWay: if an operation is running at each attempt, a notification
// is sent when it ends.
func TestOperationInTheWay(t *testing.T) {
	b, a, _ := newStandbyFixture(t)
	b.want(api.Stopped, api.Probe, lo)
	<-b.Idle()
	a.slow = make(chan struct{})
	_, result := b.begin(protocol.Operation{Action: api.Monitor, Resource: lo})
	<-a.entered
	stand(t, b.Manager, false)
	close(a.slow)
	<-result
	select {
	case <-b.Idle():
	default:
		t.Error("nobody is told that it can be done now")
	}
	stand(t, b.Manager, true)
}

// TestStandbyThatDoesNotEnd: the operation is unfinished, because what the agent is
// doing may undo it; when it has ended things go on.
func TestStandbyThatDoesNotEnd(t *testing.T) {
	b, a, _ := newStandbyFixture(t)
	b.want(api.Stopped, api.Probe, lo)
	a.hold, a.deaf = make(chan struct{}), true
	ended := make(chan error, 1)
	go func() { _, err := b.StandBy(context.Background(), "web", lo); ended <- err }()
	<-a.entered
	r := b.do(protocol.Operation{Action: api.Start, Resource: lo, Timeout: 50 * time.Millisecond})
	if r.Outcome != api.Unfinished || !strings.Contains(message(r), "standby call has not returned") {
		t.Errorf("got %s (%s)", r.Outcome, r.Reason)
	}
	close(a.hold)
	if err := <-ended; err != nil {
		t.Error(err)
	}
	a.mu.Lock()
	a.hold = nil
	a.mu.Unlock()
	b.want(api.Running, api.Start, lo)
	if a.overlap {
		t.Error("the agent was called twice at once")
	}
}

// TestStopBeginsStandby: what a stop leaves behind is undone like the work of StandBy.
func TestStopBeginsStandby(t *testing.T) {
	b, _, _ := newStandbyFixture(t)
	for _, step := range []struct {
		outcome api.Outcome
		action  api.Action
		records int
	}{{api.Stopped, api.Probe, 0}, {api.Running, api.Start, 1}, {api.Stopped, api.Stop, 1}} {
		b.want(step.outcome, step.action, lo)
		if all, err := b.InStandby(); err != nil || len(all) != step.records {
			t.Errorf("after the %s: %+v, %v", step.action, all, err)
		}
	}
	if done, err := b.Retire(t.Context(), resources.StandbyResource{Group: "web", Resource: lo}); !done || err != nil {
		t.Errorf("retire: %v, %v", done, err)
	}
}

// TestRetire: standby work is recorded before it is done, so that the next
// daemon can undo it, though not while the resource runs.
func TestRetire(t *testing.T) {
	b, a, with := newStandbyFixture(t)
	b.want(api.Stopped, api.Probe, lo)
	a.fails = errors.New("no such interface")
	if done, err := b.StandBy(t.Context(), "web", lo); !done || err == nil {
		t.Errorf("stand: %v, %v", done, err)
	}
	a.fails = nil
	if err := os.WriteFile(filepath.Join(b.dir, "standby", "half.json.new"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	all, err := b.InStandby()
	if err != nil || len(all) != 1 || all[0].Group != "web" || all[0].Resource.Name != "lo" {
		t.Fatalf("in standby: %+v, %v", all, err)
	}
	b.want(api.Running, api.Start, lo)
	if done, err := b.Retire(t.Context(), all[0]); done || err != nil {
		t.Errorf("while it runs: %v, %v", done, err)
	}
	b.Close()

	m := b.manager(with) // the next daemon
	defer m.Close()
	if all, err = m.InStandby(); err != nil || len(all) != 1 {
		t.Fatalf("in standby: %+v, %v", all, err)
	}
	a.fails = errors.New("busy")
	if _, err := m.Retire(t.Context(), all[0]); err == nil || err.Error() != "busy" {
		t.Errorf("retire: %v", err)
	}
	a.fails = nil
	if done, err := m.Retire(t.Context(), all[0]); !done || err != nil {
		t.Errorf("retire: %v, %v", done, err)
	}
	if all, err := m.InStandby(); err != nil || len(all) > 0 {
		t.Errorf("in standby: %+v, %v", all, err)
	}
	if got, want := a.wantCalls(), "monitor standby start retire retire"; got != want {
		t.Errorf("calls: %s\nwant:  %s", got, want)
	}
	if err := os.WriteFile(filepath.Join(b.dir, "standby", "broken.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := m.InStandby(); err == nil || !strings.Contains(err.Error(), "broken.json") {
		t.Errorf("a record that cannot be read: %v", err)
	}
}
