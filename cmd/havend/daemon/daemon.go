// Package daemon builds the parts of havend, connects them, and starts and stops them. It decides nothing.
//
// The event loop (package eventloop) alone holds the cluster's core. The executors carry out the core's effects
// (executors.go). The services answer operators and other daemons (services.go), and the reports tell the operator what
// happens (reports.go). Each part is given only the functions and interfaces that it needs.
package daemon

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"haven/cmd/havend/internal/configurator"
	"haven/cmd/havend/internal/eventloop"
	"haven/cmd/havend/internal/realtime"
	"haven/cmd/havend/internal/startup"
	"haven/internal/version"
)

// Run runs the daemon until it has left the cluster after SIGTERM or SIGINT, or a fatal error occurs. SIGHUP reloads the
// configuration. A restart is useless after a startup.PermanentError or problem.List.
func Run(settings *startup.Settings, log *slog.Logger) error {
	running, fail := context.WithCancelCause(context.Background())
	defer fail(nil)

	// All parts are built before any starts, so that errors show first.
	n, opened, err := openNode(settings, log, fail)
	if err != nil {
		return err
	}
	x := newExecutors(n, opened)
	r := newReports(n, x)
	if err := x.addResources(r.reporter, opened.lease); err != nil {
		_ = opened.store.Close()
		return err
	}
	s := newServices(n, x, r, opened.snapshot())

	// Signals are not caught earlier, because a signal must terminate a daemon that still waits for its store or key.
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	raisePriority(n)
	stop, err := startParts(context.Background(), listParts(n, x, r, s))
	if err != nil {
		return err
	}
	defer stop()

	s.keys.SaveForRestart(n.keys.Keys())
	if opened.state.File == nil {
		go readFile(s.configurator, opened.state.Digest, n.inbox)
	}
	go s.machine.logKeyProblems()
	n.log.Info("havend is up", "version", version.Number(), "node", n.name, "cluster", n.startConfig.Name, "boot", n.boot)
	go notifyReady(running, settings.RunDir)
	go handleSignals(running, signals, n, s.configurator.ReloadOnSignal)

	err = runLoop(running, n, opened.loop, x, s.admission.WakeLeave)
	fail(nil) // no signal is handled while the parts stop
	if errors.As(err, new(startup.PermanentError)) {
		s.keys.SaveForRestart(nil) // this node was removed from the cluster
	} else if err != nil {
		r.exits.Announce(err)
	} else if _, unusable := settings.ReadKeys(); unusable == nil {
		s.keys.SaveForRestart(nil)
	}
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
	n.feed.CatchUp() // the last notices belong into the log and the history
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
