package address

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
	"haven/internal/phrase"
)

// placement is where an address belongs.
type placement struct {
	link *network.Interface
	bits int // prefix length of the subnet; 0: not known
}

// interfaceError is the error for an interface that is currently missing or down.
type interfaceError string

func (e interfaceError) Error() string { return string(e) }

// place determines where the address belongs now, and remembers the placement.
func (k kernel) place(x *address) (placement, error) {
	p := placement{k.InterfaceByName(x.Interface), x.Bits}
	isConfigured := p.link != nil && p.link.Up() && p.bits >= 0 // no route needs to be looked up then
	if !isConfigured {
		var err error
		p, err = k.choosePlacement(x.Spec, x.snapshot().placement)
		if err != nil {
			return p, err
		}
	}
	p.link = cmp.Or(k.Settled(p.link.Index), p.link) // probes and announcements need the carrier
	x.update(func(m *addressState) { m.placement = p })
	return p, nil
}

// adopt records the placement of an address that the previous daemon has added. ours lists its instances.
func (k kernel) adopt(x *address, ours []network.Address) {
	if len(ours) == 0 || x.snapshot().ifIndex != 0 {
		return
	}
	p := placement{k.Interface(ours[0].Index), max(x.Bits, 0)}
	if p.link == nil {
		return
	}
	// If the lookup fails, the configured mask is used.
	r, _, _ := k.lookupRoute(network.Flow{To: x.Addr, Index: p.link.Index}, 0)
	if isSubnetRoute(r) && r.Index == p.link.Index {
		p.bits = r.To.Bits()
	}
	x.update(func(m *addressState) {
		m.placement = p
		m.ifIndex = p.link.Index
		m.route = x.subnetRoute(p)
		m.hasLocalRoute = false
	})
}

// choosePlacement chooses the interface: the configured one, or the one with the most specific subnet
// that contains the address. An address with a previous placement follows only its own subnet, not a
// larger network. A route through a gateway is used only for an address with a configured mask and no
// previous placement.
func (k kernel) choosePlacement(s Spec, previous placement) (placement, error) {
	name := s.Interface
	flow := network.Flow{To: s.Addr}
	var current *network.Interface
	if name == "" && previous.link != nil {
		name = previous.link.Name
		current = k.Interface(previous.link.Index)
	}
	if current == nil {
		current = k.InterfaceByName(name) // the interface may have been recreated
	}
	missing := interfaceError("interface " + name + " does not exist")
	if s.Interface != "" {
		if current == nil {
			return placement{}, missing
		}
		flow.Index = current.Index
	}

	route, _, err := k.lookupRoute(flow, 0)
	if err != nil {
		return placement{}, err
	}
	best, down := k.bestSubnet(s, route, current)
	switch gateway := k.Interface(route.Index); {
	case best.link != nil && best.bits >= previous.bits:
		return best, nil
	case current != nil:
		return placement{current, previous.bits}, checkUp(current)
	case name != "":
		return placement{}, missing
	case down != nil:
		return placement{}, checkUp(down)
	case gateway != nil && !gateway.Loopback() && !k.hasSubnetOfCopy(s, gateway) && s.Bits >= 0:
		return placement{link: gateway}, nil
	}
	return placement{}, noSubnetError(s)
}

func noSubnetError(s Spec) error {
	return interfaceError("no interface of this node has a connected route to it; specify the interface: " + exampleSpec(s))
}

// predictStart returns why the address could not start, or would be useless, in this node's present network, or "".
// Such a reason is not a missing prerequisite, because a subnet may come and go. predictStart changes nothing.
func (a *Agent) predictStart(c *agents.Call) string {
	x, err := a.definitions.parse(&c.Resource)
	if err != nil {
		return ""
	}
	k, err := openKernel()
	if err != nil {
		return ""
	}
	p, err := k.choosePlacement(x.Spec, placement{})
	switch {
	case errors.Is(err, noSubnetError(x.Spec)) && !a.mayGetRoute(c, x.Addr):
		return err.Error()
	case err != nil || !x.Addr.Is4() || p.bits == 0 || p.bits > 30: // RFC 3021: a /31 has no reserved addresses
		return ""
	}
	subnet := netip.PrefixFrom(x.Addr, p.bits).Masked()
	switch {
	case x.Addr == subnet.Addr():
		return "it is the network address of " + subnet.String()
	case !subnet.Contains(x.Addr.Next()):
		return "it is the broadcast address of " + subnet.String()
	}
	return ""
}

// mayGetRoute reports whether an earlier resource of the group may add a route to ip.
func (a *Agent) mayGetRoute(c *agents.Call, ip netip.Addr) bool {
	addsRoute := func(r config.Resource) bool {
		if !r.Address {
			return r.Agent == config.RouteAgent
		}
		x, err := a.definitions.parse(&r)
		return err == nil && netip.PrefixFrom(x.Addr, x.Bits).Contains(ip)
	}
	return len(c.InterfaceCreators()) > 0 || slices.ContainsFunc(c.Earlier, addsRoute)
}

