package network

import (
	"cmp"
	"errors"
	"math"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Address is an IP address on an interface. Its lifetime is not kept.
type Address struct {
	IP        netip.Addr // without a zone
	Bits      int        // prefix length
	Index     int        // of the interface
	Peer      netip.Addr // the other end of a point-to-point link, if any
	Broadcast netip.Addr // IPv4 only; may be zero
	Label     string     // IPv4 only: the interface's name, or such as eth0:web; empty in a request: the name
	Flags     uint32     // IFA_F_NOPREFIXROUTE and the others of rtnetlink(7); a request uses only that one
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

// IsLocal reports whether the IP is this node's own. One that no interface has may still be, as 127.0.0.2 is.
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
// before the request is sent, maybe by another goroutine. If it fails, nothing is sent.
type Lifetime = func() (time.Duration, error)

// Forever is the lifetime of an address that never expires.
const Forever time.Duration = math.MaxInt64

// AddAddress adds an address, or sets its lifetime if it is there. The view shows it when the call returns.
// An IPv6 address works at once, without duplicate address detection. It is deprecated from the start, so
// the node prefers other source addresses.
func (v *View) AddAddress(a Address, lifetime Lifetime) error {
	v.expect(a, false)
	err := v.change(func(s *socket) error {
		life, err := lifetime()
		if err == nil {
			putAddress(s, &a, life)
		}
		return err
	})
	v.applyOwnChange(a, false, err == nil)
	return err
}

// RemoveAddress removes an address; a missing one is not an error. The view reflects the removal when the call returns.
func (v *View) RemoveAddress(a Address) error {
	v.expect(a, true)
	err := v.change(func(s *socket) error {
		s.put(unix.RTM_DELADDR, 0, a.appendIdentity)
		return nil
	})
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		err = nil
	}
	v.applyOwnChange(a, true, err == nil)
	return err
}

// Renew sets the lifetime of addresses as AddAddress does, a hundred with each system call. It allocates
// nothing and wakes no subscriber. It calls failed, which must not use the view, for each that it could not renew.
func (v *View) Renew(addresses []Address, lifetime Lifetime, failed func(i int, err error)) {
	s := v.changes
	s.mu.Lock()
	defer s.mu.Unlock()
	for first := 0; first < len(addresses); first += maxBatch {
		batch := addresses[first:min(first+maxBatch, len(addresses))]
		life, err := lifetime()
		if err == nil {
			for i := range batch {
				putAddress(s, &batch[i], life)
			}
			err = s.flush(len(batch), func(i int, m message) { failed(first+i, m.errno()) })
		}
		if err != nil {
			for i := range batch {
				failed(first+i, err)
			}
		}
	}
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
	_ = v.catchUp() // on error the view stays stale, and the next Sync reports it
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

// appendIdentity appends a struct ifaddrmsg and the attributes by which the kernel finds the address.
func (a *Address) appendIdentity(b []byte) []byte {
	b = append(b, family(a.IP), byte(a.Bits), 0, a.Scope)
	b = native.AppendUint32(b, uint32(a.Index))
	b = appendIP(b, unix.IFA_LOCAL, a.IP)
	return appendIP(b, unix.IFA_ADDRESS, cmp.Or(a.Peer, a.IP))
}

func putAddress(s *socket, a *Address, life time.Duration) {
	valid := uint32(min(life/time.Second, math.MaxUint32)) // the largest means for ever
	preferred := valid
	flags := a.Flags & unix.IFA_F_NOPREFIXROUTE
	if a.IP.Is6() {
		preferred = 0
		flags |= unix.IFA_F_NODAD
	}

	var times [unix.SizeofIfaCacheinfo]byte
	native.PutUint32(times[:], preferred)
	native.PutUint32(times[4:], valid)
	s.put(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, func(b []byte) []byte {
		b = a.appendIdentity(b)
		b = appendIP(b, unix.IFA_BROADCAST, a.Broadcast)
		b = appendUint32(b, unix.IFA_FLAGS, flags)
		b = appendUint32(b, unix.IFA_RT_PRIORITY, a.Metric)
		if a.Label != "" {
			var label [unix.IFNAMSIZ]byte
			n := copy(label[:len(label)-1], a.Label)
			b = appendAttribute(b, unix.IFA_LABEL, label[:n+1]) // with the terminating zero
		}
		return appendAttribute(b, unix.IFA_CACHEINFO, times[:])
	})
}

// parseAddress reads a struct ifaddrmsg. The IP is zero for families other than IPv4 and IPv6.
func parseAddress(b []byte) Address {
	if len(b) < unix.SizeofIfAddrmsg || b[0] != unix.AF_INET && b[0] != unix.AF_INET6 {
		return Address{}
	}
	a := Address{Bits: int(b[1]), Flags: uint32(b[2]), Scope: b[3], Index: int(parseUint32(b[4:]))}
	for kind, value := range attributes(b[unix.SizeofIfAddrmsg:]) {
		switch kind {
		case unix.IFA_LOCAL:
			a.IP = parseIP(value)
		case unix.IFA_ADDRESS:
			a.Peer = parseIP(value)
		case unix.IFA_BROADCAST:
			a.Broadcast = parseIP(value)
		case unix.IFA_LABEL:
			a.Label = unix.ByteSliceToString(value)
		case unix.IFA_FLAGS:
			a.Flags = parseUint32(value)
		case unix.IFA_RT_PRIORITY:
			a.Metric = parseUint32(value)
		}
	}
	if !a.IP.IsValid() || a.IP == a.Peer {
		a.IP = a.Peer
		a.Peer = netip.Addr{}
	}
	return a
}
