// Package controltest provides a fake daemon for testing clients of the API.
package controltest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/control/server"
	"haven/problem"
)

// Daemon is a server.Daemon made of functions. If a function is nil, its method returns nothing or an error.
type Daemon struct {
	RequestFunc       func(ctx context.Context, req api.Request) (api.RequestResult, error)
	DryRunFunc        func(commands []api.Command) api.RequestResult // nil: no group would change
	ReloadFunc        func(ctx context.Context, by string, force bool) (control.Reloaded, error)
	DiscardEditsFunc  func(ctx context.Context) (api.RequestResult, error)
	ApplyFunc         func(ctx context.Context, by string, a control.ApplyRequest) (control.Applied, error)
	RehearseFunc      func(r control.RehearsalRequest) control.Rehearsal
	LinksFunc         func() []health.Link
	DirectorsFunc     func() []status.Director
	ConfigurationFunc func(ctx context.Context) (control.Configuration, error)
	AgentsFunc        func(ctx context.Context) ([]control.AgentSummary, error)
	AgentFunc         func(ctx context.Context, name string) (control.AgentInfo, error)
	TestAgentFunc     func(ctx context.Context, name string, call control.AgentCall) (control.AgentRun, error)

	DiagnoseFunc   func(files bool) []control.Diagnosis
	TestAlertsFunc func(ctx context.Context, name, by string) ([]control.AlertTested, error)
	Versions       []api.ConfigVersion // of the configuration
	MetricsText    string              // what Prometheus reads
	Problems       []problem.Problem   // that the first node has found itself

	mu      sync.Mutex
	status  api.Status
	elapsed time.Duration // since Now; see SetAfter
	readAt  time.Duration // elapsed at the newest Status
	changed chan struct{}
	asked   chan struct{} // one token for each Changed
	read    chan struct{} // one token for each Status
}

// New makes a daemon with this status.
func New(s api.Status) *Daemon {
	return &Daemon{status: s, changed: make(chan struct{}), asked: make(chan struct{}, 1024),
		read: make(chan struct{}, 1024)}
}

// Set gives the daemon another status.
func (d *Daemon) Set(s api.Status) { d.SetAfter(0, s) }

// SetAfter is Set, and advances the daemon's clock first.
func (d *Daemon) SetAfter(step time.Duration, s api.Status) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.elapsed += step
	d.status = s
	close(d.changed)
	d.changed = make(chan struct{})
}

// Show is Set, but returns only when the status has been sent to a watcher, so that the next status cannot overtake it.
// There must be exactly one watcher, now or later.
func (d *Daemon) Show(s api.Status) {
	d.Set(s)
	for len(d.asked) > 0 {
		<-d.asked
	}
	// A watcher calls Changed, sends the status, and waits. So it has sent s between its next two calls.
	for range 2 {
		d.Set(s)
		<-d.asked
	}
}

// Asked receives a token for each call of Changed, so that a test can wait for a watcher.
func (d *Daemon) Asked() <-chan struct{} { return d.asked }

// Read receives a token for each call of Status, so that a test can wait before it sets the next status.
func (d *Daemon) Read() <-chan struct{} { return d.read }

// Status returns the status given to New or Set.
func (d *Daemon) Status() api.Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	select {
	case d.read <- struct{}{}:
	default:
	}
	d.readAt = d.elapsed
	s := d.status
	if len(d.Problems) > 0 {
		s.Nodes = slices.Clone(s.Nodes)
		s.Nodes[0].Problems = d.Problems
	}
	return s
}

// now returns the time of the status that was read last.
func (d *Daemon) now() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Now.Add(d.readAt)
}

// Changed returns a channel that the next Set closes.
func (d *Daemon) Changed() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	select {
	case d.asked <- struct{}{}:
	default:
	}
	return d.changed
}

// Request calls RequestFunc or DryRunFunc.
func (d *Daemon) Request(ctx context.Context, req api.Request) (api.RequestResult, error) {
	if req.Verb == api.RequestDryRun && d.DryRunFunc == nil {
		return api.RequestResult{}, nil
	}
	if req.Verb == api.RequestDryRun {
		return d.DryRunFunc(req.Commands), nil
	}
	if d.RequestFunc == nil {
		return api.RequestResult{}, missing("Request")
	}
	return d.RequestFunc(ctx, req)
}

// Reload calls ReloadFunc.
func (d *Daemon) Reload(ctx context.Context, by string, force bool) (control.Reloaded, error) {
	if d.ReloadFunc == nil {
		return control.Reloaded{}, missing("Reload")
	}
	return d.ReloadFunc(ctx, by, force)
}

// DiscardEdits calls DiscardEditsFunc.
func (d *Daemon) DiscardEdits(ctx context.Context) (api.RequestResult, error) {
	if d.DiscardEditsFunc == nil {
		return api.RequestResult{}, missing("DiscardEdits")
	}
	return d.DiscardEditsFunc(ctx)
}

// ConfigVersions returns Versions.
func (d *Daemon) ConfigVersions() ([]api.ConfigVersion, error) {
	if len(d.Versions) == 0 {
		return nil, missing("ConfigVersions")
	}
	return d.Versions, nil
}

// Apply calls ApplyFunc.
func (d *Daemon) Apply(ctx context.Context, by string, a control.ApplyRequest) (control.Applied, error) {
	if d.ApplyFunc == nil {
		return control.Applied{}, missing("Apply")
	}
	return d.ApplyFunc(ctx, by, a)
}

