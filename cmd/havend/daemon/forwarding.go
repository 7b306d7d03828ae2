package daemon

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"haven/agents/systemd"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/sdnotify"
	"haven/config"
	"haven/internal/forwarding"
	"haven/internal/phrase"
	"haven/internal/process"
)

// attachForwarder tells the core of the connections that this node keeps or forwards.
func attachForwarder(n *node, f *forwarding.Forwarder) {
	f.ReportDrain = func(group string, ip netip.Addr, limit time.Duration) {
		n.inbox.Put(protocol.Draining{Group: group, Address: ip, Limit: limit})
	}
	f.Report = func(group string, left forwarding.Progress) {
		ev := protocol.Forwarded{Group: group}
		if !left.Until.IsZero() {
			ev.Left = api.Forwarding{Connections: left.Connections, Until: left.Until.UnixMilli()}
		}
		n.inbox.Put(ev)
	}
}

// awaitConnections returns when no connection from before a move depends on this daemon. It shows its progress in the log
// and in systemctl status. keepAlive is called meanwhile.
func awaitConnections(n *node, f *forwarding.Forwarder, keepAlive func()) {
	const logInterval = 10 * time.Second
	var logged time.Time
	f.Await(func(left forwarding.Progress) {
		text := fmt.Sprintf("waiting for %s to drain, for at most %s",
			phrase.Count(left.Connections, "connection"), phrase.Duration(time.Until(left.Until).Round(time.Second)))
		keepAlive()
		sdnotify.Send("STATUS=" + text)
		if time.Since(logged) > logInterval {
			logged = time.Now()
			n.log.Info(text)
		}
	})
}

// showDrains shows the progress of the drains that a shutdown begins, and for which the core waits.
func showDrains(ctx context.Context, n *node, f *forwarding.Forwarder) {
	for process.Pause(ctx, time.Second) == nil {
		awaitConnections(n, f, func() {})
	}
}

// holdServicesAtShutdown keeps the machine's services running while the daemon stops, as soon as a group needs that. A
// former owner serves its old connections with whatever backends it has, and Haven does not know them.
func holdServicesAtShutdown(ctx context.Context, n *node) {
	if os.Geteuid() != 0 || !systemd.Supervised(ownService) {
		return
	}
	var seen *config.Cluster
	err := n.published.AwaitStatus(ctx, func(*api.Status) bool {
		c, _ := n.published.Config()
		isNew := c != seen
		seen = c
		return isNew && slices.ContainsFunc(c.Groups, func(g config.Group) bool {
			return slices.Contains(g.Nodes, n.name) && c.DrainTimeoutOf(&g) > 0
		})
	})
	if err != nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()
	if err := new(systemd.Units).StopFirstAtShutdown(limited, ownService); err != nil && ctx.Err() == nil {
		n.log.Warn("a shutdown may stop the backends of connections that this node still serves; use haven node reboot", "error", err)
	}
}
