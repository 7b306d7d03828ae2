package daemon

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/agents/systemd"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/renewal"
	"haven/cmd/havend/internal/sdnotify"
	"haven/cmd/havend/internal/startup"
)

// ownService is the unit of a node's daemon.
const ownService = "havend.service"

// systemdTimeout limits a request to systemd during a restart.
const systemdTimeout = 10 * time.Second

// errRestartWithoutMaintenance ends a daemon as a crash would.
var errRestartWithoutMaintenance = errors.New("havend is restarting, but the cluster could not store a maintenance of this node: " +
	"the groups keep running, and the next havend adopts them")

// stopOrRestart ends the daemon after a signal. systemd sends the same signal for a stop and a restart, but only a stop
// may hand the groups over. SIGINT always means a stop.
func stopOrRestart(n *node, sig os.Signal) {
	if sig == syscall.SIGTERM && !n.witness && systemd.Supervised(ownService) && isRestarting() {
		n.log.Info("systemd is restarting havend: the groups keep running")
		if err := renewal.Start(os.Args[1:]); err != nil {
			n.log.Error("cannot begin a maintenance for the restart", "error", err)
		}
		if renewal.ShutdownStopsGroups(n.published.Status()) && isRestarting() { // a stop may have replaced the restart
			n.fail(errRestartWithoutMaintenance)
			return
		}
	}
	n.inbox.Put(protocol.Leave{})
}

func isRestarting() bool {
	ctx, cancel := context.WithTimeout(context.Background(), systemdTimeout)
	defer cancel()
	return new(systemd.Units).Restarting(ctx, ownService)
}

// notifyReady tells systemd that the daemon has started, and that a restart is complete.
func notifyReady(ctx context.Context, runDir string) {
	if systemd.Supervised(ownService) {
		renewal.AwaitEnd(ctx, runDir)
	}
	if ctx.Err() == nil { // a daemon that has failed meanwhile is not ready
		sdnotify.Send(sd.SdNotifyReady + "\nSTATUS=")
	}
}

// RunRenewal runs the helper of a restart. s and flags are those of the daemon that has started this process.
func RunRenewal(s *startup.Settings, flags []string, log *slog.Logger) error {
	stopped, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	attach := func() bool {
		ctx, cancel := context.WithTimeout(stopped, systemdTimeout)
		defer cancel()
		if err := new(systemd.Units).Accompany(ctx, ownService, "Haven: the restart of havend"); err != nil {
			log.Warn("if havend is stopped before its restart has finished, this node stays in maintenance", "error", err)
		}
		return isRestarting()
	}
	return renewal.Helper{Socket: s.Socket, RunDir: s.RunDir, Flags: flags, Log: log, Attach: attach}.Run(stopped)
}
