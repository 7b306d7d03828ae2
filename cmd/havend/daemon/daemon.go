// Package daemon connects the cluster core to the network, the disk, the resources and the control socket.
//
// The core is a state machine without I/O. The event loop (loop.go) feeds events to the core, and hands the effects to
// parts that run concurrently (parts.go). The loop never blocks, because it also sends the heartbeats. Other goroutines
// read what the loop publishes (package view), and reach the core only through the inbox.
package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"haven/agents"
	"haven/agents/standard"
	"haven/agents/systemd"
	"haven/checks/uplink"
	"haven/cluster"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/configcheck"
	"haven/cmd/havend/internal/configfile"
	"haven/cmd/havend/internal/incidents"
	"haven/cmd/havend/internal/instances"
	"haven/cmd/havend/internal/keys"
	"haven/cmd/havend/internal/realtime"
	"haven/cmd/havend/internal/startup"
	"haven/cmd/havend/internal/tickle"
	"haven/config"
	"haven/config/key"
	"haven/control"
	"haven/control/censor"
	"haven/control/server"
	"haven/fencing"
	"haven/fencing/watchdog"
	"haven/internal/clock"
	"haven/internal/clock/sysclock"
	"haven/internal/version"
	"haven/membership"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/rpc"
	"haven/membership/store"
	"haven/readiness/filecompare"
	"haven/readiness/rehearsal/scheduler"
	"haven/resources"
)

// daemon holds the core and the parts around it. One goroutine steps the core; slow work runs
// elsewhere and returns its result as an event.
type daemon struct {
	settings    *startup.Settings
	self        *identity
	unit        string         // see Status.Unit
	boot        string         // the kernel's boot ID
	start       string         // see startID
	startConfig config.Cluster // the configuration that the parts were started with
	fromStore   bool           // the daemon has started without reading its configuration file
	log         *slog.Logger
	censor      *censor.Censor

	// The core, and its input and output.
	core      *cluster.Core
	eventLoop *eventLoop
	loopStats loopStats
	inbox     *queue[protocol.Event]
	receiver  *receiver
	requests  *requestQueue
	published *published.State
	stores    *queue[protocol.Store]
	hooks     *queue[protocol.Effect]
	leases    chan clock.Instant
	failed    chan error // fatal errors of the parts
	ending    sync.Once  // the first signal decides how the daemon ends

	// These parts execute the core's effects, or report their observations to the core.
	members      *membership.Membership
	manager      *resources.Manager
	store        *store.Store
	guard        *watchdog.Guard
	pinger       *uplink.Monitor
	fencer       *fencing.Fencer          // nil until the parts may run programs
	awaitOrphans func(group string) error // waits for the end of the previous daemon's operations
	file         *configfile.File
	directors    *directorSet
	agents       *standard.Set

	// These serve operators and other daemons.
	peers        *peers.Client
	exits        *peerExits
	keys         *keys.Manager
	incidents    *incidents.Keeper
	connections  *tickle.Tracker
	checker      *configcheck.Checker
	configurator *configurator
	admission    *admission
	agentCalls   map[string]rpc.Handler // by method
	reporter     *reporter
	survey       *survey
	rehearsals   *scheduler.Scheduler
	gate         scheduler.Gate
	files        *filecompare.Service
	instances    *instances.Supervisor
	problems     *problemCollector
	report       func() control.Report // what `haven status` gets
	metricsPort  *server.Port
	pagePort     *server.Port
}

// Run runs the daemon until it has left the cluster after SIGTERM or SIGINT, ctx ends, or a fatal error occurs.
// SIGHUP reloads the configuration. A restart is useless after a startup.PermanentError or problem.List.
func Run(ctx context.Context, s *startup.Settings, log *slog.Logger) error {
	d, err := newDaemon(s, log)
	if err != nil {
		return err
	}

	// Signals are not caught earlier, because a signal must terminate a daemon that still waits for its store or key.
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	return d.run(ctx, signals)
}

