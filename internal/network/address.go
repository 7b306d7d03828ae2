package network

import (
	"cmp"
	"errors"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"haven/internal/rawnetlink"
)

// Address is an IP address on an interface. Its lifetime is not kept.
type Address struct {
	IP        netip.Addr // without a zone
	Bits      int        // prefix length
	Index     int        // of the interface
	Peer      netip.Addr // the other end of a point-to-point link, if any
	Broadcast netip.Addr // IPv4 only; may be zero
	Label     string     // IPv4 only: the interface's name, or such as eth0:web; empty in a request: the name
	Flags     uint32     // IFA_F_NOPREFIXROUTE and the others of rtnetlink(7); a request uses only IFA_F_NOPREFIXROUTE
	Metric    uint32     // of its prefix route
	Scope     uint8      // RT_SCOPE_UNIVERSE (0) or another
}

// Subnet returns the network that the address connects its interface to.
func (a Address) Subnet() netip.Prefix {
	return netip.PrefixFrom(cmp.Or(a.Peer, a.IP), a.Bits).Masked()
}

// same reports whether the kernel treats both as one address. IPv4 allows an IP once in each subnet.
func (a Address) same(o Address) bool {
	if a.IP != o.IP || a.Index != o.Index {
		return false
	}
	return a.IP.Is6() || a.Subnet() == o.Subnet()
}

func (a Address) change(removed bool) Change {
	return Change{Kind: AddressChanged, Index: a.Index, Prefix: netip.PrefixFrom(a.IP, a.Bits), Removed: removed}
}

// Find returns the addresses with that IP, on any interface. The result must not be modified.
func (v *View) Find(ip netip.Addr) []Address {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.addresses[ip]
}

// Covering returns the addresses whose subnet contains the IP, the most specific first. It leaves out
// host addresses (/32 and /128).
func (v *View) Covering(ip netip.Addr) (found []Address) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for bits := ip.BitLen() - 1; bits > 0; bits-- {
		if v.lengths[bits] {
			found = append(found, v.subnets[netip.PrefixFrom(ip, bits).Masked()]...)
		}
	}
	return found
}

// Addresses returns all addresses, ordered by interface and IP.
func (v *View) Addresses() []Address { return v.Select(func(Address) bool { return true }) }

// Select returns the addresses that pass the test, ordered by interface and IP. The test must not use the view.
func (v *View) Select(test func(Address) bool) (found []Address) {
	v.HasAddress(func(a Address) bool {
		if test(a) {
			found = append(found, a)
		}
		return false
	})
	slices.SortFunc(found, func(a, b Address) int { return cmp.Or(a.Index-b.Index, a.IP.Compare(b.IP), a.Bits-b.Bits) })
	return found
}

// IsLocal reports whether the IP is this node's own. An IP that no interface has may still be local, as 127.0.0.2 is.
// An IPv6 address counts only after its duplicate address detection.
func IsLocal(ip netip.Addr) (bool, error) {
	v, err := Shared()
	if err != nil {
		return false, err
	}
	ip = ip.Unmap().WithZone("")
	if slices.ContainsFunc(v.Find(ip), func(a Address) bool { return a.Flags&unix.IFA_F_TENTATIVE == 0 }) {
		return true, nil
	}
	r, _, err := v.RouteTo(Flow{To: ip})
	return r.Type == unix.RTN_LOCAL, err
}

// HasAddress reports whether any address passes the test, which must not use the view.
func (v *View) HasAddress(test func(Address) bool) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, list := range v.addresses {
		if slices.ContainsFunc(list, test) {
			return true
		}
	}
	return false
}

// Lifetime returns how long the kernel may keep an address: whole seconds, or Forever. It is called just
// before the request is sent. If it fails, nothing is sent.
type Lifetime = func() (time.Duration, error)

// Forever is the lifetime of an address that never expires.
const Forever time.Duration = math.MaxInt64

// AddAddress adds an address, or sets its lifetime if the address exists. The view shows the address when the call
// returns. An IPv6 address works at once, without duplicate address detection. An IPv6 address is also deprecated from
// the start, so the node prefers other source addresses.
//
// The request is the same as a renewal, so this package builds the netlink message itself: see Renew.
func (v *View) AddAddress(a Address, lifetime Lifetime) (err error) {
	v.expect(a, false)
	v.Renew([]Address{a}, lifetime, func(_ int, refusal error) { err = refusal })
	v.applyOwnChange(a, false, err == nil)
	return err
}

// RemoveAddress removes an address; a missing one is not an error. The view reflects the removal when the call returns.
func (v *View) RemoveAddress(a Address) error {
	v.expect(a, true)
	request := &netlink.Addr{IPNet: ipNet(a.IP, a.Bits), LinkIndex: a.Index}
	if a.Peer.IsValid() {
		request.Peer = ipNet(a.Peer, a.Bits)
	}
	err := v.library.do(func(h *netlink.Handle) error {
		v.changing.Lock()
		defer v.changing.Unlock()
		return h.AddrDel(nil, request)
	})
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		err = nil
	}
	v.applyOwnChange(a, true, err == nil)
	return err
}

// expect records a change that the view is about to make, so that its event is marked as Own.
func (v *View) expect(a Address, removal bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.expected[addressKey{a.IP, a.Index}] = removal
}

// applyOwnChange applies one of the view's own changes to its tables, unless the event has done so. The event for a
// new IPv6 address arrives late, from a kernel worker.
func (v *View) applyOwnChange(a Address, removal, succeeded bool) {
	v.reading.Lock()
	defer v.reading.Unlock()
	_ = v.catchUp() // on error the view stays stale, and the next Sync reports the error
	at := addressKey{a.IP, a.Index}
	v.mu.Lock()
	_, eventPending := v.expected[at]
	if a.IP.Is6() {
		a.Flags = a.Flags&unix.IFA_F_NOPREFIXROUTE | unix.IFA_F_NODAD | unix.IFA_F_DEPRECATED
	}

	changed := false
	if eventPending && succeeded {
		changed = v.setAddress(a, removal)
	}
	if !changed || removal {
		delete(v.expected, at)
	}
	v.mu.Unlock()
	if changed {
		c := a.change(removal)
		c.Own = true
		v.publish(c)
	}
}

// parseAddress reads a struct ifaddrmsg. The IP is zero for families other than IPv4 and IPv6.
//
// The message is parsed by hand, because the parser of package netlink is not exported, and omits the metric.
func parseAddress(b []byte) Address {
	if len(b) < unix.SizeofIfAddrmsg || b[0] != unix.AF_INET && b[0] != unix.AF_INET6 {
		return Address{}
	}
	header := nl.DeserializeIfAddrmsg(b)
	attributes, _ := rawnetlink.Attributes(b[unix.SizeofIfAddrmsg:]) // after an error there is no IP
	a := Address{
		IP:        parseIP(attributes[unix.IFA_LOCAL]),
		Bits:      int(header.Prefixlen),
		Index:     int(header.Index),
		Peer:      parseIP(attributes[unix.IFA_ADDRESS]),
		Broadcast: parseIP(attributes[unix.IFA_BROADCAST]),
		Label:     unix.ByteSliceToString(attributes[unix.IFA_LABEL]),
		Flags:     uint32(header.Flags) | rawnetlink.Uint32(attributes[unix.IFA_FLAGS]),
		Metric:    rawnetlink.Uint32(attributes[unix.IFA_RT_PRIORITY]),
		Scope:     header.Scope,
	}
	if !a.IP.IsValid() || a.IP == a.Peer {
		a.IP = a.Peer
		a.Peer = netip.Addr{}
	}
	return a
}
