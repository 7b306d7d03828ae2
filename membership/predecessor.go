package membership

import (
	"net/netip"
	"slices"
)

// SetFormerAddresses names, by node, the addresses of the machines that had the node's name before. While such a
// machine sends packets, it gets a copy of what is sent to that name, so that it can be told to exit. The caller must
// not modify the map afterwards.
func (m *Membership) SetFormerAddresses(byNode map[string][]string) {
	m.transport.predecessors.Store(&byNode)
}

// followPredecessor reports whether an authentic frame comes from a machine that the peer has replaced. The link then
// sends to that machine too, until the peer itself is heard.
func (t *transport) followPredecessor(p *peer, l *peerLink, source netip.Addr) bool {
	all := t.predecessors.Load()
	isSource := func(text string) bool {
		a, err := netip.ParseAddr(text)
		return err == nil && a.Unmap() == source
	}
	if all == nil || !slices.ContainsFunc((*all)[p.name], isSource) {
		return false
	}
	at := netip.AddrPortFrom(source, l.remote.Port())
	l.previousRemote.Store(&at)
	return true
}
