// Package needs reports which services work on this node. It runs the checks (config.ServiceCheck) of all groups that
// may run on this node, and keeps the units with everywhere = true running.
package needs

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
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
	// KeepRunning keeps a systemd unit running until the context ends, and never stops the unit. It calls failed for
	// each end that is not planned, and for each start that fails.
	KeepRunning func(ctx context.Context, unit string, failed func(diag.Message))
	// Examine says why such a unit fails its check, which has last passed sincePassed ago. cause may be empty.
	Examine func(ctx context.Context, unit string, sincePassed time.Duration) (state api.InstanceState, cause string)
	// RestartUnlessNew restarts a unit that is active, unless it has been started within the last d.
	RestartUnlessNew func(ctx context.Context, unit string, d time.Duration)
	// Status returns the newest status, which is not changed afterwards.
	Status func() *api.Status
	Log    *slog.Logger
}

// View provides the cluster state that Run needs. It must be safe for concurrent use.
type View interface {
	// Config returns the active configuration, or nil if it is not known yet. The pointer
	// changes only with the configuration.
	Config() (c *config.Cluster, digest string)
	// InMaintenanceOrStandby reports whether an operator may be working on this node, so that no unit must be
	// started: during node or cluster maintenance, and in standby.
	InMaintenanceOrStandby() bool
	// Frozen reports whether a group is in maintenance or unmanaged.
	Frozen(group string) bool
	// IsStoppingResources reports whether a group may be stopping resources, or is about to.
	IsStoppingResources() bool
	// Changed returns a channel that is closed when the other results may have changed.
	Changed() <-chan struct{}
}

// reasonReportInterval rate-limits reports in which only the reason changed. Some reasons, such as
// replication lag, change with every probe.
const reasonReportInterval = 3 * time.Second

// Run runs the checks and keeps the units running until the context ends.
func Run(ctx context.Context, o Options, v View) {
	healthChanged := make(chan struct{}, 1)
	s := &runner{o: o, running: map[string]context.CancelFunc{}, hung: map[string]hang{}}
	s.instances = map[string]*instance{}
	s.unitFailures = make(chan unitFailure)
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
			s.syncTasks(ctx, v)
		}
		s.report(ctx, false)
		if reasons == nil && len(s.checks) > 0 {
			reasons = time.After(process.UntilTick(reasonReportInterval))
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-healthChanged:
		case f := <-s.unitFailures:
			s.unitFailed(f)
		case <-reasons:
			reasons = nil
			s.report(ctx, true)
			s.restartHung(ctx, v)
		}
	}
}

// runner is the state of Run.
type runner struct {
	o        Options
	engine   *checks.Engine
	config   *config.Cluster
	checks   []check
	reported map[string]protocol.Checked

	tasks   sync.WaitGroup
	running map[string]context.CancelFunc // background tasks, by unit or target
	hung    map[string]hang               // by check

	instances    map[string]*instance // by check
	unitFailures chan unitFailure
	lastFailure  int64 // the number of the newest failure of an instance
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
	r.reported = map[string]protocol.Checked{}
	var targets []checks.Target
	for _, def := range c.ChecksOn(r.o.Node) {
		t := Target(def)
		targets = append(targets, t)
		r.checks = append(r.checks, check{def, t.Key(), time.Now()})
	}
	r.engine.Set(targets)
}

// mayKeepRunning reports whether a check's unit may be started. A newly added unit waits while resources stop: the unit
// may be one of those resources, and a restart would make that stop fail, which blocks the group or fences the node.
func (r *runner) mayKeepRunning(c check, v View) bool {
	if v.InMaintenanceOrStandby() || slices.ContainsFunc(r.groupsWith(c), v.Frozen) {
		return false
	}
	return r.isKept(c) || !v.IsStoppingResources()
}

// isKept reports whether Haven keeps a check's unit running at present.
func (r *runner) isKept(c check) bool { return r.running["unit "+c.Everywhere] != nil }

// groupsWith returns the names of the groups whose lines have the unit of a check.
func (r *runner) groupsWith(c check) (names []string) {
	for _, g := range r.config.Groups {
		if slices.Contains(g.Everywhere, c.Name) {
			names = append(names, g.Name)
		}
	}
	return names
}

// syncTasks starts and stops the background tasks that keep units and watch interfaces.
func (r *runner) syncTasks(ctx context.Context, v View) {
	wanted := map[string]func(context.Context){}
	for _, c := range r.checks {
		if unit := c.Everywhere; unit != "" && r.mayKeepRunning(c, v) {
			wanted["unit "+unit] = func(ctx context.Context) { r.keepRunning(ctx, unit) }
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
func (r *runner) report(ctx context.Context, reasons bool) {
	for _, c := range r.checks {
		h, _ := r.engine.Health(c.target)
		if !h.Known || c.mayBeStarting(h) {
			continue
		}
		failure := h.Failure()
		now := protocol.Checked{Check: c.Name, OK: h.Up, Reason: failure.Cause, Output: failure.Output}
		if h.Up {
			now.Reason = ""
			now.Output = diag.Output(h.Detail)
		}
		old, known := r.reported[c.Name]
		sameVerdict := known && now.OK == old.OK
		if c.Everywhere != "" {
			r.describeInstance(ctx, c, h, !sameVerdict || reasons, &now)
			sameVerdict = sameVerdict && now.Instance == old.Instance && now.Failure == old.Failure
		}
		if now == old || (sameVerdict && !reasons) {
			continue
		}
		r.reported[c.Name] = now
		r.o.Deliver(now)
	}
}
