package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"haven/agents"
	"haven/agents/systemd"
	"haven/cmd/havend/internal/inhibitor"
	"haven/cmd/havend/internal/sdnotify"
	"haven/cmd/havend/internal/startup"
	"haven/internal/forwarding"
	"haven/internal/phrase"
	"haven/membership"
	"haven/resources"
)

// revertedError ends a daemon whose machine was reverted to a memory snapshot. To the other nodes, all of this
// daemon's counters and times are old. The next daemon has new ones, and adopts the services as after a crash.
func revertedError(peer string) error {
	return fmt.Errorf("this host was reverted to a memory snapshot (%s has received packets that this daemon has not sent "+
		"yet): havend must restart to rejoin, which systemd does automatically", peer)
}

// exitTimeout is how long systemd waits for the parts to stop. It must exceed the sum of their own timeouts.
const exitTimeout = 2 * time.Minute

// announceShutdown announces an orderly shutdown to systemd and the other nodes.
func announceShutdown(log *slog.Logger, members *membership.Membership, reason string) {
	log.Info("havend is stopping", "reason", reason)
	sdnotify.Stopping(exitTimeout)
	// The cluster's log records the departure. The goodbye only lets the gossip notice the departure some seconds
	// sooner.
	ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
	defer cancel()
	if err := members.Goodbye(ctx); err != nil {
		log.Debug("goodbye", "error", err)
	}
}

// handleSignals reloads the configuration after SIGHUP, and ends the daemon after any other signal, until ctx ends.
func handleSignals(ctx context.Context, signals <-chan os.Signal, n *node, f *forwarding.Forwarder, reload func()) {
	var ending sync.Once // the first signal decides how the daemon ends
	for {
		select {
		case <-ctx.Done():
			return
		case sig := <-signals:
			if sig == syscall.SIGHUP {
				go reload()
				continue
			}
			n.log.Info("shutdown requested", "signal", sig.String())
			ending.Do(func() { go stopOrRestart(ctx, n, f, sig) })
		}
	}
}

// recordRemoval keeps the daemon of a removed node from starting again, and returns the error with which it ends. A
// restarted daemon might reach no other node, and would then start the groups that its store assigns to it.
func recordRemoval(n *node, reason string) error {
	text := reason + ". To join a cluster again: haven leave, then haven join; or empty " + n.settings.StateDir
	if err := n.settings.RemovedFile().Write([]byte(text + "\n")); err != nil {
		n.log.Error("cannot record that this node was removed: run systemctl disable "+phrase.Shell(cmp.Or(n.unit(), "havend")), "error", err)
	}
	return startup.PermanentError{Err: errors.New(text)}
}

// shutdownPreparationTimeout limits how long the agents together delay a shutdown.
const shutdownPreparationTimeout = 10 * time.Second

// prepareShutdown calls each agents.ShutdownPreparer if the machine is shutting down, and not only the daemon.
func prepareShutdown(n *node, registry *agents.Registry) {
	if !systemd.Supervised(ownService) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownPreparationTimeout)
	defer cancel()
	shuttingDown := sync.OnceValue(func() bool { return new(systemd.Units).ShuttingDown(ctx) })

	for _, g := range n.published.Active().Config.Groups {
		for _, r := range g.Resources {
			a, ok := registry.Native(r.Agent).(agents.ShutdownPreparer)
			if !ok || !slices.Contains(g.Nodes, n.name) || !shuttingDown() {
				continue
			}
			if err := a.PrepareShutdown(ctx, resources.Programs{Purpose: "shutdown"}, r); err != nil {
				n.log.Warn("cannot prepare a resource for the machine's shutdown", "group", g.Name, "resource", r.Name, "error", err)
			}
		}
	}
}

// inhibitShutdown has logind refuse a shutdown that would cause an outage. Only the machine's own daemon may do that.
// Another daemon, such as one in a demo, must not affect the machine.
func inhibitShutdown(ctx context.Context, n *node) {
	if os.Geteuid() == 0 && systemd.Supervised(ownService) {
		inhibitor.Run(ctx, n.published, inhibitor.Logind, n.log)
	}
}
