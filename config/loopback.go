package config

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"haven/internal/diag"
)

// MaxLoopbackAddresses is a sanity limit for one resource, higher than any director needs.
const MaxLoopbackAddresses = 256

// LoopbackAddresses returns the sorted addresses of a resource of RealServerAgent, from its arguments
// (realserver::172.16.3.76) or from the parameter ip.
func LoopbackAddresses(r Resource) ([]netip.Addr, error) {
	words := r.Args
	for _, name := range slices.Sorted(maps.Keys(r.Params)) {
		v := r.Params[name]
		if name != "ip" {
			return nil, diag.Errorf("realserver: unknown parameter %q; known: ip", name)
		}
		if len(words) > 0 {
			return nil, diag.Errorf("realserver: the addresses are given twice, in the line and as parameter ip = %q", v)
		}
		words = strings.FieldsFunc(v, func(c rune) bool { return c == ',' || c == ' ' || c == '\t' })
	}
	var addrs []netip.Addr
	for i := 0; i < len(words); i++ {
		a, err := ParseLoopbackAddress(words[i])
		if err != nil && i+1 < len(words) && len(r.Args) > 0 {
			// Splitting the line into arguments has also split an IPv6 address at its "::".
			if joined, joinedErr := ParseLoopbackAddress(words[i] + "::" + words[i+1]); joinedErr == nil {
				a = joined
				err = nil
				i++
			}
		}
		if err != nil {
			return nil, diag.Errorf("realserver: %w", err)
		}
		if slices.Contains(addrs, a) {
			return nil, diag.Errorf("realserver: %s is given twice", a)
		}
		addrs = append(addrs, a)
		if len(addrs) > MaxLoopbackAddresses {
			return nil, diag.Errorf("realserver: more than %d addresses", MaxLoopbackAddresses)
		}
	}
	if len(addrs) == 0 {
		return nil, diag.New("realserver: no address is given: " +
			"write realserver::10.0.0.100, the address of the IPaddr after it; a script of that name in init.d is lsb:realserver")
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs, nil
}

// ParseLoopbackAddress reads an address that can be put on lo. A /32 or /128 suffix
// is allowed.
func ParseLoopbackAddress(text string) (netip.Addr, error) {
	a, err := netip.ParseAddr(text)
	if p, err2 := netip.ParsePrefix(text); err2 == nil {
		if !p.IsSingleIP() {
			return netip.Addr{}, fmt.Errorf("%q: on lo it must be a host address, because any other mask would make the "+
				"whole subnet local: write %s", text, p.Addr())
		}
		return p.Addr(), CheckLoopbackAddress(p.Addr())
	}
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%q is not an IP address", text)
	}
	return a, CheckLoopbackAddress(a)
}

// CheckLoopbackAddress returns an error if an address cannot be put on lo.
func CheckLoopbackAddress(a netip.Addr) error {
	broadcast := netip.AddrFrom4([4]byte{255, 255, 255, 255})
	switch {
	case !a.IsValid():
		return errors.New("no address is given")
	case a.Zone() != "":
		return fmt.Errorf("%s has a zone: a director cannot use a link-local address", a)
	case a.Is4In6():
		return fmt.Errorf("%s: write the IPv4 address, %s", a, a.Unmap())
	case a.IsLoopback():
		return fmt.Errorf("%s is a loopback address", a)
	case a.IsUnspecified(), a.IsMulticast(), a.IsLinkLocalUnicast(), a == broadcast:
		return fmt.Errorf("%s cannot be the address of a director", a)
	}
	return nil
}
