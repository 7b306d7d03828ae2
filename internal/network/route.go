package network

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/internal/rawnetlink"
)

// Protocol marks Haven's routes: ip route shows "proto 94".
const Protocol = 94

// rtaNexthopID is RTA_NH_ID, by which a route refers to a nexthop object.
const rtaNexthopID = 30

// Route is an entry of a routing table. Of several next hops it has the first that is alive.
type Route struct {
	To       netip.Prefix
	Via      netip.Addr // the gateway; zero for a connected route
	Source   netip.Addr // the preferred source address; may be zero
	Index    int        // of the interface; 0 in a request: the kernel chooses
	Table    uint32     // 0 in a request: the main table
	Metric   uint32
	Protocol uint8 // who has added the route; requests always use the constant Protocol
	Type     uint8 // RTN_UNICAST, RTN_LOCAL or another; requests always use RTN_UNICAST
	Dead     bool  // no next hop has a carrier
}

// Flow describes packets that this node sends.
type Flow struct {
	To    netip.Addr
	From  netip.Addr // one of the node's addresses; may be zero
	Index int        // the outgoing interface; 0: any. With From, IPv6 treats Index only as a preference.
}

// RouteTo asks the kernel which route it takes for a flow, as ip route get fibmatch does. Policy rules
// apply, and the size of the tables does not matter. found is false if there is none, or one that rejects.
//
// The message is built by hand, because a failover asks several times for each address. With
// netlink.RouteGetWithOptions, 1,000 addresses take nearly twice as long to start (BenchmarkManyAddresses in
// agents/address).
func (v *View) RouteTo(f Flow) (r Route, found bool, err error) {
	header := &nl.RtMsg{
		Family: family(f.To), Dst_len: uint8(f.To.BitLen()), Src_len: uint8(f.From.BitLen()),
		Flags: unix.RTM_F_FIB_MATCH | unix.RTM_F_LOOKUP_TABLE}
	b := appendIP(nil, unix.RTA_DST, f.To)
	b = appendIP(b, unix.RTA_SRC, f.From)
	b = appendUint32(b, unix.RTA_OIF, uint32(f.Index))
	query := nl.NewNetlinkRequest(unix.RTM_GETROUTE, 0)
	query.AddData(header)
	query.AddRawData(b)

	err = v.queries.Execute(query, func(body []byte) bool {
		r = parseRoute(body)
		return false
	})
	switch errno, _ := errors.AsType[unix.Errno](err); errno {
	case unix.ENETUNREACH, unix.EHOSTUNREACH, unix.ENODEV,
		unix.EACCES, unix.EINVAL, unix.EAGAIN: // routes of type prohibit, blackhole and throw
		return Route{}, false, nil
	}
	if err != nil {
		return Route{}, false, fmt.Errorf("look up the route to %s: %w", f.To, err)
	}
	return r, r.To.IsValid(), nil
}

// InterfaceTo returns the name of the interface by which packets to an address leave, or "" if there is none. Unlike
// RouteTo, it has the kernel choose among several next hops.
func (v *View) InterfaceTo(to netip.Addr) string {
	var routes []netlink.Route
	err := v.library.do(func(h *netlink.Handle) (err error) {
		routes, err = h.RouteGet(to.AsSlice())
		return err
	})
	if err != nil || len(routes) == 0 {
		return ""
	}
	for _, i := range v.Interfaces() {
		if i.Index == routes[0].LinkIndex {
			return i.Name
		}
	}
	return ""
}

// MainRoutesFrom returns the IPv4 routes of the main table that have a protocol, such as RTPROT_STATIC, and one of the
// source addresses.
//
// The message is built by hand, because package netlink filters in the process, and a router may have a million other
// routes.
func MainRoutesFrom(protocol uint8, sources []netip.Addr) (routes []Route, err error) {
	socket, err := rawnetlink.Open(unix.NETLINK_ROUTE, netns.None())
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	socket.FilterDumps()

	request := nl.NewNetlinkRequest(unix.RTM_GETROUTE, unix.NLM_F_DUMP)
	request.AddData(&nl.RtMsg{Family: unix.AF_INET, Table: unix.RT_TABLE_MAIN, Protocol: protocol})
	err = socket.Execute(request, func(body []byte) bool {
		r := parseRoute(body)
		if r.Protocol == protocol && r.Table == unix.RT_TABLE_MAIN && slices.Contains(sources, r.Source) {
			routes = append(routes, r)
		}
		return true
	})
	if err != nil && !errors.Is(err, unix.ENOENT) { // the table does not exist before its first route
		return nil, fmt.Errorf("list the routes: %w", err)
	}
	return routes, nil
}

// AddRoute adds a route behind any others with its destination and metric, so it never replaces one. added is false if
// the route exists already.
func (v *View) AddRoute(r Route) (added bool, err error) {
	return v.createRoute(unix.NLM_F_APPEND, r, nil)
}

func (v *View) createRoute(flags int, r Route, lifetime Lifetime) (added bool, err error) {
	err = v.changeRoute(unix.RTM_NEWROUTE, unix.NLM_F_CREATE|flags, r, lifetime)
	if errors.Is(err, unix.EEXIST) {
		return false, nil
	}
	return err == nil, err
}

// maxRouteLifetime stands for Forever: a route that is permanent cannot be given a lifetime later.
const maxRouteLifetime = 200 * 24 * time.Hour

// PreferRoute is like AddRoute, but puts an IPv4 route before the others with its destination and metric. An IPv6 route
// gets the lifetime, even if the route exists already. IPv4 routes have no lifetime.
func (v *View) PreferRoute(r Route, lifetime Lifetime) (added bool, err error) {
	if r.To.Addr().Is4() {
		lifetime = nil
	}
	return v.createRoute(0, r, lifetime)
}

