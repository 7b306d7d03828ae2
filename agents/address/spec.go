package address

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"haven/agents"
	"haven/config"
)

// Spec is an address as an operator writes it:
//
//	addr[/bits[/iface[:label]][/broadcast]]
//
// A third field that is an IP address (or begins with a digit) is the
// broadcast, as under Heartbeat: 10.0.0.3/24/10.0.0.255.
type Spec struct {
	Addr      netip.Addr
	Bits      int        // -1: left out
	Interface string     // empty: left out
	Label     string     // IPv4 only; the part after the interface's colon
	Broadcast netip.Addr // IPv4 only
	// RealServer keeps the address on lo while the resource is stopped. Only the parameter lvs_support sets this field.
	RealServer bool
}

// maxNameLen is the maximum length of an interface name or full label (IFNAMSIZ - 1).
const maxNameLen = 15

// Parse parses an address in haresources syntax.
func Parse(text string) (Spec, error) {
	fields := strings.Split(text, "/")
	s := Spec{Bits: -1}
	var err error
	s.Addr, err = parseAddr(fields[0])
	if err != nil {
		return Spec{}, fmt.Errorf("address %q: %w", text, err)
	}
	if len(fields) > 4 {
		return Spec{}, fmt.Errorf("address %q: too many fields; expected addr[/bits[/iface[:label]][/broadcast]]", text)
	}
	if len(fields) > 1 && fields[1] != "" {
		s.Bits, err = parseBits(fields[1], s.Addr)
		if err != nil {
			return Spec{}, fmt.Errorf("address %q: %w", text, err)
		}
	}

	rest := fields[min(2, len(fields)):]
	if len(rest) > 0 && rest[0] != "" && !startsWithDigit(rest[0]) {
		if err := s.setInterface(rest[0]); err != nil {
			return Spec{}, fmt.Errorf("address %q: %w", text, err)
		}
		rest = rest[1:]
	} else if len(rest) == 2 {
		if rest[0] != "" {
			return Spec{}, fmt.Errorf("address %q: %q is not an interface: a third field that starts with a digit is the broadcast address", text, rest[0])
		}
		rest = rest[1:]
	}
	if len(rest) > 0 && rest[0] != "" {
		if err := s.setBroadcast(rest[0]); err != nil {
			return Spec{}, fmt.Errorf("address %q: %w", text, err)
		}
	}
	return s, nil
}

// FromResource parses a definition: a word in a group's line (IPaddr2::10.0.0.3/24,
// 10.0.0.3/24), or parameters with their OCF names.
func FromResource(r config.Resource) (Spec, error) {
	// Splitting the line into arguments may have split an IPv6 address at its "::".
	words := r.Args
	if agents.IsAddress(r.Agent) {
		words = append([]string{r.Agent}, words...)
	}
	text := strings.Join(words, "::")
	ip := r.Params["ip"]
	if ip == "" {
		ip = r.Params["ipv6addr"]
	}
	switch {
	case text != "" && ip != "":
		return Spec{}, fmt.Errorf("address %q: given twice, in the line and as parameter ip = %q", text, ip)
	case text == "" && ip == "":
		return Spec{}, fmt.Errorf("no address given: write %s::10.0.0.3/24 or params = { ip = \"10.0.0.3\", cidr_netmask = \"24\" }", r.Agent)
	case text == "":
		text = ip
	}
	s, err := Parse(text)
	if err != nil {
		return Spec{}, err
	}
	if err := s.setParams(r.Params); err != nil {
		return Spec{}, fmt.Errorf("address %q: %w", text, err)
	}
	return s, nil
}

// setParams applies all parameters but the address itself.
func (s *Spec) setParams(params map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(params)) {
		value := params[name]
		var err error
		switch name {
		case "ip", "ipv6addr":
		case "cidr_netmask":
			if s.Bits >= 0 {
				return fmt.Errorf("the netmask is given twice")
			}
			s.Bits, err = parseBits(value, s.Addr)
		case "nic":
			if s.Interface != "" {
				return fmt.Errorf("the interface is given twice")
			}
			err = s.setInterface(value)
		case "broadcast":
			err = s.setBroadcast(value)
		case "iflabel", "label":
		case "lvs_support":
			s.RealServer, err = parseBool(value)
		default:
			return fmt.Errorf("unknown parameter %q; known: ip, cidr_netmask, nic, broadcast, label, lvs_support", name)
		}
		if err != nil {
			return fmt.Errorf("parameter %s: %w", name, err)
		}
	}
	label := params["label"]
	if label == "" {
		label = params["iflabel"]
	}
	if label != "" {
		if err := s.setLabel(label); err != nil {
			return fmt.Errorf("parameter label: %w", err)
		}
	}
	if s.RealServer {
		if _, err := config.ParseLoopbackAddress(s.Addr.String()); err != nil {
			return fmt.Errorf("parameter lvs_support: %w", err)
		}
		if s.Interface == "lo" {
			return fmt.Errorf("parameter lvs_support cannot be used with the interface lo: it moves the address between lo and another interface")
		}
	}
	return nil
}

