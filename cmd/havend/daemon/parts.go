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
func listParts(self *node, executors *executors, reports *reports, services *services) []part {
	return []part{
		// The alerts stop last, so that the reason for the shutdown is still sent.
		{"last alerts", atShutdown(func() { reports.reporter.Close() })},
		{"subscribers", services.startSubscribers},
		// This part stops after the watchdog, which must not wait for the agents.
		{"agents' shutdown", atShutdown(func() { prepareShutdown(self, executors.agents.Registry) })},
		// openNode has started the watchdog's guard. During shutdown the watchdog is fed for as long as the core allows.
		{"watchdog", atShutdown(executors.closeGuard)},
		{"pings", executors.startPings},
		// The control socket needs the membership to show links and to ask other nodes.
		{"membership", executors.startMembership},
		// The control socket starts before the operations. A second daemon fails to open the socket, and so exits
		// before it can stop the operations of the first.
		{"control socket", services.startControl},
		{"hardware", backgroundWithin(0, executors.identifyHardware)},
		// The later parts run programs or probe resources.
		{"operations", executors.startOperations},
		{"alerts", reports.enableAlerts},
		{"databases", backgroundWithin(diskCloseTimeout, executors.closeDatabases)},
		{"secrets", backgroundWithin(0, func(ctx context.Context) { watchSecrets(ctx, self.published, self.censor) })}, // a password file may hang
		{"directors", background(executors.directors.run)},
		{"configuration of directors", backgroundWithin(time.Second, executors.directors.configureDirectors)},
		{"shortages", backgroundWithin(time.Second, executors.manager.WatchShortages)},
		{"installations", backgroundWithin(0, func(ctx context.Context) { // reading dpkg's files may hang
			executors.manager.WatchInstallations(ctx, executors.agents.IsUpgrading)
		})},
		{"carrier", backgroundWithin(time.Second, func(ctx context.Context) { watchCarrier(ctx, self) })},
		{"logs of services", backgroundWithin(0, executors.manager.BoundLogs)},
		{"units", executors.startUnits},
		{"needs", background(func(ctx context.Context) { runNeeds(ctx, self) })},
		{"hooks", backgroundWithin(diskCloseTimeout, executors.runHooks)},
		// The ports stop after the resources, so that Prometheus sees the shutdown of the resources.
		{"ports", services.startPorts},
		{"problems", backgroundWithin(time.Second, func(ctx context.Context) {
			reports.status.WatchProblems(ctx, services.api.Report, services.incidents)
		})},
		{"inhibitor", backgroundWithin(time.Second, func(ctx context.Context) { inhibitShutdown(ctx, self) })},
		{"order of the shutdown", backgroundWithin(0, func(ctx context.Context) { holdServicesAtShutdown(ctx, self) })},
		{"incidents", backgroundWithin(time.Second, services.incidents.Share)},
		// The shutdown of this part may take 20 seconds to undo preparations.
		{"resources", background(func(ctx context.Context) { executors.manager.Follow(ctx, self.published) })},
		// Fencing stops before the resources: after the loop has ended, fencing must not continue for those 20 seconds.
		{"fencing", executors.startFencing},
		// The next parts write to the disk for the event loop, which starts later and ends earlier than any part.
		{"log", backgroundWithin(diskCloseTimeout, executors.writeStore)},
		{"lease", backgroundWithin(diskCloseTimeout, executors.writeLeases)},
		{"configuration file", backgroundWithin(diskCloseTimeout, executors.file.Run)},
		{"survey", backgroundWithin(time.Second, services.survey.Run)},
		{"rehearsals", backgroundWithin(time.Second, services.rehearsals.Run)},
		{"files", backgroundWithin(0, services.files.Watch)}, // reading a file may hang
		{"instances", backgroundWithin(0, services.instances.Watch)},
		{"machine", backgroundWithin(0, services.machine.watch)},
		{"key file", backgroundWithin(0, services.machine.watchIdentity)}, // reading it may hang
		{"connections", backgroundWithin(0, services.connections.Run)},
		{"history", backgroundWithin(time.Second, reports.persistHistory)},
		{"memory", backgroundWithin(0, func(ctx context.Context) { releaseMemory(ctx, self.published) })},
	}
}
