package daemon

import (
	"context"
	"time"

	"haven/agents/standard"
	"haven/agents/systemd"
	"haven/checks/uplink"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/configfile"
	"haven/cmd/havend/internal/eventloop"
	"haven/cmd/havend/internal/reporting"
	"haven/cmd/havend/internal/sdnotify"
	"haven/cmd/havend/internal/units"
	"haven/config"
	"haven/fencing"
	"haven/fencing/watchdog"
	"haven/internal/clock"
	"haven/internal/clock/sysclock"
	"haven/internal/version"
	"haven/membership"
	"haven/membership/peers"
	"haven/membership/store"
	"haven/resources"
	"haven/resources/rehearsalgate"
)

// executors builds and starts the parts that carry out the core's effects, or report their observations to it.
type executors struct {
	node   *node
	nodes  []config.Node   // the members when the daemon started
	timing protocol.Timing // likewise

	agents      *standard.Set
	peers       *peers.Client // its Endpoint is set with the services
	guard       *watchdog.Guard
	store       *store.Store
	storeWriter *store.Writer
	leaseWriter *store.LeaseWriter
	pinger      *uplink.Monitor
	file        *configfile.File
	gate        *rehearsalgate.Gate

	// addResources sets these.
	manager   *resources.Manager
	hooks     *resources.HookQueue
	directors *directorSet

	// These are set when their parts start, which is before any part that uses them.
	members      *membership.Membership
	awaitOrphans func(group string) error // waits for the end of the previous daemon's operations
	fencer       *fencing.Fencer
	units        *units.Executor
}

// newExecutors builds the executors that need nothing but the node.
func newExecutors(n *node, opened *openedNode) *executors {
	s := n.settings
	fileOptions := configfile.Options{
		Path:               s.ConfigFile,
		HeartbeatDir:       s.HeartbeatDir,
		SplitBrainAccepted: s.SplitBrain != "",
		StateDir:           s.StateDir,
	}
	writerOptions := store.WriterOptions{
		Dir:      s.StateDir,
		Deliver:  n.inbox.Put,
		Measured: func(space store.DiskSpace) { n.problems.Set("disk", lowSpace(n.name, s.StateDir, space)...) },
	}
	return &executors{
		node:        n,
		nodes:       opened.state.Members,
		timing:      opened.state.Timing,
		agents:      s.ConfigSource().Agents(n.name, n.witness),
		peers:       &peers.Client{Node: n.name, Published: n.published},
		guard:       opened.guard,
		store:       opened.store,
		storeWriter: store.NewWriter(opened.store, writerOptions),
		leaseWriter: store.NewLeaseWriter(store.NewLeaseFile(leaseFile(s), n.boot), n.log),
		pinger:      uplink.New(uplink.Options{Deliver: func(p protocol.Pinged) { n.inbox.Put(p) }, Log: n.log}),
		file:        configfile.New(fileOptions, n.name, n.log, n.problems.Setter("file")),
		gate:        new(rehearsalgate.Gate),
	}
}

// addResources builds the resource manager, and connects the agents to this daemon. lease is the previous daemon's.
func (x *executors) addResources(reporter *reporting.Reporter, lease clock.Instant) (err error) {
	n := x.node
	x.directors, err = newDirectorSet(n, x.agents.Registry, reporter)
	if err != nil {
		return err
	}
	x.agents.AttachDirectors(x.directors.Directors)

	options := resources.Options{
		Node:           n.name,
		Boot:           n.boot,
		Registry:       x.agents.Registry,
		Dir:            n.settings.RunDir,
		Deliver:        x.deliverResult,
		ReportShortage: n.problems.Setter("shortage"),
		Now:            sysclock.Now,
		Log:            n.log,
		Grace:          x.timing.Grace,
		BeforeAddress:  x.directors.Preinstall,
		CheckTypes:     NodeChecks(),
		Measure:        reporter.Metrics.ObserveOperation,
	}
	if systemd.Supervised(ownService) {
		manager := new(systemd.Units)
		options.Detach = manager.Scope
		options.Script = manager.Script
	}
	x.manager = resources.New(options)
	x.hooks = resources.NewHookQueue(x.manager)
	attachDatabases(n, x.agents.Databases, x.peers, x.links)
	attachJobs(n, x.agents)
	attachForwarder(n, x.agents.Forwarder)
	if !lease.IsZero() {
		// Keep the previous daemon's addresses alive until its lease expires.
		x.manager.SetNodeLease(lease)
	}
	return nil
}