// HasLVSSupport reports whether a resource is an address with lvs_support.
func HasLVSSupport(r config.Resource) bool {
	s, err := FromResource(r)
	return err == nil && s.RealServer
}

// parseBool accepts the same spellings as OCF agents.
func parseBool(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "1", "true", "yes", "on":
		return true, nil
	case "0", "false", "no", "off":
		return false, nil
	}
	return false, fmt.Errorf("%q: expected true or false", text)
}

// String writes the address in the form that Parse reads.
func (s Spec) String() string {
	var b strings.Builder
	b.WriteString(s.Addr.String())
	bits := ""
	if s.Bits >= 0 {
		bits = strconv.Itoa(s.Bits)
	}
	if bits != "" || s.Interface != "" || s.Broadcast.IsValid() {
		b.WriteString("/" + bits)
	}
	if s.Interface != "" {
		b.WriteString("/" + s.Interface)
		if s.Label != "" {
			b.WriteString(":" + s.Label)
		}
	}
	if s.Broadcast.IsValid() {
		b.WriteString("/" + s.Broadcast.String())
	}
	return b.String()
}

func parseAddr(text string) (netip.Addr, error) {
	a, err := netip.ParseAddr(text)
	switch {
	case err != nil:
		return a, fmt.Errorf("%q is not an IP address", text)
	case a.Zone() != "":
		return a, fmt.Errorf("%q has a zone; give the interface as third field", text)
	case a.Is4In6():
		return a, fmt.Errorf("%q: write the IPv4 address", text)
	case a.IsUnspecified() || a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return a, fmt.Errorf("%q cannot be an address of a node", text)
	}
	return a, nil
}

// parseBits reads a prefix length, or for IPv4 a dotted mask.
func parseBits(text string, a netip.Addr) (int, error) {
	if m, err := netip.ParseAddr(text); err == nil && m.Is4() && a.Is4() {
		b := m.As4()
		v := uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])
		n := 0
		for ; v&(1<<31) != 0; v <<= 1 {
			n++
		}
		if v != 0 || n == 0 {
			return 0, fmt.Errorf("mask %q is not a contiguous netmask", text)
		}
		return n, nil
	}
	n, err := strconv.ParseUint(text, 10, 8)
	if err != nil || int(n) > a.BitLen() || n == 0 {
		return 0, fmt.Errorf("mask %q: expected a number of bits from 1 to %d", text, a.BitLen())
	}
	return int(n), nil
}

func startsWithDigit(s string) bool { return s[0] >= '0' && s[0] <= '9' }

func (s *Spec) setInterface(text string) error {
	name, label, has := strings.Cut(text, ":")
	if !validName(name) {
		return fmt.Errorf("%q is not a valid interface name", name)
	}
	s.Interface = name
	if has {
		return s.setLabel(label)
	}
	return nil
}

func (s *Spec) setLabel(label string) error {
	switch {
	case !s.Addr.Is4():
		return fmt.Errorf("label %q: IPv6 addresses have no labels", label)
	case s.Interface == "":
		return fmt.Errorf("label %q: needs an interface", label)
	case label == "" || !validLabel(label):
		return fmt.Errorf("label %q: expected letters, digits or punctuation", label)
	case len(s.Interface)+1+len(label) > maxNameLen:
		return fmt.Errorf("label \"%s:%s\" is longer than %d characters", s.Interface, label, maxNameLen)
	}
	s.Label = label
	return nil
}

func (s *Spec) setBroadcast(text string) error {
	b, err := netip.ParseAddr(text)
	if err != nil || !b.Is4() || !s.Addr.Is4() {
		return fmt.Errorf("broadcast %q: expected an IPv4 address, for an IPv4 address", text)
	}
	s.Broadcast = b
	return nil
}

// validName accepts what the kernel does (dev_valid_name): no blanks, slashes or colons.
func validName(s string) bool {
	if s == "" || s == "." || s == ".." {
		return false
	}
	return len(s) <= maxNameLen && validLabel(s) && !strings.Contains(s, ":")
}

func validLabel(s string) bool {
	for _, c := range []byte(s) {
		if c <= ' ' || c >= 0x7f || c == '/' {
			return false
		}
	}
	return true
}
