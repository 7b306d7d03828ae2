package address

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"haven/internal/network"
)

// subnetMetric is the metric of the agent's routes. It is so high that any other route takes precedence.
const subnetMetric = 1 << 20

func isSubnetRoute(r network.Route) bool {
	return r.Protocol == network.Protocol && r.Metric == subnetMetric
}

// subnetRoute returns the agent's route to the address's subnet; zero for a host address. In IPv4 the address is the
// route's source, so each address has its own route and the kernel removes both together. In IPv6 the addresses of an
// interface share one route.
func (s Spec) subnetRoute(p placement) network.Route {
	subnet := netip.PrefixFrom(s.Addr, s.prefixLen(p)).Masked()
	if subnet.IsSingleIP() {
		return network.Route{}
	}
	r := network.Route{To: subnet, Index: p.link.Index, Metric: subnetMetric}
	if s.Addr.Is4() {
		r.Source = s.Addr
	}
	return r
}

// needsRoute reports whether packets from the address, which must be configured, need r to reach the
// subnet. A redundant route could make the address the source of the node's own connections.
func (k kernel) needsRoute(s Spec, r network.Route) (bool, error) {
	own := k.Covering(s.Addr)
	own = slices.DeleteFunc(own, func(x network.Address) bool { return x.Index != r.Index })
	if len(own) > 0 && own[len(own)-1].Bits < r.To.Bits() {
		return false, nil // the route would take precedence over the node's own, wider one
	}
	taken, known, err := k.lookupRoute(network.Flow{To: s.Addr, From: s.Addr, Index: r.Index}, r.To.Bits())
	if !known {
		return len(own) == 0, err
	}
	return !isConnected(taken) || taken.Index != r.Index, nil
}

// syncRoute adds a route to the address's subnet if the address needs one, and removes a route that is no longer
// needed.
func (k kernel) syncRoute(x *address, p placement) (added bool, err error) {
	r := x.subnetRoute(p)
	needed := false
	if r.To.IsValid() {
		needed, err = k.needsRoute(x.Spec, r)
		if err != nil {
			return false, err
		}
	}
	if old := x.snapshot().route; old != r || !needed && x.Addr.Is4() {
		if err := k.releaseRoute(x); err != nil {
			return false, err
		}
	}
	if needed {
		x.update(func(m *addressState) { m.route = r })
		added, err = k.AddRoute(r)
	} else if x.Addr.Is6() {
		// Another address in the subnet may add the route and then stop first.
		x.update(func(m *addressState) { m.route = r })
	}
	if err != nil {
		return false, fmt.Errorf("add the route to its subnet: %w", err)
	}
	return added, nil
}

// releaseRoute removes the address's route, unless an IPv6 address is left that may need the route.
func (k kernel) releaseRoute(x *address) error {
	r := x.snapshot().route
	if r.To.IsValid() && !k.isRouteShared(r) {
		err := k.RemoveRoute(r)
		if err == nil && k.isRouteShared(r) {
			_, err = k.AddRoute(r) // an address has started meanwhile
		}
		if err != nil {
			return fmt.Errorf("remove an obsolete route: %w", err)
		}
	}
	x.update(func(m *addressState) { m.route = network.Route{} })
	return nil
}

// isRouteShared reports whether the node has an IPv6 virtual IP that may depend on the subnet route r.
func (k kernel) isRouteShared(r network.Route) bool {
	if !r.To.Addr().Is6() {
		return false
	}
	return k.HasAddress(func(y network.Address) bool {
		isVirtualIP := y.Bits == 128 && y.Flags&unix.IFA_F_NOPREFIXROUTE != 0
		return isVirtualIP && y.Index == r.Index && r.To.Contains(y.IP)
	})
}
