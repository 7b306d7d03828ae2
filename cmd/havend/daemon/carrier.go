package daemon

import (
	"context"
	"net/netip"

	"haven/cluster/protocol"
	"haven/internal/network"
)

// watchCarrier tells the core when this node loses the carrier of all its networks, and when one returns, until ctx ends.
func watchCarrier(ctx context.Context, n *node) {
	if n.witness {
		return
	}
	view, err := network.Shared()
	if err != nil {
		n.log.Warn("cannot watch the network interfaces; a reboot of the switch will restart the services", "error", err)
		return
	}
	changed := make(chan struct{}, 1)
	defer view.Subscribe(func(network.Change) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})()

	wasLost := false
	for {
		if isLost := view.IsUnplugged(heartbeatAddresses(n)); isLost != wasLost {
			wasLost = isLost
			n.inbox.Put(protocol.CarrierChanged{Lost: isLost})
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func heartbeatAddresses(n *node) (addresses []netip.Addr) {
	self, _ := n.published.Active().Config.Node(n.name)
	for _, text := range self.Addresses {
		if ip, err := netip.ParseAddr(text); err == nil {
			addresses = append(addresses, ip)
		}
	}
	return addresses
}
