// Package daemon builds the parts of havend, connects them, and starts and stops them. It decides nothing.
//
// The event loop (package eventloop) alone holds the cluster's core. The executors carry out the core's effects
// (executors.go). The services answer operators and other daemons (services.go), and the reports tell the operator what
// happens (reports.go). Only this package knows all of them: a part gets the values and functions that it needs.
package daemon

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"haven/cmd/havend/internal/configurator"
	"haven/cmd/havend/internal/eventloop"
	"haven/cmd/havend/internal/realtime"
	"haven/cmd/havend/internal/sdnotify"
	"haven/cmd/havend/internal/startup"
	"haven/internal/version"
)

// lastNoticesTimeout is how long shutdown waits for the subscribers to handle the last notices.
const lastNoticesTimeout = 2 * time.Second

// Run runs the daemon until it has left the cluster after SIGTERM or SIGINT, or a fatal error occurs. SIGHUP reloads the
// configuration. A restart is useless after a startup.PermanentError or problem.List.
func Run(settings *startup.Settings, log *slog.Logger) (err error) {
	running, fail := context.WithCancelCause(context.Background())
	defer fail(nil)

	// All parts are built before any starts, so that errors show first.
	self, opened, err := openNode(settings, log, fail)
	if err != nil {
		return err
	}
	executors := newExecutors(self, opened)
	reports := newReports(self, executors)
	if err := executors.addResources(reports.reporter, opened.lease); err != nil {
		_ = opened.store.Close()
		return err
	}
	services := newServices(self, executors, reports, opened.snapshot())

	// Signals are not caught earlier, because a signal must terminate a daemon that still waits for its store or key.
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	raisePriority(self)
	stop, err := startParts(context.Background(), listParts(self, executors, reports, services))
	if err != nil {
		return err
	}
	defer func() {
		stop()
		if err == nil { // systemd stops the services next
			awaitConnections(self, executors.agents.Forwarder, func() { sdnotify.Stopping(exitTimeout) })
		}
	}()

	services.keys.SaveForRestart(self.keys.Keys())
	if opened.state.File == nil {
		go readFile(services.configurator, opened.state.Digest, self.inbox)
	}
	go services.machine.logKeyProblems()
	self.log.Info("havend is up", "version", version.Number(), "node", self.name, "cluster", self.startConfig.Name, "boot", self.boot)
	go notifyReady(running, self)
	go handleSignals(running, signals, self, executors.agents.Forwarder, services.configurator.ReloadOnSignal)

	err = runLoop(running, self, opened.loop, executors, services.admission.WakeLeave)
	if errors.As(err, new(startup.PermanentError)) {
		services.keys.SaveForRestart(nil) // this node was removed from the cluster
	} else if err != nil {
		reports.exits.Announce(err)
	} else if _, unusable := settings.ReadKeys(); unusable == nil {
		services.keys.SaveForRestart(nil)
	}
	self.feed.Flush(lastNoticesTimeout) // the history is written only until the parts stop
	return err
}

func raisePriority(n *node) {
	if !n.startConfig.Realtime {
		return
	}
	err := realtime.Enable(n.log)
	if err != nil && !n.witness { // delays on a witness do no harm while both nodes run
		n.log.Warn("cannot raise havend's priority: heartbeats may be delayed under load", "denied", err.Error())
	}
}

// readFile passes the configuration in this node's file to the core of a daemon that has started from its store.
func readFile(cf *configurator.Configurator, digest string, inbox *eventloop.Inbox) {
	if read := cf.ReadFile(digest); read != nil {
		inbox.Put(*read)
	}
}

// runLoop runs the event loop until the daemon is to end, and returns the fatal error, if any. onRemoved is called if
// this node is no longer part of the cluster.
func runLoop(ctx context.Context, n *node, loop *eventloop.Loop, x *executors, onRemoved func()) error {
	exit, err := loop.Run(ctx, x.forLoop())
	n.fail(nil) // no signal is handled from now on
	switch {
	case err != nil:
		return err
	case exit.Failed:
		return errors.New(exit.Reason)
	case exit.Removed:
		err = recordRemoval(n, exit.Reason)
		onRemoved()
	}
	announceShutdown(n.log, x.members, exit.Reason)
	return err
}
