package network

import (
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
)

// IsUnplugged reports whether the machine reaches no other one, because none of its networks has a carrier. own has the
// addresses at which others know the machine: their interfaces count whatever their kind is. In doubt, the result is false.
func (v *View) IsUnplugged(own []netip.Addr) bool {
	for _, ip := range own {
		if slices.ContainsFunc(v.InterfacesWith(ip), (*Interface).Running) {
			return false
		}
	}
	var links []netlink.Link
	err := v.library.do(func(h *netlink.Handle) (err error) {
		links, err = h.LinkList()
		return err
	})
	return err == nil && !slices.ContainsFunc(links, leadsOutside)
}

// dependentKinds are the kinds of interfaces that reach another machine only through a further interface, if at all.
var dependentKinds = []string{"dummy", "bridge", "tuntap", "wireguard", "ifb", "vrf"}

// leadsOutside reports whether a link may carry packets to another machine now. A veth in a bridge leads to a container.
func leadsOutside(link netlink.Link) bool {
	a := link.Attrs()
	if a.Flags&net.FlagRunning == 0 || a.Flags&net.FlagLoopback != 0 {
		return false
	}
	leadsToContainer := link.Type() == "veth" && a.MasterIndex != 0
	return !leadsToContainer && !slices.Contains(dependentKinds, link.Type())
}
