package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/checks/uplink"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control/page"
	"haven/control/server"
	"haven/internal/process"
	"haven/internal/version"
	"haven/membership"
)

// part is a component of the daemon that runs concurrently with the loop.
type part struct {
	name string
	// start starts the part. The returned function is called after ctx is canceled, and waits until the part has
	// stopped.
	start func(ctx context.Context) (stop func(), err error)
}

// startParts starts the parts in order. stop cancels their context and stops them in reverse order.
// If a part fails to start, the earlier ones are stopped.
func startParts(ctx context.Context, parts []part) (stop func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	var stops []func()
	stop = func() {
		cancel()
		for _, f := range slices.Backward(stops) {
			f()
		}
	}
	for _, p := range parts {
		f, err := p.start(ctx)
		if err != nil {
			stop()
			return nil, err
		}
		stops = append(stops, f)
	}
	return stop, nil
}

// background makes a start function for a goroutine that runs until its context ends.
func background(run func(context.Context)) func(context.Context) (func(), error) {
	return func(ctx context.Context) (func(), error) {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			run(ctx)
		}()
		return func() { <-ended }, nil
	}
}

// backgroundWithin is like background, but shutdown waits at most limit: run may hang on a disk.
func backgroundWithin(limit time.Duration, run func(context.Context)) func(context.Context) (func(), error) {
	return func(ctx context.Context) (func(), error) {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			run(ctx)
		}()
		return func() {
			select {
			case <-ended:
			case <-time.After(limit):
			}
		}, nil
	}
}

// parts returns the parts in the order in which they start; they stop in reverse. The first heartbeat
// waits for every start, so no start may wait for anything (docs/internals/daemon.md).
func (d *daemon) parts() []part {
	return []part{
		// The alerts stop last, so that the reason for the shutdown is still sent.
		{"alerts", d.reporter.startAlerts},
		// This part stops after the watchdog, which must not wait for the agents.
		{"agents' shutdown", func(context.Context) (func(), error) { return d.prepareShutdown, nil }},
		// newDaemon has started the watchdog's guard. During shutdown the watchdog is fed for as long as the core allows.
		{"watchdog", d.keepWatchdog},
		// The pings start before the control socket, whose first status configures the ping hosts.
		{"pings", d.startPings},
		// The control socket needs the membership to show links and to ask other nodes.
		{"membership", d.startMembership},
		{"long packets", background(d.receiver.decodeLongPackets)},
		// The control socket starts before the operations. A second daemon fails to open the socket, and so exits
		// before it can stop the operations of the first.
		{"control socket", d.startControl},
		{"hardware", d.identifyHardware},
		// The later parts run programs or probe resources.
		{"operations", d.startOperations},
		{"databases", backgroundWithin(diskCloseTimeout, func(ctx context.Context) {
			<-ctx.Done()
			d.agents.Databases.Close()
		})},
		{"secrets", backgroundWithin(0, d.watchSecrets)}, // a password file may hang
		{"directors", background(d.directors.run)},
		{"configuration of directors", backgroundWithin(time.Second, d.directors.configureDirectors)},
		{"shortages", backgroundWithin(time.Second, func(ctx context.Context) { d.manager.WatchShortages(ctx) })},
		{"logs of services", backgroundWithin(0, func(ctx context.Context) { d.manager.BoundLogs(ctx) })},
		{"needs", background(d.runNeeds)},
		{"hooks", backgroundWithin(diskCloseTimeout, d.runHooks)},
		// The metrics stop after the resources, so that Prometheus sees the shutdown of the resources.
		{"metrics", d.startMetrics},
		{"page", d.startPage},
		{"problems", backgroundWithin(time.Second, d.watchProblems)},
		{"inhibitor", backgroundWithin(time.Second, func(ctx context.Context) { inhibitShutdown(ctx, d) })},
		{"incidents", backgroundWithin(time.Second, d.incidents.Share)},
		// The shutdown of this part may take 20 seconds to undo preparations.
		{"resources", background(func(ctx context.Context) { d.manager.Follow(ctx, d.published) })},
		// Fencing stops before the resources: after the loop has ended, fencing must not continue for those 20 seconds.
		{"fencing", d.startFencing},
		// The next parts write to the disk for the event loop, which starts later and ends earlier than any part.
		{"log", d.startLogWriter},
		{"deadline", backgroundWithin(diskCloseTimeout, d.writeLeases)},
		{"configuration file", backgroundWithin(diskCloseTimeout, d.file.Run)},
		{"survey", backgroundWithin(time.Second, func(ctx context.Context) { d.survey.run(ctx) })},
		{"evidence", backgroundWithin(time.Second, d.rehearsals.Run)},
		{"files", backgroundWithin(0, d.files.Watch)}, // reading a file may hang
		{"instances", backgroundWithin(0, d.instances.Watch)},
		{"machine", backgroundWithin(0, d.watchMachine)},
		{"key file", poll(problemPollInterval, func() { inspectIdentity(d) })},
		{"connections", backgroundWithin(0, d.connections.Run)},
		{"history", backgroundWithin(time.Second, d.persistHistory)},
		{"memory", backgroundWithin(0, d.releaseMemory)},
	}
}

