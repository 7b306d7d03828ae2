package ipvs

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"haven/config"
)

// Normalize returns the canonical form for comparing services: defaults are
// filled in, synonyms unified and counters cleared.
//
//   - fallback and port are the flags 1 and 2 of sh and mh, and the flags 1
//     and 2 of any other scheduler;
//   - a server without a port has the service's, and so has each one behind
//     direct routing or a tunnel, which carry packets as they came;
//   - without persistence Bits is the full address length.
func (s Service) Normalize() Service {
	s = s.normalizeListed()
	for i := range s.Servers {
		r := &s.Servers[i]
		if s.Mark == 0 && (r.Address.Port() == 0 || r.Forward != config.ForwardNAT) {
			r.Address = netip.AddrPortFrom(r.Address.Addr(), s.Address.Port())
		}
	}
	slices.SortFunc(s.Servers, func(a, b Server) int { return a.Address.Compare(b.Address) })
	return s
}

// normalizeListed normalises a service listed by the kernel. Server ports stay
// unchanged, because the kernel finds a server by its port.
func (s Service) normalizeListed() Service {
	s.Virtual = identity(s.Virtual)
	s.Flags = flagNames(s.Scheduler, flagBits(s.Flags))
	full := 32
	if s.Is6() {
		full = 128
	}
	if s.Persistence == 0 || s.Bits == 0 {
		s.Bits = full
	}
	s.Stats = Stats{}
	s.Servers = slices.Clone(s.Servers)
	for i := range s.Servers {
		r := &s.Servers[i]
		r.Address = netip.AddrPortFrom(r.Address.Addr().Unmap().WithZone(""), r.Address.Port())
		r.Active = 0
		r.Inactive = 0
		r.Stats = Stats{}
	}
	slices.SortFunc(s.Servers, func(a, b Server) int { return a.Address.Compare(b.Address) })
	return s
}

// identity keeps only the fields by which the kernel identifies a service.
func identity(v config.Virtual) config.Virtual {
	if v.Mark != 0 {
		return config.Virtual{Mark: v.Mark, IPv6: v.IPv6}
	}
	return config.Virtual{Protocol: v.Protocol,
		Address: netip.AddrPortFrom(v.Address.Addr().Unmap().WithZone(""), v.Address.Port())}
}

// compareVirtual sorts services: addresses first, then marks.
func compareVirtual(a, b config.Virtual) int {
	family := func(v config.Virtual) int {
		if v.IPv6 {
			return 6
		}
		return 4
	}
	return cmp.Or(
		cmp.Compare(a.Mark, b.Mark),
		a.Address.Compare(b.Address),
		cmp.Compare(a.Protocol, b.Protocol),
		cmp.Compare(family(a), family(b)),
	)
}

// validate checks a service in normal form. The kernel would only answer
// "invalid argument".
func (s Service) validate() error {
	if s.Mark == 0 && !s.Address.Addr().IsValid() {
		return fmt.Errorf("a virtual service without an address and without a mark")
	}
	if s.Mark == 0 && protocols[s.Protocol] == 0 {
		return fmt.Errorf("%s: the protocol has to be tcp, udp or sctp, not %q", s.Virtual, s.Protocol)
	}
	if s.Scheduler == "" || len(s.Scheduler) > maxScheduler {
		return fmt.Errorf("%s: %q is not a scheduler name", s.Virtual, s.Scheduler)
	}
	full := 32
	if s.Is6() {
		full = 128
	}
	if s.Bits < 1 || s.Bits > full {
		return fmt.Errorf("%s: a persistence prefix of %d bits is not between 1 and %d", s.Virtual, s.Bits, full)
	}
	seen := map[netip.AddrPort]bool{}
	for _, r := range s.Servers {
		switch {
		case r.Address.Addr().Is6() != s.Is6():
			return fmt.Errorf("%s: server %s is of the other address family", s.Virtual, serverName(r.Address))
		case r.Weight < 0 || r.Weight > maxWeight:
			return fmt.Errorf("%s: server %s: weight %d is not between 0 and %d",
				s.Virtual, serverName(r.Address), r.Weight, maxWeight)
		case r.Upper > maxThreshold:
			return fmt.Errorf("%s: server %s: the upper threshold %d is above %d",
				s.Virtual, serverName(r.Address), r.Upper, maxThreshold)
		case r.Lower > r.Upper:
			return fmt.Errorf("%s: server %s: the lower threshold %d is above the upper one %d",
				s.Virtual, serverName(r.Address), r.Lower, r.Upper)
		case seen[r.Address]:
			return fmt.Errorf("%s: server %s is listed twice", s.Virtual, serverName(r.Address))
		case !isKnown(r.Forward):
			return fmt.Errorf("%s: server %s: forward has to be dr, nat or tun, not %q",
				s.Virtual, serverName(r.Address), r.Forward)
		}
		seen[r.Address] = true
	}
	return nil
}

func isKnown(f config.Forward) bool {
	_, known := forwards[f]
	return known
}

// serverName leaves out the port that a mark's server does not have.
func serverName(a netip.AddrPort) string { return config.RealServer{Address: a}.String() }

const (
	maxWeight    = 65535 // moby/ipvs and ipvsadm have 16 bits
	maxThreshold = 1<<31 - 1
	maxScheduler = 15 // the kernel's names have 16 bytes, including the NUL
)
