package daemon

import (
	"context"
	"slices"
	"time"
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

// atShutdown makes a start function for a part that only has work when it stops.
func atShutdown(stop func()) func(context.Context) (func(), error) {
	return func(context.Context) (func(), error) { return stop, nil }
}

// diskCloseTimeout is how long shutdown waits for a hung disk.
const diskCloseTimeout = 3 * time.Second

// listParts returns the parts in the order in which they start; they stop in reverse. The first heartbeat
// waits for every start, so no start may wait for anything (docs/internals/daemon.md).
func listParts(n *node, x *executors, r *reports, s *services) []part {
	return []part{
		// The alerts stop last, so that the reason for the shutdown is still sent.
		{"last alerts", atShutdown(func() { r.reporter.Close() })},
		{"subscribers", s.startSubscribers},
		// This part stops after the watchdog, which must not wait for the agents.
		{"agents' shutdown", atShutdown(func() { prepareShutdown(n, x.agents.Registry) })},
		// openNode has started the watchdog's guard. During shutdown the watchdog is fed for as long as the core allows.
		{"watchdog", atShutdown(x.closeGuard)},
		{"pings", x.startPings},
		// The control socket needs the membership to show links and to ask other nodes.
		{"membership", x.startMembership},
		// The control socket starts before the operations. A second daemon fails to open the socket, and so exits
		// before it can stop the operations of the first.
		{"control socket", s.startControl},
		{"hardware", backgroundWithin(0, x.identifyHardware)},
		// The later parts run programs or probe resources.
		{"operations", x.startOperations},
		{"alerts", r.enableAlerts},
		{"databases", backgroundWithin(diskCloseTimeout, x.closeDatabases)},
		{"secrets", backgroundWithin(0, func(ctx context.Context) { watchSecrets(ctx, n.published, n.censor) })}, // a password file may hang
		{"directors", background(x.directors.run)},
		{"configuration of directors", backgroundWithin(time.Second, x.directors.configureDirectors)},
		{"shortages", backgroundWithin(time.Second, x.manager.WatchShortages)},
		{"logs of services", backgroundWithin(0, x.manager.BoundLogs)},
		{"needs", background(func(ctx context.Context) { runNeeds(ctx, n) })},
		{"hooks", backgroundWithin(diskCloseTimeout, func(ctx context.Context) { x.hooks.Run(ctx, n.published, x.awaitOrphans) })},
		// The ports stop after the resources, so that Prometheus sees the shutdown of the resources.
		{"ports", s.startPorts},
		{"problems", backgroundWithin(time.Second, func(ctx context.Context) { r.status.WatchProblems(ctx, s.api.Report, s.incidents) })},
		{"inhibitor", backgroundWithin(time.Second, func(ctx context.Context) { inhibitShutdown(ctx, n) })},
		{"incidents", backgroundWithin(time.Second, s.incidents.Share)},
		// The shutdown of this part may take 20 seconds to undo preparations.
		{"resources", background(func(ctx context.Context) { x.manager.Follow(ctx, n.published) })},
		// Fencing stops before the resources: after the loop has ended, fencing must not continue for those 20 seconds.
		{"fencing", x.startFencing},
		// The next parts write to the disk for the event loop, which starts later and ends earlier than any part.
		{"log", backgroundWithin(diskCloseTimeout, x.writeStore)},
		{"lease", backgroundWithin(diskCloseTimeout, x.writeLeases)},
		{"configuration file", backgroundWithin(diskCloseTimeout, x.file.Run)},
		{"survey", backgroundWithin(time.Second, s.survey.Run)},
		{"rehearsals", backgroundWithin(time.Second, s.rehearsals.Run)},
		{"files", backgroundWithin(0, s.files.Watch)}, // reading a file may hang
		{"instances", backgroundWithin(0, s.instances.Watch)},
		{"machine", backgroundWithin(0, s.machine.watch)},
		{"key file", backgroundWithin(0, s.machine.watchIdentity)}, // reading it may hang
		{"connections", backgroundWithin(0, s.connections.Run)},
		{"history", backgroundWithin(time.Second, r.persistHistory)},
		{"memory", backgroundWithin(0, func(ctx context.Context) { releaseMemory(ctx, n.published) })},
	}
}
