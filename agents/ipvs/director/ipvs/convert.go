package ipvs

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"net"
	"net/netip"
	"slices"

	moby "github.com/moby/ipvs"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"haven/config"
)

// Flags of a service, from linux/ip_vs.h.
const (
	flagPersistent = 1 << iota
	flagHashed     // set by the kernel
	flagOnePacket
	flagScheduler1
	flagScheduler2
	flagScheduler3
)

var protocols = map[string]uint16{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP, "sctp": unix.IPPROTO_SCTP}

// forwards maps methods to the kernel's numbers.
var forwards = map[config.Forward]uint32{
	config.ForwardNAT:    moby.ConnFwdMasq,
	config.ForwardTunnel: moby.ConnFwdTunnel,
	config.ForwardRoute:  moby.ConnFwdDirectRoute,
}

// flagBits returns the scheduler's flags as the kernel's bit mask.
func flagBits(names []string) uint32 {
	var f uint32
	for _, name := range names {
		switch name {
		case "fallback", "flag-1":
			f |= flagScheduler1
		case "port", "flag-2":
			f |= flagScheduler2
		case "flag-3":
			f |= flagScheduler3
		}
	}
	return f
}

// flagNames is the inverse of flagBits.
func flagNames(scheduler string, f uint32) []string {
	one, two := "flag-1", "flag-2"
	if scheduler == "sh" || scheduler == "mh" {
		one, two = "fallback", "port"
	}
	var names []string
	for bit, name := range map[uint32]string{flagScheduler1: one, flagScheduler2: two, flagScheduler3: "flag-3"} {
		if f&bit != 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// toMoby converts a service in normal form to the type of moby/ipvs.
func toMoby(s Service) *moby.Service {
	m := identify(s.Virtual)
	m.SchedName = s.Scheduler
	m.Flags = flagBits(s.Flags)
	if s.Persistence > 0 {
		m.Flags |= flagPersistent
		m.Timeout = s.Persistence
	}
	if s.OnePacket {
		m.Flags |= flagOnePacket
	}
	m.Netmask = netmask(s.Is6(), s.Bits)
	return m
}

// identify returns the fields that identify a service in a request. It
// includes a netmask, which the kernel reads in some requests.
func identify(v config.Virtual) *moby.Service {
	v = identity(v)
	m := &moby.Service{AddressFamily: nl.FAMILY_V4, Netmask: netmask(v.Is6(), 0)}
	if v.Is6() {
		m.AddressFamily = nl.FAMILY_V6
	}
	if v.Mark != 0 {
		m.FWMark = v.Mark
		return m
	}
	m.Protocol = protocols[v.Protocol]
	m.Address = net.IP(v.Address.Addr().AsSlice())
	m.Port = v.Address.Port()
	return m
}

// netmask encodes a prefix for the kernel: a mask in network order in IPv4, the
// plain length in IPv6, where zero is refused. A length of 0 stands for the whole address.
func netmask(ipv6 bool, length int) uint32 {
	switch {
	case ipv6 && length <= 0:
		return 128
	case ipv6:
		return uint32(length)
	case length <= 0:
		length = 32
	}
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], ^uint32(0)<<(32-length))
	return binary.NativeEndian.Uint32(b[:])
}

// prefixLength is the inverse of netmask.
func prefixLength(ipv6 bool, mask uint32) int {
	if ipv6 {
		return int(mask)
	}
	var b [4]byte
	binary.NativeEndian.PutUint32(b[:], mask)
	return bits.OnesCount32(binary.BigEndian.Uint32(b[:]))
}

// fromMoby reads a service without its servers.
func fromMoby(m *moby.Service) (Service, error) {
	ipv6 := m.AddressFamily == nl.FAMILY_V6
	s := Service{Scheduler: m.SchedName, Flags: flagNames(m.SchedName, m.Flags), OnePacket: m.Flags&flagOnePacket != 0}
	if m.FWMark != 0 {
		s.Virtual = config.Virtual{Mark: m.FWMark, IPv6: ipv6}
	} else {
		a, ok := netip.AddrFromSlice(m.Address)
		if !ok {
			return Service{}, fmt.Errorf("the kernel listed a service whose address has %d bytes", len(m.Address))
		}
		s.Virtual = config.Virtual{Protocol: protocolName(m.Protocol), Address: netip.AddrPortFrom(a, m.Port)}
	}
	if m.Flags&flagPersistent != 0 {
		s.Persistence = m.Timeout
	}
	s.Bits = prefixLength(ipv6, m.Netmask)
	s.Stats = Stats{Connections: uint64(m.Stats.Connections), PacketsIn: uint64(m.Stats.PacketsIn),
		PacketsOut: uint64(m.Stats.PacketsOut),
		BytesIn:    m.Stats.BytesIn, BytesOut: m.Stats.BytesOut}
	return s, nil
}

func protocolName(number uint16) string {
	for name, n := range protocols {
		if n == number {
			return name
		}
	}
	return fmt.Sprintf("protocol-%d", number)
}

func toDestination(r Server) *moby.Destination {
	d := &moby.Destination{
		Address: net.IP(r.Address.Addr().AsSlice()), Port: r.Address.Port(), Weight: r.Weight,
		UpperThreshold: r.Upper, LowerThreshold: r.Lower,
	}
	d.ConnectionFlags = forwards[r.Forward]
	return d
}

func fromDestination(d *moby.Destination) (Server, error) {
	a, ok := netip.AddrFromSlice(d.Address)
	if !ok {
		return Server{}, fmt.Errorf("the kernel listed a server whose address has %d bytes", len(d.Address))
	}
	r := Server{
		Address: netip.AddrPortFrom(a, d.Port), Weight: d.Weight, Upper: d.UpperThreshold, Lower: d.LowerThreshold,
		Active: d.ActiveConnections, Inactive: d.InactiveConnections,
		Stats: Stats{Connections: uint64(d.Stats.Connections), PacketsIn: uint64(d.Stats.PacketsIn),
			PacketsOut: uint64(d.Stats.PacketsOut),
			BytesIn:    d.Stats.BytesIn, BytesOut: d.Stats.BytesOut},
	}
	// Other programs may use methods that Haven never writes. Such methods only get a name.
	switch f := d.ConnectionFlags & moby.ConnFwdMask; f {
	case moby.ConnFwdMasq:
		r.Forward = config.ForwardNAT
	case moby.ConnFwdTunnel:
		r.Forward = config.ForwardTunnel
	case moby.ConnFwdDirectRoute:
		r.Forward = config.ForwardRoute
	case moby.ConnFwdLocalNode:
		r.Forward = "local"
	default:
		r.Forward = config.Forward(fmt.Sprintf("forward-%d", f))
	}
	return r, nil
}
