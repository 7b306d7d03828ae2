package address

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/internal/network"
	"haven/problem"
)

// Not every instance of a virtual IP on a node is Haven's. Another program may keep a copy where it attracts no
// traffic, and a mistyped virtual IP may be the node's own address.

// hasARPOff reports whether the interface answers no ARP, like a dummy device or a tunnel.
func hasARPOff(l *network.Interface) bool { return l.Flags&unix.IFF_NOARP != 0 }

// isHiddenCopy reports whether found, an instance of the address on an interface that the definition does not name, is
// another program's. A real server keeps its director's address on lo, dummy0 or tunl0, and kube-proxy keeps its
// services' addresses on kube-ipvs0. But Haven itself chooses an interface without ARP if the subnet is behind a tunnel.
func (k kernel) isHiddenCopy(x *address, found network.Address, l *network.Interface) bool {
	switch {
	case l.Loopback():
		return true
	case !hasARPOff(l):
		return false
	case x.Interface != "":
		return true
	case found.Flags&unix.IFA_F_PERMANENT == 0:
		return false // only Haven's addresses expire there
	}
	state := x.snapshot()
	if state.ifIndex != 0 {
		return state.ifIndex != l.Index // a renewal must not wait for a route lookup
	}
	p, _ := k.choosePlacement(x.Spec, state.placement) // without a placement, the address belongs nowhere
	return p.link == nil || p.link.Index != l.Index
}

// hasSubnetOfCopy reports whether an interface without ARP is in the address's subnet only through a copy of the address.
func (k kernel) hasSubnetOfCopy(s Spec, l *network.Interface) bool {
	if !hasARPOff(l) {
		return false
	}
	inSubnet := slices.DeleteFunc(k.Covering(s.Addr), func(y network.Address) bool { return y.Index != l.Index })
	return len(inSubnet) > 0 && !slices.ContainsFunc(inSubnet, func(y network.Address) bool { return y.IP != s.Addr })
}

// findNodeAddress returns a problem if Haven would adopt an address that connects this node to a network.
func (a *Agent) findNodeAddress(c *agents.Call) []problem.Problem {
	x, err := a.definitions.parse(&c.Resource)
	if err != nil {
		return nil
	}
	k, err := openKernel()
	if err != nil {
		return nil
	}
	ours, _ := k.find(x)
	for _, found := range k.withoutForeignCopies(x, ours) {
		if k.hasOtherAddressBeside(found) {
			continue
		}
		p := problem.Problem{Code: agents.NodesOwn, Level: problem.Warn}
		p.Headline = fmt.Sprintf("the address %s and its routes", k.describe([]network.Address{found}))
		if x.Interface == "" {
			// A node without an address of its own in a network cannot tell the interface by the subnet, so the
			// definition of a real virtual IP names it.
			named := x.Spec
			named.Bits, named.Interface = found.Bits, k.interfaceName(found.Index)
			p.Fix = "correct the address; if it really is a virtual IP, confirm that by naming its interface: " + named.String()
		}
		return []problem.Problem{p}
	}
	return nil
}

// hasOtherAddressBeside reports whether the interface of an address stays in its network without that address. A
// secondary address does not count: the kernel may remove it with the first one, and it is usually a virtual IP too. A
// host address, as many clouds assign it, has no subnet to compare, so any other global address counts.
func (k kernel) hasOtherAddressBeside(own network.Address) bool {
	isOther := func(y network.Address) bool {
		return y.Index == own.Index && y.IP != own.IP && y.Flags&unix.IFA_F_SECONDARY == 0
	}
	if slices.ContainsFunc(k.Covering(own.IP), isOther) {
		return true
	}
	return own.Subnet().IsSingleIP() && k.HasAddress(func(y network.Address) bool {
		isVirtualIP := y.Subnet().IsSingleIP() && y.Flags&unix.IFA_F_PERMANENT == 0
		return isOther(y) && y.IP.Is4() == own.IP.Is4() && y.IP.IsGlobalUnicast() && !isVirtualIP
	})
}
