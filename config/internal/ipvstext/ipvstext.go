// Package ipvstext parses and formats the strings that describe virtual services and real servers in
// haven.toml, such as "10.0.0.100:53/udp" and "10.0.0.30-10.0.0.39:80 weight=2".
package ipvstext

import (
	"fmt"
	"math/big"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"haven/config"
)

// MaxServers limits the servers of one director, with ranges expanded.
const MaxServers = 1024

// The valid protocols and forwarding methods.
var (
	Protocols = []string{"tcp", "udp", "sctp"}
	Forwards  = []config.Forward{config.ForwardRoute, config.ForwardNAT, config.ForwardTunnel}
)

// ParseVirtual reads a virtual service as haven.toml writes it: 10.0.0.100:80,
// [2001:db8::100]:80/udp, fwmark:1, fwmark:1/ipv6. protocol is the default protocol. The error
// is nil on success.
func ParseVirtual(text, protocol string) (config.Virtual, *config.WordProblem) {
	const forms = `use "10.0.0.100:80", "[2001:db8::100]:80", "10.0.0.100:53/udp", "fwmark:1" or "fwmark:1/ipv6"`
	invalid := func(fix, format string, args ...any) (config.Virtual, *config.WordProblem) {
		return config.Virtual{}, &config.WordProblem{Word: text, Headline: fmt.Sprintf(format, args...), Fix: fix}
	}
	head, tail, cut := strings.Cut(text, "/")
	if mark, ok := strings.CutPrefix(head, "fwmark:"); ok {
		n, err := strconv.ParseUint(mark, 0, 32)
		if err != nil || n == 0 {
			return invalid(forms, "%q is not a firewall mark from 1 to 4294967295", mark)
		}
		if cut && tail != "ipv6" && tail != "ipv4" {
			return invalid(forms, "%q of a firewall mark is neither ipv4 nor ipv6: a mark has no protocol", tail)
		}
		return config.Virtual{Mark: uint32(n), IPv6: tail == "ipv6"}, nil
	}
	if cut {
		if !slices.Contains(Protocols, tail) {
			if a, err := netip.ParseAddr(head); err == nil {
				return invalid(fmt.Sprintf("use %q, with the port", netip.AddrPortFrom(a, 80)),
					"%q is an address with a netmask, not a virtual service", text)
			}
			return invalid(forms, "%q is not a protocol", tail)
		}
		protocol = tail
	}
	at, err := netip.ParseAddrPort(head)
	if err != nil {
		if a, e := netip.ParseAddr(head); e == nil {
			return invalid(fmt.Sprintf("use %q, or port 0 for every port, which needs persistence", netip.AddrPortFrom(a, 80)),
				"virtual service %q has no port", text)
		}
		if _, e := strconv.Atoi(head); e == nil {
			return invalid(fmt.Sprintf(`use "fwmark:%s" for a firewall mark, else `+`"10.0.0.100:%s"`, head, head),
				"%q is not a virtual service", text)
		}
		return invalid(forms+"; host names and service names are not accepted", "%q is not a virtual service", text)
	}
	return config.Virtual{Protocol: protocol, Address: at}, nil
}

const serverForms = `use "10.0.0.21:80", "10.0.0.22:80 weight=2 forward=nat upper=100 lower=50", or a range "10.0.0.30-10.0.0.39:80"; ` +
	"the port defaults to that of the virtual service"

// ParseServer parses the string form of a server into s. It returns the first and last address of
// its range.
func ParseServer(text string, s *config.RealServer, is6 bool) (first, last netip.AddrPort, m *config.WordProblem) {
	words := strings.Fields(text)
	if len(words) == 0 {
		return first, last, &config.WordProblem{Headline: "a server entry is empty", Fix: serverForms}
	}
	first, last, m = ParseRange(words[0], is6)
	if m != nil {
		return first, last, m
	}
	seen := map[string]bool{}
	for _, word := range words[1:] {
		key, value, ok := strings.Cut(word, "=")
		if !ok || seen[key] {
			what := fmt.Sprintf("%q in server %q is not key=value", word, words[0])
			if ok {
				what = fmt.Sprintf("%s appears twice in server %q", key, words[0])
			}
			return first, last, &config.WordProblem{Word: word, Headline: what, Fix: serverWordFix(word)}
		}
		seen[key] = true
		number, err := strconv.ParseUint(value, 10, 31)
		switch key {
		case "weight":
			s.Weight = int(number)
		case "upper":
			s.Upper = uint32(number)
		case "lower":
			s.Lower = uint32(number)
		case "forward":
			s.Forward = config.Forward(value)
			err = nil
			if !slices.Contains(Forwards, s.Forward) {
				return first, last, &config.WordProblem{
					Word: word, Headline: fmt.Sprintf("forward=%s of server %q is not a valid choice", value, words[0]),
					Fix: serverWordFix(value),
				}
			}
		default:
			return first, last, &config.WordProblem{
				Word: word, Headline: fmt.Sprintf("unknown key %q in server %q", key, words[0]),
				Fix: "use only weight=, forward=, upper= and lower= in a string; " + `for a server-specific check, use { address = "…", check = { … } }`,
			}
		}
		if err != nil {
			return first, last, &config.WordProblem{
				Word: word, Headline: fmt.Sprintf("%s=%s of server %q is not a non-negative integer", key, value, words[0]),
				Fix: "use a number, such as " + key + "=2",
			}
		}
	}
	return first, last, nil
}

