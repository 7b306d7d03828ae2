package config

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// mainTable is the number of the main routing table (rtnetlink(7)).
const mainTable = 254

// Route is the definition of a route resource.
type Route struct {
	To        netip.Prefix
	Via       netip.Addr // the gateway; zero: none
	Interface string     // empty: the one that leads to Via
	Source    netip.Addr // zero: none
	Table     uint32     // 0: the main table
	Metric    uint32     // 0: better than the node's own routes
	// SubnetSource is the virtual IP in the gateway's subnet, for a route that leaves its source to the kernel.
	SubnetSource netip.Addr
	// Inherited is true for SourceAgent: gateway and interface are those of the node's own route to To.
	Inherited bool
}

// routeOption finds the key=value arguments of a route. Any other "::" may be part of an IPv6 address.
var routeOption = regexp.MustCompile(`::[a-z_]+=`)

// splitRoute splits TO::VIA::key=value… into arguments, and keeps IPv6 addresses whole.
func splitRoute(text string) (args []string) {
	text = "::" + text
	for _, at := range slices.Backward(routeOption.FindAllStringIndex(text, -1)) {
		args = slices.Insert(args, 0, text[at[0]+len("::"):])
		text = text[:at[0]]
	}
	text = strings.TrimPrefix(text, "::")
	bits := max(strings.IndexByte(text, '/'), 0)
	to, via, _ := strings.Cut(text[bits:], "::")
	args = slices.Insert(args, 0, text[:bits]+to, via)
	return slices.DeleteFunc(args, func(arg string) bool { return arg == "" })
}

// splitSource is splitRoute for SourceAgent, whose only argument may be an IPv6 address.
func splitSource(text string) []string {
	if _, ok := parseSource(text); ok {
		return []string{text}
	}
	return splitRoute(text)
}

// parseSource parses an address that may be followed by its prefix length and interface.
func parseSource(text string) (netip.Addr, bool) {
	text, _, _ = strings.Cut(text, "/")
	a, err := netip.ParseAddr(text)
	return a, err == nil && a.Zone() == ""
}

// IsRoute reports whether the resource's agent adds routes.
func (r *Resource) IsRoute() bool {
	return r.Agent == RouteAgent || r.Agent == SourceAgent || r.Agent == OCFSourceAgent
}

// routeRelation ties the i-th resource, which is a route, to the addresses before it.
func (g *Group) routeRelation(i int) relation {
	route, err := ParseRoute(g.Resources[i], g.Resources[:i])
	if err != nil {
		return relation{}
	}
	tie := relation{withAddress: route.expiresWith(g.Addresses())}
	if route.Source.IsValid() {
		tie.implied = route.Source.String()
	}
	return tie
}

// ParseRoute returns the definition of a resource for which IsRoute is true. earlier are the resources that come
// before r in the group, and give the route a default source.
func ParseRoute(r Resource, earlier []Resource) (Route, error) {
	if r.Agent != RouteAgent {
		return sourceRoute(r)
	}
	p, err := namedArgs(r, []string{"to", "via"}, "dev", "src", "table", "metric")
	if err != nil {
		return Route{}, err
	}
	route := Route{Interface: p["dev"]}
	pathErr := route.readPath(p["to"], p["via"])
	tableErr := readNumber(p, "table", &route.Table)
	metricErr := readNumber(p, "metric", &route.Metric)
	if err := errors.Join(pathErr, tableErr, metricErr); err != nil {
		return Route{}, err
	}
	if route.Table == mainTable {
		route.Table = 0
	}
	switch src := p["src"]; src {
	case "":
		route.Source = route.defaultSource(earlier)
	case "none":
		route.SubnetSource = (&Route{To: route.To, Via: route.Via}).defaultSource(earlier)
	default:
		route.Source, err = netip.ParseAddr(src)
		if err != nil || route.Source.Is4() != route.To.Addr().Is4() {
			return Route{}, fmt.Errorf("route: src %q: expected an address of the same IP version as %s, or none", src, route.To)
		}
	}
	return route, nil
}

