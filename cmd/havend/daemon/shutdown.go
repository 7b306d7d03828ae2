package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	"haven/internal/atomicfile"
	"haven/internal/phrase"
	"haven/resources"
)

// fail ends the loop with a fatal error. It does not block.
func (d *daemon) fail(err error) {
	select {
	case d.failed <- err:
	default:
	}
}

// restartAfterRevert ends a daemon whose machine was reverted to a memory snapshot. To the other nodes, all of this
// daemon's counters and times are old. The next daemon has new ones, and adopts the services as after a crash.
func (d *daemon) restartAfterRevert(peer string) {
	d.fail(fmt.Errorf("this host was reverted to a memory snapshot (%s has received packets that this daemon has not sent "+
		"yet): havend must restart to rejoin, which systemd does automatically", peer))
}

// exitTimeout is how long systemd waits for the parts to stop. It must exceed the sum of their own timeouts.
const exitTimeout = 2 * time.Minute

// shutDown announces an orderly shutdown to systemd and the other nodes.
func (d *daemon) shutDown(reason string) error {
	d.log.Info("havend is stopping", "reason", reason)
	sdnotify.Stopping(exitTimeout)
	// The cluster's log records the departure. The goodbye only lets the gossip notice the departure some seconds
	// sooner.
	ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
	defer cancel()
	if err := d.members.Goodbye(ctx); err != nil {
		d.log.Debug("goodbye", "error", err)
	}
	return nil
}

func (d *daemon) handleSignal(sig os.Signal) {
	if sig == syscall.SIGHUP {
		go d.configurator.reloadOnSignal()
		return
	}
	d.log.Info("shutdown requested", "signal", sig.String())
	d.ending.Do(func() { go d.stopOrRestart(sig) })
}

// shutDownRemoved stops the daemon of a removed node permanently. A restarted daemon might reach no other node,
// and would then start the groups that its store assigns to it.
func (d *daemon) shutDownRemoved(reason string) error {
	text := reason + ". To join a cluster again: haven leave, then haven join; or empty " + d.settings.StateDir
	if err := atomicfile.WriteSynced(d.settings.RemovedFile(), []byte(text+"\n"), 0o600, os.Geteuid(), os.Getegid()); err != nil {
		d.log.Error("cannot record that this node was removed: run systemctl disable "+phrase.Shell(cmp.Or(d.unit, "havend")), "error", err)
	}
	d.admission.wakeLeave()
	_ = d.shutDown(reason)
	return startup.PermanentError{Err: errors.New(text)}
}

// shutdownPreparationTimeout limits how long the agents together delay a shutdown.
const shutdownPreparationTimeout = 10 * time.Second

// prepareShutdown calls each agents.ShutdownPreparer if the machine is shutting down, and not only the daemon.
func (d *daemon) prepareShutdown() {
	cfg, _ := d.published.Config()
	if cfg == nil || !systemd.Supervised(ownService) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownPreparationTimeout)
	defer cancel()
	shuttingDown := sync.OnceValue(func() bool { return new(systemd.Units).ShuttingDown(ctx) })

	for _, g := range cfg.Groups {
		for _, r := range g.Resources {
			a, ok := d.self.registry.Native(r.Agent).(agents.ShutdownPreparer)
			if !ok || !slices.Contains(g.Nodes, d.self.node) || !shuttingDown() {
				continue
			}
			if err := a.PrepareShutdown(ctx, resources.Programs{Purpose: "shutdown"}, r); err != nil {
				d.log.Warn("cannot prepare a resource for the machine's shutdown", "group", g.Name, "resource", r.Name, "error", err)
			}
		}
	}
}

// inhibitShutdown has logind refuse a shutdown that would cause an outage. Only the machine's own daemon may do that.
// Another daemon, such as one in a demo, must not affect the machine.
func inhibitShutdown(ctx context.Context, d *daemon) {
	if os.Geteuid() == 0 && systemd.Supervised(ownService) {
		inhibitor.Run(ctx, d.published, inhibitor.Logind, d.log)
	}
}