// guardCloseTimeout is how long shutdown waits for the watchdog to close.
const guardCloseTimeout = 3 * time.Second

func (d *daemon) keepWatchdog(context.Context) (func(), error) {
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), guardCloseTimeout)
		defer cancel()
		d.guard.Close(ctx)
	}, nil
}

// identifyHardware tells the core which machine this is. Heartbeats do not wait for the answer.
func (d *daemon) identifyHardware(ctx context.Context) (func(), error) {
	own, _ := (&config.Cluster{Nodes: d.core.Members()}).Node(d.self.node)
	identify := func(context.Context) {
		d.inbox.put(protocol.Identified{Hardware: membership.Hardware(own)})
	}
	return backgroundWithin(0, identify)(ctx)
}

func (d *daemon) startPings(context.Context) (func(), error) {
	d.pinger = uplink.New(uplink.Options{Deliver: func(p protocol.Pinged) { d.inbox.put(p) }, Log: d.log})
	return d.pinger.Close, nil
}

func (d *daemon) startMembership(context.Context) (end func(), err error) {
	d.members, err = membership.Start(membership.Options{
		Node:    d.self.node,
		Nodes:   d.core.Members(),
		Port:    d.startConfig.Port,
		Cluster: d.startConfig.Name,
		Keys:    d.self.keys,
		Version: version.Number(), Keepalive: d.core.Timing().Keepalive, Logger: d.log,
		Listen:        d.settings.Listen,
		OnUnknownNode: func(node string) { d.inbox.put(protocol.UnknownSender{Node: node}) },
		OnReverted:    d.restartAfterRevert,
		OnBackup:      d.agents.Databases.ServeBackup,
		OnGossip:      func(g protocol.Gossip) { d.inbox.put(g) },
		OnLink:        func(membership.LinkStatus) { d.published.NotifyChange() },
	})
	if err != nil {
		return nil, err
	}
	d.eventLoop.outbox = newOutbox(d.members.SendLatest, d.log)
	d.receiver.members = d.members
	return d.members.Close, nil
}

// startControl publishes the first status and serves the control socket.
func (d *daemon) startControl(ctx context.Context) (func(), error) {
	listener, err := server.Listen(d.settings.Socket)
	if errors.Is(err, server.ErrInUse) {
		return nil, err
	}

	d.eventLoop.publish()
	for _, n := range d.core.History() {
		d.reporter.journal.Append(n)
		n.Replayed = true
		d.reporter.notices.FromNotice(n)
	}

	apiServer := server.New(server.Options{
		Daemon:     d.newControlAPI(),
		Journal:    d.reporter.journal,
		Log:        d.log,
		TestAlerts: d.reporter.testAlerts,
		Metrics:    d.reporter.metrics.Handler(),
	})
	facts := page.Source{
		Report:    apiServer.Report,
		History:   apiServer.History,
		Directors: d.Directors,
		Now:       time.Now,
	}
	apiServer.HandlePage(page.New(facts), page.Redacted(facts))
	d.pagePort = server.NewPort("the status page", "GET /", page.Public(facts, apiServer.PublicAPI(), d.published.PageNames), d.log)
	d.report = apiServer.Report

	return background(func(ctx context.Context) {
		if err != nil {
			d.log.Error("cannot open the control socket: haven commands fail on this node until that is fixed; havend keeps running",
				"error", err)
		}
		for err != nil {
			if process.Pause(ctx, diskRetryInterval) != nil {
				return
			}
			listener, err = server.Listen(d.settings.Socket)
		}
		if err := apiServer.Serve(ctx, listener); err != nil {
			d.failed <- fmt.Errorf("serve the control socket: %w", err)
		}
	})(ctx)
}

// persistHistory reads the history file, and then appends to it.
func (d *daemon) persistHistory(ctx context.Context) {
	if err := d.reporter.journal.Restore(d.historyFile()); err != nil {
		d.log.Warn("cannot read the history file: showing only the history in the cluster state", "error", err)
	}
	d.reporter.journal.Persist(ctx, d.historyFile())
}

// startOperations begins to stop the operations left by the previous daemon. After that this daemon may run programs,
// including those of alerts. A program that started earlier would be mistaken for one of the previous daemon.
func (d *daemon) startOperations(context.Context) (func(), error) {
	d.awaitOrphans = d.manager.KillOrphans()
	go func() {
		if err := d.awaitOrphans(""); err != nil {
			d.log.Error("cannot stop operations left by the previous havend: their resources will not be started or stopped until they exit",
				"error", err)
		}
	}()
	d.reporter.alerts.Configure(&d.startConfig)
	return d.manager.Close, nil
}
