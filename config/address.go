package config

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// IsAddressAgent reports whether the agent manages one IP address.
func IsAddressAgent(agent string) bool {
	return agent == "IPaddr" || agent == "IPaddr2" || agent == "IPv6addr"
}

func addressAgent(a netip.Addr) string {
	if a.Is4() {
		return "IPaddr2"
	}
	return "IPv6addr"
}

func firstField(word string) string {
	first, _, _ := strings.Cut(word, "/")
	return first
}

// parseAddress parses the address at the start of a word.
func parseAddress(word string) (netip.Addr, bool) {
	a, err := netip.ParseAddr(firstField(word))
	return a, err == nil && a.Zone() == ""
}

// looksLikeIPv4 is Heartbeat's pattern for a bare address: [0-9]*.[0-9]*.[0-9]*.[0-9]*
func looksLikeIPv4(word string) bool {
	parts := strings.SplitN(firstField(word), ".", 4)
	if len(parts) != 4 {
		return false
	}
	for _, p := range parts {
		if p == "" || p[0] < '0' || p[0] > '9' {
			return false
		}
	}
	return true
}

// AddressProblems checks that arg is addr[/bits[/iface[:label]][/broadcast]]. The problems refer to word.
func AddressProblems(word, arg string) []WordProblem {
	invalid := func(format string, args ...any) []WordProblem {
		return []WordProblem{
			{Word: word, Headline: fmt.Sprintf(format, args...),
				Fix: "use address/bits/interface[:label]/broadcast, as in 10.0.0.100/24/eth0 (all but the address may be left out)"},
		}
	}
	addr, ok := parseAddress(arg)
	if !ok {
		return invalid("%q is not an IP address", firstField(arg))
	}
	if addr.Is4In6() || addr.IsUnspecified() || addr.IsMulticast() {
		return invalid("%s cannot be used as a virtual IP", addr)
	}
	fields := strings.Split(arg, "/")[1:]
	omitsBits := len(fields) > 1 && fields[0] == ""
	if len(fields) > 0 && !omitsBits && !isPrefixLength(fields[0], addr) {
		return invalid("%q is not a prefix length from 1 to %d", fields[0], addr.BitLen())
	}
	if len(fields) > 1 {
		rest := fields[1:]
		if iface := rest[0]; iface != "" && (iface[0] < '0' || iface[0] > '9') {
			if !isLabelledInterface(iface) {
				return invalid("%q is not an interface, or interface:label, of at most 15 bytes", iface)
			}
			rest = rest[1:]
		}
		switch {
		case len(rest) > 1:
			return invalid("%q has too many parts", arg)
		case len(rest) == 1:
			b, err := netip.ParseAddr(rest[0])
			if err != nil || !b.Is4() || !addr.Is4() {
				return invalid("%q is neither an interface nor a broadcast address", rest[0])
			}
		}
	}
	return nil
}

// isPrefixLength reports whether text is a prefix length for the address, without a sign or leading zeros.
func isPrefixLength(text string, addr netip.Addr) bool {
	bits, err := strconv.Atoi(text)
	return err == nil && bits >= 1 && bits <= addr.BitLen() && text == strconv.Itoa(bits)
}

// isLabelledInterface reports whether text is INTERFACE or INTERFACE:LABEL.
func isLabelledInterface(text string) bool {
	name, label, hasLabel := strings.Cut(text, ":")
	if hasLabel && (label == "" || strings.Contains(label, ":")) {
		return false
	}
	return len(text) <= 15 && IsInterfaceName(name)
}

// parseZonedAddress is like parseAddress, but gives an IPv6 link-local address the word's interface as zone.
func parseZonedAddress(word string) (netip.Addr, bool) {
	a, ok := parseAddress(word)
	if ok && IsIPv6LinkLocal(a) {
		if fields := strings.Split(word, "/"); len(fields) > 2 {
			a = a.WithZone(fields[2])
		}
	}
	return a, ok
}

// IsIPv6LinkLocal reports whether an address is identified only together with its interface: a router
// is fe80::1 on each of its links (RFC 4007). Linux has no such zones in IPv4.
func IsIPv6LinkLocal(a netip.Addr) bool { return a.Is6() && a.IsLinkLocalUnicast() }

// ServiceAddress returns the IP address that a resource brings up, if any: the argument of IPaddr,
// IPaddr2 or IPv6addr, or the parameter ip or ipv6addr of the same agents, under any OCF provider.
// An IPv6 link-local address has its interface as zone, if that is given: fe80::1%eth0.
func (r *Resource) ServiceAddress() (netip.Addr, bool) {
	agent := r.Agent
	if strings.HasPrefix(agent, "ocf:") {
		agent = agent[strings.LastIndexByte(agent, ':')+1:]
	}
	if !IsAddressAgent(agent) {
		return netip.Addr{}, false
	}
	word, ok := r.Param("ip")
	if !ok {
		word, ok = r.Param("ipv6addr")
	}
	if !ok && len(r.Args) > 0 {
		word = r.Args[0]
	}
	a, ok := parseZonedAddress(word)
	if nic, given := r.Param("nic"); ok && given && IsIPv6LinkLocal(a) {
		a = a.WithZone(nic)
	}
	return a, ok
}

// SubnetAndInterface returns the subnet and the interface of an address. Each is zero if the definition leaves the
// choice to the node.
func (r *Resource) SubnetAndInterface() (subnet netip.Prefix, nic string) {
	a, _ := r.ServiceAddress()
	fields := []string{"", r.Params["cidr_netmask"], r.Params["nic"]}
	if len(r.Args) > 0 {
		copy(fields, strings.Split(r.Args[0], "/"))
	}
	if mask, err := netip.ParseAddr(fields[1]); err == nil {
		bits, _ := net.IPMask(mask.AsSlice()).Size()
		fields[1] = strconv.Itoa(bits)
	}
	subnet, _ = netip.ParsePrefix(a.WithZone("").String() + "/" + fields[1])
	if _, err := netip.ParseAddr(fields[2]); err != nil { // otherwise the field is the broadcast address
		nic, _, _ = strings.Cut(fields[2], ":")
	}
	return subnet, nic
}
