package daemon

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/agents/systemd"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/renewal"
	"haven/cmd/havend/internal/sdnotify"
	"haven/cmd/havend/internal/startup"
	"haven/internal/forwarding"
)

// ownService is the unit of a node's daemon.
const ownService = "havend.service"

// systemdTimeout limits a request to systemd during a restart.
const systemdTimeout = 10 * time.Second

// rejoinTimeout limits how long a new daemon lets systemctl restart wait for the end of the restart.
const rejoinTimeout = 15 * time.Second

// stopOrRestart ends the daemon after a signal. systemd sends the same signal for a stop and a restart, but only a stop
// may hand the groups over. SIGINT always means a stop.
func stopOrRestart(ctx context.Context, n *node, f *forwarding.Forwarder, sig os.Signal) {
	if sig == syscall.SIGTERM && !n.witness && prepareRestart(n, f) {
		n.inbox.Put(protocol.Restart{})
	} else {
		n.inbox.Put(protocol.Leave{})
		showDrains(ctx, n, f)
	}
}

// prepareRestart reports whether a SIGTERM belongs to a restart, and then tells the cluster of it. Without systemd, only
// haven node renew can have done so.
func prepareRestart(n *node, f *forwarding.Forwarder) bool {
	if !systemd.Supervised(ownService) {
		return ownStatus(n.published.Status()).DaemonRestarting
	}
	if !isRestarting() {
		return false
	}
	n.log.Info("systemd is restarting havend: the groups keep running")
	awaitConnections(n, f, func() {}) // the loop still runs, and answers systemd
	if err := renewal.Start(os.Args[1:]); err != nil {
		n.log.Error("cannot start the helper of the restart", "error", err)
	}
	if s := n.published.Status(); len(s.Groups) > 0 && !s.Maintenance && !ownStatus(s).DaemonRestarting {
		announceRestart(n)
	}
	return isRestarting() // a stop may have replaced the restart
}

// announceRestart only logs a failure, because nothing can refuse a restart. The core limits the wait.
func announceRestart(n *node) {
	result, _ := n.requests.Request(context.Background(), api.Request{Verb: api.RequestRenew, Node: n.name, By: "systemd"})
	if result.Code != api.CodeOK && !ownStatus(n.published.Status()).Maintenance {
		n.log.Warn("the cluster has not stored the restart: the groups keep running, but the next havend has to adopt them "+
			"before the lease ends", "cause", result.Text)
	}
}

func ownStatus(s *api.Status) api.NodeStatus {
	self, _ := s.FindNode(s.Node)
	return self
}

func isRestarting() bool {
	ctx, cancel := context.WithTimeout(context.Background(), systemdTimeout)
	defer cancel()
	return new(systemd.Units).Restarting(ctx, ownService)
}

// notifyReady tells systemd that the daemon has started, and that a restart is complete.
func notifyReady(ctx context.Context, n *node) {
	limited, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	// After the timeout, the status says what the node waits for.
	_ = n.published.AwaitStatus(limited, func(s *api.Status) bool { return !ownStatus(s).LeaseWaived })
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
			log.Warn("if havend is stopped before its restart has finished, its groups keep running", "error", err)
		}
		return isRestarting()
	}
	return renewal.Helper{Socket: s.Socket, Flags: flags, Log: log, Attach: attach}.Run(stopped)
}
