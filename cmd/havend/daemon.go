package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/agents/database"
	"haven/agents/systemd"
	"haven/checks/uplink"
	"haven/cluster"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/realtime"
	"haven/config"
	"haven/control"
	"haven/control/alerts"
	"haven/control/health"
	"haven/control/metrics"
	"haven/control/server"
	"haven/fencing"
	"haven/fencing/watchdog"
	"haven/internal/clock"
	"haven/internal/clock/sysclock"
	"haven/internal/version"
	"haven/membership"
	"haven/membership/invitation"
	"haven/membership/rotation"
	"haven/membership/rpc"
	"haven/membership/store"
	"haven/resources"
)

// daemon holds the core and the parts around it. One goroutine steps the core; slow work runs
// elsewhere and returns its result as an event.
type daemon struct {
	settings    *settings
	unit        string // see Status.Unit
	source      *source
	startConfig config.Cluster // the configuration that the parts were started with
	fromStore   bool           // it has started without reading its file
	machine     machineWatch
	log         *slog.Logger
	censor      censor

	core    *cluster.Core
	members *membership.Membership
	manager *resources.Manager
	store   *store.Store
	guard   *watchdog.Guard
	pinger  *uplink.Monitor
	fencer  *fencing.Fencer          // nil until the parts may run programs
	orphans func(group string) error // waits for the end of the previous daemon's operations

	file        *configFile
	directors   *directorSet
	databases   *database.Agent
	host        *invitation.Host // admits machines that present a token
	keeper      *rotation.Keeper
	keyStatus   api.KeyStatus // what the core was told; guarded by the keeper
	rotating    sync.Mutex    // held by RotateKey
	journal     *server.Journal
	loopHistory loopHistory

	alerts  *alerts.Alerter
	notices *alerts.Notices
	outages health.Outages        // only publish uses it
	report  func() control.Report // what `haven status` gets
	metrics *metrics.Metrics
	scrapes *server.Port
	page    *server.Port

	boot, start string
	inbox       *queue[protocol.Event]
	outbox      *outbox // only the loop uses this field and the next seven
	answers     []answer
	notes       []api.Notice  // not logged yet
	noted       time.Duration // when the last were, on CLOCK_BOOTTIME
	journaled   uint64        // log index up to which the journal is complete
	unpublished bool          // the status has changed since publish
	published   time.Duration // when that was, on CLOCK_BOOTTIME
	due         time.Duration // when the core wants its next step, on CLOCK_BOOTTIME
	rpc         *rpc.Endpoint // calls between daemons, which bypass the core
	stores      *queue[protocol.Store]
	hooks       *queue[protocol.Effect]
	longPackets chan membership.Message
	// witnessGarbled is set once a message of a witness could not be decoded.
	witnessGarbled atomic.Bool
	leases         chan clock.Instant
	failed         chan error // fatal errors of the parts

	deadtimeInUse atomic.Int64 // see deadtime
	stepped       atomic.Int64 // when the loop last stepped the core, on CLOCK_BOOTTIME
	status        atomic.Pointer[api.Status]
	inForce       atomic.Pointer[inForce]
	newAddresses  atomic.Pointer[map[string][]config.Resource] // by group; set before inForce
	left          atomic.Pointer[context.CancelCauseFunc]      // ends the wait of Leave
	mu            sync.Mutex
	changed       chan struct{}
	replies       map[string]chan api.OrderResult
	ended         map[string]string // exit reasons reported by other nodes' daemons
}

// newDaemon opens the store and makes the core, so that errors show before anything starts.
func newDaemon(s *settings, log *slog.Logger) (d *daemon, err error) {
	d = &daemon{
		settings: s, log: log, unit: s.instance.OwnUnit(),
		journal: server.NewJournal(5000), hooks: newQueue[protocol.Effect](),
		inbox: newQueue[protocol.Event](), stores: newQueue[protocol.Store](), leases: make(chan clock.Instant, 1),
		failed: make(chan error, 4), longPackets: make(chan membership.Message, 8),
		changed: make(chan struct{}), replies: map[string]chan api.OrderResult{}, ended: map[string]string{},
	}
	log = slog.New(censoredLog{log.Handler(), &d.censor})
	d.log = log
	if err := s.wasRemoved(); err != nil {
		return nil, err
	}
	d.boot, err = sysclock.BootID()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(s.runDir, 0o755); err != nil {
		return nil, fmt.Errorf("make the run directory: %w", err)
	}
	d.guard = watchdog.NewGuard(watchdog.GuardOptions{
		Mark: filepath.Join(s.runDir, "watchdog"), Boot: d.boot, Deliver: d.inbox.put, Now: sysclock.Now, Log: log,
	})
	lease := store.ReadLease(d.leaseFile(), d.boot)
	if err := d.await(func() error { return d.begin(lease) }); err != nil {
		return nil, err
	}
	src := d.source
	d.file = newConfigFile(s, src.Node, log, func(f api.FileStatus) { d.deliver(protocol.FileChecked{File: f}) })
	defer func() {
		if err != nil {
			_ = d.store.Close()
		}
	}()
	d.rpc = d.newEndpoint(src.Node)
	d.host = d.newHost()
	d.directors, err = d.newDirectorSet()
	if err != nil {
		return nil, err
	}
	d.makeAlerts(src.Node)
	d.makeMetrics()
	options := resources.Options{
		Node: src.Node, Boot: d.boot, Registry: src.Registry, Dir: s.runDir,
		Deliver: d.deliver, Now: sysclock.Now, Log: log, Grace: d.core.Timing().Grace, BeforeAddress: d.directors.Preinstall,
	}
	if systemd.Supervised("havend.service") {
		units := new(systemd.Units)
		options.Detach = units.Scope
		options.Script = units.Script
	}
	options.CheckTypes = nodeChecks()
	d.manager = resources.New(options)
	d.attachDatabases()
	if !lease.IsZero() {
		// Keep the previous daemon's addresses alive until its lease expires.
		d.manager.SetNodeLease(lease)
	}
	return d, nil
}

func (d *daemon) leaseFile() string { return filepath.Join(d.settings.runDir, "lease") }

func (d *daemon) historyFile() string { return filepath.Join(d.settings.stateDir, "history") }

// run starts the parts, runs the loop until it ends, and stops them.
func (d *daemon) run(ctx context.Context, signals <-chan os.Signal) error {
	if d.startConfig.Realtime {
		err := realtime.Enable(d.log)
		if err != nil && !d.source.witness { // a late witness costs nothing while both nodes run
			d.log.Warn("cannot raise havend's priority: heartbeats may be late on a busy machine", "denied", err.Error())
		}
	}
	end, err := startParts(ctx, d.parts())
	if err != nil {
		return err
	}
	defer end()
	d.keepKeys(d.source.keys.Keys())
	if d.fromStore {
		go d.readFile(d.core.Digest())
	}
	go d.logMachineProblems()
	d.log.Info("havend is up", "version", version.Number(), "node", d.source.Node, "cluster", d.startConfig.Name, "boot", d.boot)
	notify(sd.SdNotifyReady + "\nSTATUS=")
	err = d.loop(ctx, signals)
	if errors.As(err, new(finalError)) {
		d.keepKeys(nil) // it was removed
	} else if err != nil {
		d.announceExit(err)
	} else if _, unusable := d.settings.readKeys(); unusable == nil {
		d.keepKeys(nil)
	}
	return err
}

// startID is unique to this start of the daemon, and later starts of the same
// boot compare greater.
func startID(boot time.Duration) string {
	s := strconv.FormatInt(int64(boot), 16)
	return strings.Repeat("0", 16-len(s)) + s
}
