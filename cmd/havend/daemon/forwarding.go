package daemon

import (
	"fmt"
	"net/netip"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/sdnotify"
	"haven/internal/forwarding"
	"haven/internal/phrase"
)

// attachForwarder tells the core of the connections that this node keeps or forwards.
func attachForwarder(n *node, f *forwarding.Forwarder) {
	f.ReportDrain = func(ip netip.Addr, drains bool) { n.inbox.Put(protocol.Draining{Address: ip, Drains: drains}) }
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