// bestSubnet returns the most specific subnet that contains the address, and an interface that is down but would
// otherwise have such a subnet. The candidates are the subnets of the node's own addresses, whichever table has their
// routes, and the given route if it is a connected route. Among equals the current interface wins, and then the
// kernel's choice.
func (k kernel) bestSubnet(s Spec, route network.Route, current *network.Interface) (best placement, down *network.Interface) {
	consider := func(index, bits int) {
		isCurrent := current != nil && index == current.Index
		l := k.Interface(index)
		if l == nil {
			return
		}
		selectable := s.Interface == "" && !l.Loopback() && !hasVirtualMAC(l) && !k.hasSubnetOfCopy(s, l)
		if !isCurrent && !selectable {
			return
		}
		switch {
		case !l.Up():
			down = l
		case bits > best.bits, bits == best.bits && isCurrent:
			best = placement{l, bits}
		}
	}
	if isConnected(route) {
		consider(route.Index, route.To.Bits())
	}
	for _, own := range k.Covering(s.Addr) {
		consider(own.Index, own.Bits)
	}
	return best, down
}

// maxRouteLookups limits the kernel lookups of one lookupRoute.
const maxRouteLookups = 4

// lookupRoute returns the route that the flow would take if f.To were not the node's own address, or a zero Route. For
// one of the node's own addresses, the kernel only answers that the address is local. So lookupRoute asks for nearby
// addresses that have the same first bits. known is false if no lookup gives an answer.
func (k kernel) lookupRoute(f network.Flow, bits int) (r network.Route, known bool, err error) {
	ip := f.To
	lookups := 0
	for bit := ip.BitLen(); bit >= bits && lookups < maxRouteLookups; bit-- {
		f.To = flipBit(ip, bit)
		if len(k.Find(f.To)) > 0 {
			continue
		}
		lookups++
		r, found, err := k.RouteTo(f)
		if !found || r.Type == unix.RTN_UNICAST && r.To.Contains(ip) {
			return r, err == nil, err
		}
	}
	return network.Route{}, false, nil
}

// flipBit inverts one bit, counted from the left. A position beyond the last bit changes nothing.
func flipBit(ip netip.Addr, bit int) netip.Addr {
	b := ip.AsSlice()
	if bit < ip.BitLen() {
		b[bit/8] ^= 0x80 >> (bit % 8)
	}
	flipped, _ := netip.AddrFromSlice(b)
	return flipped
}

// isConnected reports whether a route leads to a subnet without a gateway, and is not one of the agent's own.
func isConnected(r network.Route) bool {
	return r.To.Bits() > 0 && !r.Via.IsValid() && !isSubnetRoute(r)
}

// prefixLen returns the prefix length: the configured one, else that of the placement, else that of a
// host address.
func (s Spec) prefixLen(p placement) int {
	switch {
	case s.Bits >= 0:
		return s.Bits
	case p.bits > 0:
		return p.bits
	}
	return s.Addr.BitLen()
}

// exampleSpec returns the address with a mask and an example interface, for use in a message.
func exampleSpec(s Spec) string {
	if s.Bits < 0 {
		s.Bits = 24
		if s.Addr.Is6() {
			s.Bits = 64
		}
	}
	s.Interface = "eth0"
	return s.String()
}

// guessedInterfaceWarning warns of an address without an interface, if no subnet of this node tells which interface is
// meant.
func guessedInterfaceWarning(c *agents.Call, s Spec) string {
	if s.Interface != "" {
		return ""
	}
	if config.IsIPv6LinkLocal(s.Addr) {
		return "every interface has the link-local subnet, so the choice is arbitrary; specify the interface: " + exampleSpec(s)
	}
	k, err := openKernel()
	if err != nil || !k.isNodeOf(c.Cluster, c.Definition) {
		return ""
	}
	if len(k.Covering(s.Addr)) > 0 || len(c.InterfaceCreators()) > 0 {
		return ""
	}
	p, err := k.choosePlacement(s, placement{})
	switch {
	case err != nil:
		return err.Error()
	case p.bits == 0:
		return fmt.Sprintf("the address is in no subnet of this node, so it will be added to %s, "+
			"which has a gateway for it; specify the interface: %s",
			p.link.Name, exampleSpec(s))
	}
	return ""
}

// isNodeOf reports whether this machine is one of the group's nodes. Otherwise its subnets are irrelevant.
func (k kernel) isNodeOf(c *config.Cluster, g *config.Group) bool {
	isLocal := func(text string) bool {
		a, _ := netip.ParseAddr(text)
		return !a.IsLoopback() && len(k.Find(a)) > 0
	}
	return slices.ContainsFunc(c.Nodes, func(n config.Node) bool {
		return slices.Contains(g.Nodes, n.Name) && slices.ContainsFunc(n.Addresses, isLocal)
	})
}

func checkUp(l *network.Interface) error {
	if !l.Up() {
		return interfaceError(fmt.Sprintf("interface %s is down: ip link set %s up", l.Name, phrase.Shell(l.Name)))
	}
	return nil
}
