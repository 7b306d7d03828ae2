// Package needs reports which services work on this node. It runs the checks (config.ServiceCheck) of all groups that
// may run on this node, and those of the services with everywhere = true. The core decides what follows from them.
package needs

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/diag"
	"haven/internal/process"
)

// Options holds the dependencies of Run. All fields are required.
type Options struct {
	Node string
	// Deliver receives a protocol.Checked for a check's first result, and whenever the result or
	// its reason changes.
	Deliver func(protocol.Event)
	// Programs runs the checks of type exec.
	Programs process.Runner
	// Active returns nil if a systemd unit is active, and otherwise its state as an error.
	Active func(ctx context.Context, unit string) error
	// Now reads the clocks that the core is given.
	Now func() clock.Instant
	// Status returns the newest status, which is not changed afterwards.
	Status func() *api.Status
	Log    *slog.Logger
}

// View provides the cluster state that Run needs. It must be safe for concurrent use.
type View interface {
	// Config returns the active configuration, or nil if it is not known yet. The pointer
	// changes only with the configuration.
	Config() (c *config.Cluster, digest string)
	// Changed returns a channel that is closed when the configuration may have changed.
	Changed() <-chan struct{}
}

// reasonReportInterval rate-limits reports in which only the reason changed. Some reasons, such as
// replication lag, change with every probe.
const reasonReportInterval = 3 * time.Second

// Run runs the checks until the context ends.
func Run(ctx context.Context, o Options, v View) {
	healthChanged := make(chan struct{}, 1)
	s := &runner{o: o, running: map[string]context.CancelFunc{}}
	types := NodeTypes(o.Active)
	types[config.CheckReplica] = replicaType(o)
	s.engine = checks.New(checks.Options{
		Programs: o.Programs, Types: types, Eager: true, Log: o.Log,
		Changed: func(string, checks.Health) {
			select {
			case healthChanged <- struct{}{}:
			default:
			}
		},
	})
	defer s.engine.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer s.tasks.Wait()
	defer cancel()
	var reasons <-chan time.Time // nil without checks
	for {
		changed := v.Changed()
		if c, _ := v.Config(); c != nil {
			s.applyConfig(c)
			s.syncTasks(ctx)
		}
		s.report(false)
		if reasons == nil && len(s.checks) > 0 {
			reasons = time.After(process.UntilTick(reasonReportInterval))
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-healthChanged:
		case <-reasons:
			reasons = nil
			s.report(true)
		}
	}
}

// runner is the state of Run.
type runner struct {
	o        Options
	engine   *checks.Engine
	config   *config.Cluster
	checks   []check
	reported map[string]result // by check

	tasks   sync.WaitGroup
	running map[string]context.CancelFunc // background tasks, by what they do
}

// result is what has been reported of a check.
type result struct {
	ok     bool
	reason string
	output diag.Output
	passed time.Time // see protocol.Checked.Passed
}

type check struct {
	config.ServiceCheck
	target string    // the check's key in the engine
	since  time.Time // when the configuration was applied
}

// Target returns what a check probes: by default the node itself.
func Target(def config.ServiceCheck) checks.Target {
	return checks.Target{
		Server:  netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 0),
		Check:   def.HealthCheck,
		Subject: def.Subject,
	}
}

// applyConfig applies a new configuration.
func (r *runner) applyConfig(c *config.Cluster) {
	if c == r.config {
		return
	}
	r.config = c
	r.checks = nil
	// Report everything again: the core may have ignored results of checks it did not know yet.
	r.reported = map[string]result{}
	var targets []checks.Target
	for _, def := range c.ChecksOn(r.o.Node) {
		t := Target(def)
		targets = append(targets, t)
		r.checks = append(r.checks, check{def, t.Key(), time.Now()})
	}
	r.engine.Set(targets)
}

// syncTasks starts and stops the background tasks that ask for additional probes.
func (r *runner) syncTasks(ctx context.Context) {
	wanted := map[string]func(context.Context){}
	for _, c := range r.checks {
		if c.Everywhere != "" {
			wanted["first result "+c.target] = func(ctx context.Context) { r.probeDuringStart(ctx, c) }
		}
		if c.Type == config.CheckInterface {
			wanted[c.target] = func(ctx context.Context) {
				watchInterface(ctx, c.Subject, func() { r.engine.Retry(c.target) })
			}
		}
	}
	for what, cancel := range r.running {
		if wanted[what] == nil {
			cancel()
			delete(r.running, what)
		}
	}
	for what, run := range wanted {
		if r.running[what] == nil {
			ctx, cancel := context.WithCancel(ctx)
			r.running[what] = cancel
			r.tasks.Go(func() { run(ctx) })
		}
	}
}

// A unit that runs on all nodes is started together with its check. For startGrace, the check is repeated quickly, and its
// failures are not reported. Otherwise chance would decide which node passes first, and gets the group.
const (
	startGrace         = 2 * time.Second
	startProbeInterval = 100 * time.Millisecond
)

// mayBeStarting reports whether a check with the given health is within its startGrace.
func (c check) mayBeStarting(h checks.Health) bool {
	return c.Everywhere != "" && h.Passed.IsZero() && time.Since(c.since) < startGrace
}

func (r *runner) probeDuringStart(ctx context.Context, c check) {
	for process.Pause(ctx, startProbeInterval) == nil {
		if h, _ := r.engine.Health(c.target); !c.mayBeStarting(h) {
			return
		}
		r.engine.Retry(c.target)
	}
}

// report delivers changed results. If reasons is set, it includes results where only the reason changed.
func (r *runner) report(reasons bool) {
	for _, c := range r.checks {
		h, _ := r.engine.Health(c.target)
		if !h.Known || c.mayBeStarting(h) {
			continue
		}
		now := c.resultOf(h)
		old, known := r.reported[c.Name]
		if known && (now == old || now.ok == old.ok && !reasons) {
			continue
		}
		r.reported[c.Name] = now
		ev := protocol.Checked{Check: c.Name, OK: now.ok, Reason: now.reason, Output: now.output}
		if !now.passed.IsZero() {
			ev.Passed = r.o.Now().Add(-time.Since(now.passed))
		}
		r.o.Deliver(ev)
	}
}

func (c check) resultOf(h checks.Health) result {
	if h.Up {
		return result{ok: true, output: diag.Output(h.Detail)}
	}
	failure := h.Failure()
	failed := result{reason: failure.Cause, output: failure.Output}
	if c.Everywhere != "" {
		failed.passed = h.Passed
	}
	return failed
}