// HasRoute reports whether exactly that IPv4 route of Haven's exists and could be added now. It asks to add the route
// without permission to create it, so the size of the table does not matter. For IPv6 the kernel would create the route
// anyway.
func (v *View) HasRoute(r Route) bool {
	return r.To.Addr().Is4() && errors.Is(v.changeRoute(unix.RTM_NEWROUTE, 0, r, nil), unix.EEXIST)
}

// RemoveRoute removes a route that Haven has added, and never another. A missing route is not an error.
func (v *View) RemoveRoute(r Route) error {
	err := v.changeRoute(unix.RTM_DELROUTE, 0, r, nil)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

// RemoveLocalRoute removes the route by which the node receives the packets for one of its addresses. The kernel
// creates the route again only when the address is added.
func (v *View) RemoveLocalRoute(ip netip.Addr, index int) error {
	local := &netlink.Route{
		Dst: ipNet(ip, ip.BitLen()), LinkIndex: index,
		Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_NOWHERE,
	}
	return v.library.do(func(h *netlink.Handle) error { return h.RouteDel(local) })
}

// changeRoute adds or removes one of Haven's routes.
//
// The message is built by hand, because package netlink can neither give a route a lifetime nor send the request of
// HasRoute. That package also hides the port of its socket, by which eventFilter drops the events of these changes.
func (v *View) changeRoute(kind, flags int, r Route, lifetime Lifetime) error {
	header := nl.NewRtMsg()
	header.Family = family(r.To.Addr())
	header.Dst_len = uint8(r.To.Bits())
	header.Protocol = Protocol
	if r.To.Addr().Is4() && !r.Via.IsValid() {
		header.Scope = unix.RT_SCOPE_LINK
	}

	b := appendIP(nil, unix.RTA_DST, r.To.Masked().Addr())
	b = appendIP(b, unix.RTA_PREFSRC, r.Source)
	b = appendUint32(b, unix.RTA_OIF, uint32(r.Index))
	b = appendUint32(b, unix.RTA_TABLE, r.Table)
	b = appendUint32(b, unix.RTA_PRIORITY, r.Metric)
	if r.To.Addr().Is4() && r.Via.Is6() {
		b = appendAttribute(b, unix.RTA_VIA, append(nl.Uint16Attr(unix.AF_INET6), r.Via.AsSlice()...))
	} else {
		b = appendIP(b, unix.RTA_GATEWAY, r.Via)
	}

	v.changing.Lock()
	defer v.changing.Unlock()
	if lifetime != nil {
		life, err := lifetime()
		if err != nil {
			return err
		}
		b = appendUint32(b, unix.RTA_EXPIRES, uint32(min(life, maxRouteLifetime)/time.Second))
	}
	request := nl.NewNetlinkRequest(kind, flags|unix.NLM_F_ACK)
	request.AddData(header)
	request.AddRawData(b)
	return v.changes.Execute(request, nil)
}

const deadHop = unix.RTNH_F_DEAD | unix.RTNH_F_LINKDOWN

// parseRoute reads a struct rtmsg. To is zero for families other than IPv4 and IPv6.
//
// The message is parsed by hand, because the parser of package netlink is not exported.
func parseRoute(b []byte) Route {
	if len(b) < unix.SizeofRtMsg || b[0] != unix.AF_INET && b[0] != unix.AF_INET6 {
		return Route{}
	}
	header := nl.DeserializeRtMsg(b)
	attributes, err := rawnetlink.Attributes(b[unix.SizeofRtMsg:])
	if err != nil {
		return Route{}
	}
	everywhere := netip.IPv6Unspecified()
	if header.Family == unix.AF_INET {
		everywhere = netip.IPv4Unspecified()
	}

	r := Route{
		To:       netip.PrefixFrom(cmp.Or(parseIP(attributes[unix.RTA_DST]), everywhere), int(header.Dst_len)),
		Via:      parseGateway(attributes),
		Source:   parseIP(attributes[unix.RTA_PREFSRC]),
		Index:    int(rawnetlink.Uint32(attributes[unix.RTA_OIF])),
		Table:    cmp.Or(rawnetlink.Uint32(attributes[unix.RTA_TABLE]), uint32(header.Table)),
		Metric:   rawnetlink.Uint32(attributes[unix.RTA_PRIORITY]),
		Protocol: header.Protocol,
		Type:     header.Type,
		Dead:     header.Flags&deadHop != 0,
	}
	if hops, ok := attributes[unix.RTA_MULTIPATH]; ok {
		r.parseHops(hops)
	}
	return r
}

func parseGateway(attributes map[uint16][]byte) netip.Addr {
	if via := attributes[unix.RTA_VIA]; len(via) > 2 {
		return parseIP(via[2:]) // after its family
	}
	return parseIP(attributes[unix.RTA_GATEWAY])
}

// parseHops reads a list of struct rtnexthop, up to the first that is alive.
func (r *Route) parseHops(b []byte) {
	r.Dead = true
	for r.Dead && len(b) >= unix.SizeofRtNexthop {
		hop := nl.DeserializeRtNexthop(b).RtNexthop
		n := min(max(int(hop.Len), unix.SizeofRtNexthop), len(b))
		attributes, _ := rawnetlink.Attributes(b[unix.SizeofRtNexthop:n]) // after an error there is no gateway
		r.Dead = hop.Flags&deadHop != 0
		r.Index = int(hop.Ifindex)
		r.Via = parseGateway(attributes)
		b = b[n:]
	}
}