func (route *Route) readPath(to, via string) (err error) {
	route.Via, err = netip.ParseAddr(via)
	validGateway := err == nil && route.Via.Zone() == "" && !route.Via.IsUnspecified()
	looksLikeInterface := strings.Trim(via, "0123456789.") != "" && !strings.Contains(via, ":")
	if err != nil && route.Interface == "" && looksLikeInterface {
		route.Interface = via
		via = ""
	}
	switch {
	case to == "" || via == "" && route.Interface == "":
		return errors.New("route takes a destination, and a gateway or an interface: route::10.9.0.0/16::10.0.0.1")
	case via != "" && !validGateway:
		return fmt.Errorf("route: %q is not the address of a gateway", via)
	case route.Interface != "" && !IsInterfaceName(route.Interface):
		return fmt.Errorf("route: %q is not a valid interface name", route.Interface)
	case IsIPv6LinkLocal(route.Via) && route.Interface == "":
		return fmt.Errorf("route: the link-local gateway %s needs its interface: add ::dev=eth0", via)
	}
	route.To, err = parseDestination(to, route.Via.Is6())
	if err == nil && route.To.Addr().Is6() && route.Via.Is4() {
		err = fmt.Errorf("route: the IPv6 network %s cannot have the IPv4 gateway %s", to, via)
	}
	return err
}

// parseDestination reads a network, an address, or "default".
func parseDestination(text string, ipv6 bool) (netip.Prefix, error) {
	if text == "default" {
		text = "0.0.0.0/0"
		if ipv6 {
			text = "::/0"
		}
	}
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	p, err := netip.ParsePrefix(text)
	if err != nil || p != p.Masked() {
		return p,
			fmt.Errorf("the destination %q is not a network: expected default, 10.9.0.0/16 or 2001:db8:9::/48, without host bits",
				text)
	}
	return p, nil
}

func readNumber(p map[string]string, key string, to *uint32) error {
	n, err := strconv.ParseUint(p[key], 10, 32)
	if p[key] != "" && (err != nil || n == 0) {
		return fmt.Errorf("route: %s %q: expected a number from 1 to 4294967295", key, p[key])
	}
	*to = uint32(n)
	return nil
}

// defaultSource returns the earlier address that is in the gateway's subnet or on the route's interface. The
// kernel removes a route together with its source, but only in IPv4 and in the main table.
func (route *Route) defaultSource(earlier []Resource) netip.Addr {
	for i := range earlier {
		a, ok := earlier[i].ServiceAddress()
		if !ok || !a.Is4() || !route.To.Addr().Is4() || route.Table != 0 {
			continue
		}
		subnet, nic := earlier[i].SubnetAndInterface()
		onRouteInterface := !route.Via.Is4() && nic == route.Interface
		if subnet.Contains(route.Via) || onRouteInterface {
			return a
		}
	}
	return netip.Addr{}
}

// sourceRoute reads a definition of SourceAgent. cidr_netmask, proto and metric tell the OCF agent which of the node's
// routes to change, and have no effect in Haven.
func sourceRoute(r Resource) (route Route, err error) {
	p, err := namedArgs(r, []string{"ipaddress"}, "destination", "cidr_netmask", "proto", "metric", "table")
	if err != nil {
		return route, err
	}
	source, ok := parseSource(p["ipaddress"])
	route.Source = source
	if !ok {
		return route, fmt.Errorf("%s takes an address: %s::10.0.0.100", r.Agent, SourceAgent)
	}
	if t := p["table"]; t != "" && t != "main" {
		return route,
			fmt.Errorf("%s works only on the main table; write route::TO::VIA::table=NUMBER::src=%s", r.Agent, route.Source)
	}
	if p["destination"] == "" {
		p["destination"] = "default"
	}
	route.To, err = parseDestination(p["destination"], route.Source.Is6())
	if err == nil && route.To.Addr().Is4() != route.Source.Is4() {
		err = fmt.Errorf("%s: %s cannot be the source of packets to %s", r.Agent, route.Source, route.To)
	}
	route.Inherited = true
	return route, err
}

// namedArgs merges parameters and arguments. An argument is key=value, or else the next of positional.
func namedArgs(r Resource, positional []string, others ...string) (map[string]string, error) {
	known := slices.Concat(positional, others)
	p := map[string]string{}
	maps.Copy(p, r.Params)
	for _, arg := range r.Args {
		key, value, named := strings.Cut(arg, "=")
		if !named && len(positional) > 0 {
			key = positional[0]
			value = arg
			positional = positional[1:]
		}
		if _, twice := p[key]; twice {
			return nil, fmt.Errorf("%s: %s is specified twice", r.Agent, key)
		}
		p[key] = value
	}
	for _, key := range slices.Sorted(maps.Keys(p)) {
		if !slices.Contains(known, key) {
			return nil, fmt.Errorf("%s has no parameter %q; its parameters are %s", r.Agent, key, strings.Join(known, ", "))
		}
	}
	return p, nil
}

// expiresWith reports whether the kernel removes the route together with these addresses if the daemon dies.
// An IPv6 route has their lifetime.
func (route Route) expiresWith(addresses []netip.Addr) bool {
	if route.To.Addr().Is6() {
		return len(addresses) > 0
	}
	return route.Table == 0 && slices.Contains(addresses, route.Source)
}