// newDaemon opens the store and creates the core, so that errors show before anything starts.
func newDaemon(s *startup.Settings, log *slog.Logger) (d *daemon, err error) {
	d = &daemon{
		settings: s,
		unit:     s.Instance.TemplateUnit(),
		censor:   new(censor.Censor),
		inbox:    newQueue[protocol.Event](),
		stores:   newQueue[protocol.Store](),
		hooks:    newQueue[protocol.Effect](),
		leases:   make(chan clock.Instant, 1),
		failed:   make(chan error, 4),
	}
	log = slog.New(d.censor.Wrap(log.Handler()))
	d.log = log

	if err := s.CheckRemoved(); err != nil {
		return nil, err
	}
	d.boot, err = sysclock.BootID()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(s.RunDir, 0o755); err != nil {
		return nil, fmt.Errorf("create the run directory: %w", err)
	}
	d.guard = watchdog.NewGuard(watchdog.GuardOptions{
		Mark: filepath.Join(s.RunDir, "watchdog"), Boot: d.boot, Deliver: d.inbox.put, Now: sysclock.Now, Log: log,
		Programs: resources.Programs{Purpose: "watchdog"},
		Enabled: func() bool {
			c, _ := d.published.Config()
			return c != nil && c.Watchdog.Enabled()
		},
	})
	d.guard.Start() // before the store, which may hang
	lease := store.ReadLease(d.leaseFile(), d.boot)
	if err := s.Retry(d.log, func() error { return d.initCore(lease) }); err != nil {
		return nil, err
	}

	src := d.self
	d.makeLoop()
	d.makeConfigFile()
	d.directors, err = d.newDirectorSet()
	if err != nil {
		_ = d.store.Close()
		return nil, err
	}
	d.makeAlerts(src.node)
	d.makeMetrics()

	options := resources.Options{
		Node: src.node, Boot: d.boot, Registry: src.registry, Dir: s.RunDir,
		Deliver:        d.deliver,
		ReportShortage: d.problems.setter("shortage"),
		Now:            sysclock.Now,
		Log:            log,
		Grace:          d.core.Timing().Grace,
		BeforeAddress:  d.directors.Preinstall,
	}
	if systemd.Supervised(ownService) {
		units := new(systemd.Units)
		options.Detach = units.Scope
		options.Script = units.Script
	}
	options.CheckTypes = NodeChecks()
	d.manager = resources.New(options)
	d.attachDatabases()
	d.attachJobs()
	d.makeServices()

	if !lease.IsZero() {
		// Keep the previous daemon's addresses alive until its lease expires.
		d.manager.SetNodeLease(lease)
	}
	return d, nil
}

func (d *daemon) leaseFile() string { return filepath.Join(d.settings.RunDir, "lease") }

func (d *daemon) historyFile() string { return filepath.Join(d.settings.StateDir, "history") }

// run starts the parts, runs the loop until it ends, and stops the parts.
func (d *daemon) run(ctx context.Context, signals <-chan os.Signal) error {
	if d.startConfig.Realtime {
		err := realtime.Enable(d.log)
		if err != nil && !d.self.witness { // delays on a witness do no harm while both nodes run
			d.log.Warn("cannot raise havend's priority: heartbeats may be delayed under load", "denied", err.Error())
		}
	}
	stop, err := startParts(ctx, d.parts())
	if err != nil {
		return err
	}
	defer stop()

	d.keys.SaveForRestart(d.self.keys.Keys())
	if d.fromStore {
		go d.readFile(d.core.Digest())
	}
	go d.logKeyProblems()
	d.log.Info("havend is up",
		"version", version.Number(), "node", d.self.node, "cluster", d.startConfig.Name, "boot", d.boot)
	go d.notifyReady(ctx)
	err = d.eventLoop.run(ctx, signals)
	if errors.As(err, new(startup.PermanentError)) {
		d.keys.SaveForRestart(nil) // this node was removed from the cluster
	} else if err != nil {
		d.exits.announce(err)
	} else if _, unusable := d.settings.ReadKeys(); unusable == nil {
		d.keys.SaveForRestart(nil)
	}
	return err
}

// startID is unique to this start of the daemon, and later starts of the same
// boot compare greater.
func startID(boot time.Duration) string {
	s := strconv.FormatInt(int64(boot), 16)
	return strings.Repeat("0", 16-len(s)) + s
}

// identity holds what is fixed when the daemon starts: the node's name and role, its agents and its key ring.
type identity struct {
	node     string
	registry *agents.Registry
	keys     *key.Ring // the keys in use
	witness  bool      // a member cannot change between node and witness
}