// Links calls LinksFunc.
func (d *Daemon) Links() []health.Link {
	if d.LinksFunc == nil {
		return nil
	}
	return d.LinksFunc()
}

// Directors calls DirectorsFunc.
func (d *Daemon) Directors() []status.Director {
	if d.DirectorsFunc == nil {
		return nil
	}
	return d.DirectorsFunc()
}

// Configuration calls ConfigurationFunc.
func (d *Daemon) Configuration(ctx context.Context) (control.Configuration, error) {
	if d.ConfigurationFunc == nil {
		return control.Configuration{}, missing("Configuration")
	}
	return d.ConfigurationFunc(ctx)
}

// Rehearse calls RehearseFunc. Without one, every rehearsal passes.
func (d *Daemon) Rehearse(_ context.Context, r control.RehearsalRequest) control.Rehearsal {
	if d.RehearseFunc == nil {
		return control.Rehearsal{Group: r.Group, Node: r.Node, Verdict: control.RehearsalPassed, Took: 400}
	}
	return d.RehearseFunc(r)
}

// Agents calls AgentsFunc.
func (d *Daemon) Agents(ctx context.Context) ([]control.AgentSummary, error) {
	if d.AgentsFunc == nil {
		return nil, missing("Agents")
	}
	return d.AgentsFunc(ctx)
}

// Agent calls AgentFunc.
func (d *Daemon) Agent(ctx context.Context, name string) (control.AgentInfo, error) {
	if d.AgentFunc == nil {
		return control.AgentInfo{}, missing("Agent")
	}
	return d.AgentFunc(ctx, name)
}

// TestAgent calls TestAgentFunc.
func (d *Daemon) TestAgent(ctx context.Context, name string, call control.AgentCall) (control.AgentRun, error) {
	if d.TestAgentFunc == nil {
		return control.AgentRun{}, missing("TestAgent")
	}
	return d.TestAgentFunc(ctx, name, call)
}

// Diagnose calls DiagnoseFunc.
func (d *Daemon) Diagnose(_ context.Context, files bool) []control.Diagnosis {
	if d.DiagnoseFunc == nil {
		return nil
	}
	return d.DiagnoseFunc(files)
}

func (d *Daemon) testAlerts(ctx context.Context, name, by string) ([]control.AlertTested, error) {
	if d.TestAlertsFunc == nil {
		return nil, missing("alerts")
	}
	return d.TestAlertsFunc(ctx, name, by)
}

// Database fails. A test that needs this method embeds the Daemon in a type that overrides the method.
func (d *Daemon) Database(context.Context, control.DatabaseRequest) (control.DatabaseAnswer, error) {
	return control.DatabaseAnswer{}, missing("Database")
}

// Invite fails. A test that needs this method embeds the Daemon in a type that overrides the method.
func (d *Daemon) Invite(context.Context, string, bool) (control.Invitation, error) {
	return control.Invitation{}, missing("Invite")
}

// Leave fails. A test that needs this method embeds the Daemon in a type that overrides the method.
func (d *Daemon) Leave(context.Context, string) (api.RequestResult, error) {
	return api.RequestResult{}, missing("Leave")
}

// Volume fails. A test that needs this method embeds the Daemon in a type that overrides the method.
func (d *Daemon) Volume(context.Context, control.VolumeRequest) (json.RawMessage, error) {
	return nil, missing("Volume")
}

// CopyFiles fails. A test that needs this method embeds the Daemon in a type that overrides the method.
func (d *Daemon) CopyFiles(context.Context, control.FilesRequest) ([]control.FilesCopy, error) {
	return nil, missing("CopyFiles")
}

// ChangeInstances fails. A test that needs this method embeds the Daemon in a type that overrides the method.
func (d *Daemon) ChangeInstances(context.Context, control.InstanceRequest) (control.InstanceResult, error) {
	return control.InstanceResult{}, missing("ChangeInstances")
}

// RotateKey fails. A test that needs this method embeds the Daemon in a type that overrides the method.
func (d *Daemon) RotateKey(context.Context, string, bool, func(string)) (control.Rotated, error) {
	return control.Rotated{}, missing("RotateKey")
}

func missing(method string) error { return fmt.Errorf("this test's daemon has no %s", method) }

// Now is the time at which a served daemon answers.
var Now = time.Date(2026, 3, 14, 3, 0, 0, 0, time.UTC)

// Serve serves a daemon on a socket until the test ends, and returns its path.
func Serve(t testing.TB, d server.Daemon, j *server.Journal) string {
	t.Helper()
	// The path of t.TempDir contains the test's name, and a socket's path is limited to 107 bytes.
	dir, err := os.MkdirTemp("", "haven")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	l, err := server.Listen(filepath.Join(dir, "haven.sock"))
	if err != nil {
		t.Fatal(err)
	}
	ServeOn(t, l, d, j)
	return l.Addr().String()
}

// ServeOn serves a daemon on a listener until the test ends, or until the
// returned function is called.
func ServeOn(t testing.TB, l net.Listener, d server.Daemon, j *server.Journal) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	o := server.Options{Daemon: d, Journal: j, Now: func() time.Time { return Now }}
	if d, ok := d.(*Daemon); ok {
		o.Now = d.now
		o.TestAlerts = d.testAlerts
		o.Metrics = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, d.MetricsText) })
	}
	s := server.New(o)
	go func() { done <- s.Serve(ctx, l) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}
