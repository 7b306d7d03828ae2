package route

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/network"
)

// fallbackMetric is so high that the node's own routes take precedence.
const fallbackMetric = 1_000_000

// A default route is added as several more specific routes, which win whatever the metric of the node's own. With
// equal metrics the kernel would alternate between the two in IPv4, and the node's ip route add would fail.
var (
	halves   = prefixes("0.0.0.0/1", "128.0.0.0/1")
	unicast4 = prefixes("0.0.0.0/1", "128.0.0.0/2", "192.0.0.0/3")
	unicast6 = prefixes("2000::/3", "fc00::/7")

	// These addresses are outside unicast4 and unicast6, so a lookup still finds the node's default route.
	reserved4 = netip.MustParseAddr("240.0.0.1")
	reserved6 = netip.MustParseAddr("4000::1")
)

func prefixes(texts ...string) (all []netip.Prefix) {
	for _, text := range texts {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

// planRoutes returns the routes that a definition needs on this node now.
func planRoutes(v *network.View, x config.Route) ([]network.Route, error) {
	r := network.Route{To: x.To, Via: x.Via, Source: x.Source, Table: x.Table, Metric: x.Metric}
	if x.To.Addr().Is6() {
		r.Metric = max(r.Metric, 1) // 0 would mean 1024
	}
	if x.Inherited {
		return inheritRoutes(v, r)
	}
	// The kernel prefers a source in the gateway's subnet, but does not know the subnet of a virtual IP, which is a /32.
	if x.Via.Is4() && x.SubnetSource.IsValid() && len(v.Covering(x.Via)) == 0 {
		r.Source = x.SubnetSource
	}
	if x.Interface != "" {
		l := v.InterfaceByName(x.Interface)
		if l == nil {
			return nil, diag.New("interface " + x.Interface + " does not exist")
		}
		r.Index = l.Index
	}
	if x.To.Bits() == 0 && r.Metric == 0 && r.Table == 0 {
		return splitDefault(r, halves), nil
	}
	return []network.Route{r}, nil
}

// splitDefault splits a default route into routes to its parts. The route itself remains with
// fallbackMetric, for programs that look for a default route.
func splitDefault(r network.Route, parts []netip.Prefix) (all []network.Route) {
	for _, to := range parts {
		part := r
		part.To = to
		all = append(all, part)
	}
	r.Metric = fallbackMetric
	return append(all, r)
}

// inheritRoutes returns copies of the node's routes with r's source. It copies the route to r.To and, for a default
// route, also the route to the source's subnet.
func inheritRoutes(v *network.View, r network.Route) (all []network.Route, err error) {
	destination := r.To.Addr()
	var parts []netip.Prefix // only for a default route
	switch {
	case r.To.Bits() == 0 && destination.Is4():
		destination = reserved4
		parts = unicast4
	case r.To.Bits() == 0:
		destination = reserved6
		parts = unicast6
	case !r.To.IsSingleIP():
		destination = destination.Next()
	}

	if own := v.Covering(r.Source); len(own) > 0 && (parts != nil || own[0].Subnet() == r.To) {
		subnet := r
		subnet.To = own[0].Subnet()
		subnet.Index = own[0].Index
		all = append(all, subnet)
		if parts == nil {
			return all, nil
		}
	}

	own, found, err := v.RouteTo(network.Flow{To: destination})
	if err != nil {
		return nil, err
	}
	r.Via = own.Via
	r.Index = own.Index
	usable := found && own.Type == unix.RTN_UNICAST
	switch {
	case usable && parts == nil:
		return append(all, r), nil
	case parts == nil:
		return nil, diag.New("this node has no route to " + r.To.String())
	case usable && own.To.Bits() == 0 && own.Table == unix.RT_TABLE_MAIN:
		return append(all, splitDefault(r, parts)...), nil
	}
	return all, nil // a node need not have a default route
}
