package network

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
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
	Protocol uint8 // who has added it; requests always use the constant Protocol
	Type     uint8 // RTN_UNICAST, RTN_LOCAL or another; requests always use RTN_UNICAST
	Dead     bool  // no next hop has a carrier
}

// Flow describes packets that this node sends.
type Flow struct {
	To    netip.Addr
	From  netip.Addr // one of the node's addresses; may be zero
	Index int        // the interface that they must leave by; 0: any. With From, IPv6 only prefers it.
}

// RouteTo asks the kernel which route it takes for a flow, as ip route get fibmatch does. Policy rules
// apply, and the size of the tables does not matter. found is false if there is none, or one that rejects.
func (v *View) RouteTo(f Flow) (r Route, found bool, err error) {
	s := v.queries
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put(unix.RTM_GETROUTE, 0, func(b []byte) []byte {
		b = append(b, family(f.To), byte(f.To.BitLen()), byte(f.From.BitLen()), 0, 0, 0, 0, 0)
		b = native.AppendUint32(b, unix.RTM_F_FIB_MATCH|unix.RTM_F_LOOKUP_TABLE)
		b = appendIP(b, unix.RTA_DST, f.To)
		b = appendIP(b, unix.RTA_SRC, f.From)
		return appendUint32(b, unix.RTA_OIF, uint32(f.Index))
	})
	replyErr := errNoReply
	err = s.flush(1, func(_ int, m message) {
		if m.kind == unix.NLMSG_ERROR {
			replyErr = m.errno()
		} else {
			r = parseRoute(m.body)
			replyErr = nil
		}
	})
	switch errno, _ := errors.AsType[unix.Errno](replyErr); errno {
	case unix.ENETUNREACH, unix.EHOSTUNREACH, unix.ENODEV,
		unix.EACCES, unix.EINVAL, unix.EAGAIN: // routes of type prohibit, blackhole and throw
		return Route{}, false, nil
	}
	if err := errors.Join(err, replyErr); err != nil {
		return Route{}, false, fmt.Errorf("ask for the route to %s: %w", f.To, err)
	}
	return r, true, nil
}

// AddRoute adds a route behind any others with its destination and metric, so it never replaces one.
// added is false if it is there already.
func (v *View) AddRoute(r Route) (added bool, err error) {
	return v.createRoute(unix.NLM_F_APPEND, r, nil)
}

func (v *View) createRoute(flags uint16, r Route, lifetime Lifetime) (added bool, err error) {
	err = v.changeRoute(unix.RTM_NEWROUTE, unix.NLM_F_CREATE|flags, r, lifetime)
	if errors.Is(err, unix.EEXIST) {
		return false, nil
	}
	return err == nil, err
}

// maxRouteLifetime stands for Forever: a route that is permanent cannot be given a lifetime later.
const maxRouteLifetime = 200 * 24 * time.Hour

// PreferRoute is like AddRoute, but puts an IPv4 route before the others with its destination and metric. An IPv6
// route gets the lifetime, also if it is there already. IPv4 routes have none.
func (v *View) PreferRoute(r Route, lifetime Lifetime) (added bool, err error) {
	if r.To.Addr().Is4() {
		lifetime = nil
	}
	return v.createRoute(0, r, lifetime)
}

// HasRoute reports whether exactly that IPv4 route of Haven's is there and could be added now. It asks to add the
// route without permission to create it, so the size of the table does not matter. IPv6 would create it all the same.
func (v *View) HasRoute(r Route) bool {
	return r.To.Addr().Is4() && errors.Is(v.changeRoute(unix.RTM_NEWROUTE, 0, r, nil), unix.EEXIST)
}

// RemoveRoute removes a route that Haven has added, and never another. One that is not there is no error.
func (v *View) RemoveRoute(r Route) error {
	err := v.changeRoute(unix.RTM_DELROUTE, 0, r, nil)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

func (v *View) changeRoute(kind, flags uint16, r Route, lifetime Lifetime) error {
	scope := byte(unix.RT_SCOPE_UNIVERSE)
	if r.To.Addr().Is4() && !r.Via.IsValid() {
		scope = unix.RT_SCOPE_LINK
	}
	return v.change(func(s *socket) error {
		var expires uint32
		if lifetime != nil {
			life, err := lifetime()
			if err != nil {
				return err
			}
			expires = uint32(min(life, maxRouteLifetime) / time.Second)
		}
		s.put(kind, flags, func(b []byte) []byte {
			b = append(b, family(r.To.Addr()), byte(r.To.Bits()), 0, 0, unix.RT_TABLE_MAIN, Protocol, scope,
				unix.RTN_UNICAST, 0, 0, 0, 0)
			b = appendIP(b, unix.RTA_DST, r.To.Masked().Addr())
			b = appendIP(b, unix.RTA_PREFSRC, r.Source)
			b = appendUint32(b, unix.RTA_EXPIRES, expires)
			if r.To.Addr().Is4() && r.Via.Is6() {
				b = appendAttribute(b, unix.RTA_VIA, append(native.AppendUint16(nil, unix.AF_INET6), r.Via.AsSlice()...))
			} else {
				b = appendIP(b, unix.RTA_GATEWAY, r.Via)
			}
			b = appendUint32(b, unix.RTA_OIF, uint32(r.Index))
			b = appendUint32(b, unix.RTA_TABLE, r.Table)
			return appendUint32(b, unix.RTA_PRIORITY, r.Metric)
		})
		return nil
	})
}

const deadHop = unix.RTNH_F_DEAD | unix.RTNH_F_LINKDOWN

// parseRoute reads a struct rtmsg. To is zero for families other than IPv4 and IPv6.
func parseRoute(b []byte) Route {
	if len(b) < unix.SizeofRtMsg || b[0] != unix.AF_INET && b[0] != unix.AF_INET6 {
		return Route{}
	}
	r := Route{
		To:       netip.PrefixFrom(netip.IPv6Unspecified(), 0),
		Table:    uint32(b[4]),
		Protocol: b[5],
		Type:     b[7],
		Dead:     parseUint32(b[8:])&deadHop != 0,
	}
	if b[0] == unix.AF_INET {
		r.To = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	}
	r.parseAttributes(b[unix.SizeofRtMsg:], int(b[1]))
	return r
}

func (r *Route) parseAttributes(b []byte, bits int) {
	for kind, value := range attributes(b) {
		switch kind {
		case unix.RTA_DST:
			r.To = netip.PrefixFrom(parseIP(value), bits)
		case unix.RTA_GATEWAY:
			r.Via = parseIP(value)
		case unix.RTA_VIA:
			r.Via = parseIP(value[min(2, len(value)):])
		case unix.RTA_PREFSRC:
			r.Source = parseIP(value)
		case unix.RTA_OIF:
			r.Index = int(parseUint32(value))
		case unix.RTA_TABLE:
			r.Table = parseUint32(value)
		case unix.RTA_PRIORITY:
			r.Metric = parseUint32(value)
		case unix.RTA_MULTIPATH:
			r.parseHops(value)
		}
	}
}

// parseHops reads a list of struct rtnexthop, up to the first that is alive.
func (r *Route) parseHops(b []byte) {
	r.Dead = true
	for r.Dead && len(b) >= unix.SizeofRtNexthop {
		n := min(max(int(native.Uint16(b)), unix.SizeofRtNexthop), len(b))
		r.Dead = b[2]&deadHop != 0
		r.Index = int(parseUint32(b[4:]))
		r.Via = netip.Addr{}
		r.parseAttributes(b[unix.SizeofRtNexthop:n], 0)
		b = b[min(align(n), len(b)):]
	}
}
