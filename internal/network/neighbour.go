package network

import (
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// RetryNeighbour deletes the unresolved neighbour entry of a flow's destination, so that the next packet triggers
// ARP or neighbour discovery at once; the kernel itself retries only once a second. It reports whether there
// was such an entry. It needs Linux 5.0, and does nothing after any error.
func (v *View) RetryNeighbour(f Flow) bool {
	r, found, _ := v.RouteTo(f)
	if !found {
		return false
	}

	// The message is built by hand, because package netlink cannot ask for one entry, only list the whole table.
	query := nl.NewNetlinkRequest(unix.RTM_GETNEIGH, 0)
	query.AddData(&netlink.Ndmsg{Family: family(f.To), Index: uint32(r.Index)})
	query.AddData(nl.NewRtAttr(unix.NDA_DST, f.To.AsSlice()))
	unresolved := false
	err := v.queries.Execute(query, func(body []byte) bool {
		entry, err := netlink.NeighDeserialize(body)
		unresolved = err == nil && entry.State&(netlink.NUD_INCOMPLETE|netlink.NUD_FAILED) != 0
		return false
	})
	if err != nil || !unresolved {
		return false
	}
	entry := &netlink.Neigh{LinkIndex: r.Index, IP: f.To.AsSlice()}
	return v.library.do(func(h *netlink.Handle) error { return h.NeighDel(entry) }) == nil
}