// forLoop returns the executors as the event loop sees them. All parts must have started.
func (x *executors) forLoop() eventloop.Executors {
	return eventloop.Executors{
		Network:    x.members,
		Calls:      x.peers.Endpoint,
		Resources:  gatedManager{x.manager, x.gate},
		Databases:  x.agents.Databases,
		Units:      x.units,
		Fencer:     x.fencer,
		Watchdog:   x.guard,
		Supervisor: sdnotify.NewWatchdog(),
		Store:      x.storeWriter.Put,
		SaveLease:  x.leaseWriter.Put,
		QueueHook:  x.hooks.Put,
		UpdateFile: x.file.SetActive,
		Ping:       x.ping,
		LimitDrain: x.agents.Forwarder.LimitDrain,
	}
}

// startUnits starts the executor for the services that run on all nodes.
func (x *executors) startUnits(ctx context.Context) (stop func(), err error) {
	n := x.node
	x.units = units.New(ctx, units.Options{Systemd: new(systemd.Units), Journal: n.programs("check"), Deliver: n.deliver, Log: n.log})
	return x.units.Wait, nil
}

// gatedManager has the rehearsals make way for each real operation.
type gatedManager struct {
	*resources.Manager
	gate *rehearsalgate.Gate
}

func (m gatedManager) Run(op protocol.Operation) {
	m.gate.OperationStarted(op)
	m.Manager.Run(op)
}

// deliverResult passes an event of the resource manager to the core. A result goes through the gate first.
func (x *executors) deliverResult(ev protocol.Event) {
	if r, ok := ev.(protocol.Result); ok {
		ev = x.gate.OperationFinished(r)
	}
	x.node.deliver(ev)
}

func (x *executors) links() []membership.LinkStatus { return x.members.Links() }

func (x *executors) ping(hosts []string) {
	if !x.node.witness { // a witness's connectivity decides nothing, and it may lack the privilege to ping
		x.pinger.Configure(hosts)
	}
}

func (x *executors) startPings(context.Context) (func(), error) {
	x.ping(x.node.startConfig.Ping)
	return x.pinger.Close, nil
}

// guardCloseTimeout is how long shutdown waits for the watchdog to close.
const guardCloseTimeout = 3 * time.Second

func (x *executors) closeGuard() {
	ctx, cancel := context.WithTimeout(context.Background(), guardCloseTimeout)
	defer cancel()
	x.guard.Close(ctx)
}

func (x *executors) startMembership(context.Context) (stop func(), err error) {
	n := x.node
	x.members, err = membership.Start(membership.Options{
		Node:          n.name,
		Nodes:         x.nodes,
		Port:          n.startConfig.Port,
		Cluster:       n.startConfig.Name,
		Keys:          n.keys,
		Version:       version.Number(),
		Keepalive:     x.timing.Keepalive,
		Logger:        n.log,
		Listen:        n.settings.Listen,
		OnUnknownNode: func(node string) { n.inbox.Put(protocol.UnknownSender{Node: node}) },
		OnReverted:    func(peer string) { n.fail(revertedError(peer)) },
		OnBackup:      x.agents.Databases.ServeBackup,
		OnGossip:      func(g protocol.Gossip) { n.inbox.Put(g) },
		OnLink:        func(membership.LinkStatus) { n.published.NotifyChange() },
	})
	if err != nil {
		return nil, err
	}
	return x.members.Close, nil
}

// identifyHardware tells the core which machine this is. Heartbeats do not wait for the answer.
func (x *executors) identifyHardware(context.Context) {
	own, _ := (&config.Cluster{Nodes: x.nodes}).Node(x.node.name)
	x.node.inbox.Put(protocol.Identified{Hardware: membership.Hardware(own)})
}

// startOperations begins to stop the operations left by the previous daemon. After that this daemon may run programs.
// A program that started earlier would be mistaken for one of the previous daemon.
func (x *executors) startOperations(context.Context) (func(), error) {
	x.awaitOrphans = x.manager.KillOrphans()
	go func() {
		if err := x.awaitOrphans(""); err != nil {
			x.node.log.Error("cannot stop operations left by the previous havend: their resources will not be started or stopped until they exit",
				"error", err)
		}
	}()
	return x.manager.Close, nil
}

func (x *executors) closeDatabases(ctx context.Context) {
	<-ctx.Done()
	x.agents.Databases.Close()
}

func (x *executors) runHooks(ctx context.Context) { x.hooks.Run(ctx, x.node.published, x.awaitOrphans) }

func (x *executors) startFencing(ctx context.Context) (func(), error) {
	x.fencer = startFencer(ctx, x.node, x.peers, x.awaitOrphans)
	return x.fencer.Close, nil
}

// writeStore writes the cluster's log until ctx ends, and then closes the store.
func (x *executors) writeStore(ctx context.Context) {
	if err := x.storeWriter.Run(ctx); err != nil {
		x.node.fail(err)
	}
	_ = x.store.Close()
}

// writeLeases saves the lease for a daemon that restarts within this boot.
func (x *executors) writeLeases(ctx context.Context) {
	if !x.node.witness { // a witness has no groups to keep, and its run directory may be on a memory card
		x.leaseWriter.Run(ctx)
	}
}