// ParseRange reads ADDRESS[:PORT] or FIRST-LAST[:PORT], with IPv6 in brackets
// where a port follows. "local" is this node: the kernel hands such packets to
// its own programs.
func ParseRange(text string, is6 bool) (first, last netip.AddrPort, m *config.WordProblem) {
	invalid := func(fix, format string, args ...any) (netip.AddrPort, netip.AddrPort, *config.WordProblem) {
		return first, last, &config.WordProblem{Word: text, Headline: fmt.Sprintf(format, args...), Fix: fix}
	}
	if rest, ok := strings.CutPrefix(text, "local"); ok && (rest == "" || rest[0] == ':') {
		local := "127.0.0.1"
		if is6 {
			local = "[::1]"
		}
		text = local + rest
	}
	if first, last, ok := strings.Cut(text, "->"); ok {
		return invalid(fmt.Sprintf("use %q", first+"-"+last), "%q is not a range of servers", text)
	}
	begin, end, ranged := strings.Cut(text, "-")
	if !ranged {
		end = begin
	}
	last, ok := parseAddressPort(end)
	if !ok {
		if ranged && !strings.ContainsAny(strings.SplitN(end, ":", 2)[0], ".") {
			network, _, isIPv4 := strings.CutLast(begin, ".")
			if isIPv4 {
				return invalid(fmt.Sprintf("write the last address in full: %q", begin+"-"+network+"."+end),
					"%q is not a range of servers", text)
			}
		}
		return invalid(serverForms, "%q is not the address of a server", text)
	}
	if !ranged {
		return last, last, nil
	}
	a, ok := parseAddressPort(begin)
	switch {
	case !ok:
		return invalid(serverForms, "%q is not the address of a server", begin)
	case a.Port() != 0 && a.Port() != last.Port():
		return invalid(fmt.Sprintf("use %s-%s", a.Addr(), end), "range %q has a port in its first address", text)
	}
	first = netip.AddrPortFrom(a.Addr(), last.Port())
	switch n := distance(first.Addr(), last.Addr()); {
	case first.Addr().Is4() != last.Addr().Is4():
		return invalid(serverForms, "range %q begins with %s and ends with %s", text, Family(first.Addr()),
			Family(last.Addr()))
	case n < 0:
		return invalid("put the lower address first", "range %q ends before it begins", text)
	case n >= MaxServers:
		return invalid("use fewer servers, or several directors", "range %q has more than %d servers", text, MaxServers)
	}
	return first, last, nil
}

// parseAddressPort parses an address with an optional port, which defaults to zero.
func parseAddressPort(text string) (netip.AddrPort, bool) {
	if at, err := netip.ParseAddrPort(text); err == nil {
		return at, at.Port() != 0 && at.Addr().Zone() == ""
	}
	if inner, ok := strings.CutPrefix(text, "["); ok {
		text = strings.TrimSuffix(inner, "]")
	}
	a, err := netip.ParseAddr(text)
	return netip.AddrPortFrom(a, 0), err == nil && a.Zone() == ""
}

// distance returns b minus a, capped at MaxServers, or -1 if b is lower.
func distance(a, b netip.Addr) int {
	if b.Less(a) {
		return -1
	}
	n := new(big.Int).Sub(new(big.Int).SetBytes(b.AsSlice()), new(big.Int).SetBytes(a.AsSlice()))
	if n.Cmp(big.NewInt(MaxServers)) >= 0 {
		return MaxServers
	}
	return int(n.Int64())
}

// FormatServer returns the string form of a server. It omits the forwarding method if that equals pool.
func FormatServer(s config.RealServer, pool config.Forward) string {
	var b strings.Builder
	b.WriteString(s.String())
	if s.Weight != 1 {
		fmt.Fprintf(&b, " weight=%d", s.Weight)
	}
	if s.Forward != pool {
		fmt.Fprintf(&b, " forward=%s", s.Forward)
	}
	if s.Upper != 0 {
		fmt.Fprintf(&b, " upper=%d", s.Upper)
	}
	if s.Lower != 0 {
		fmt.Fprintf(&b, " lower=%d", s.Lower)
	}
	return b.String()
}

// ForeignForward translates another program's name for a forwarding method. It returns "" for an unknown word.
func ForeignForward(word string) string {
	switch strings.ToLower(word) {
	case "gate", "-g", "droute", "route", "dr":
		return "dr"
	case "masq", "-m", "nat", "masquerade":
		return "nat"
	case "ipip", "-i", "tun", "tunnel":
		return "tun"
	}
	if _, err := strconv.Atoi(word); err == nil {
		return "weight=" + word
	}
	return ""
}

func serverWordFix(word string) string {
	if method := ForeignForward(word); method != "" {
		return "use forward=" + method
	}
	return serverForms
}

// Family returns "IPv4" or "IPv6", for messages.
func Family(a netip.Addr) string {
	if a.Is4() {
		return "IPv4"
	}
	return "IPv6"
}
