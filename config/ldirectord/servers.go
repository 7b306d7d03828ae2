package ldirectord

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"haven/config"
)

// parseVirtual parses the address or firewall mark of a block.
func (r *reader) parseVirtual(b *block) (config.Virtual, bool) {
	ipv6 := b.key == "virtual6"
	text := b.value
	bad := func(what, fix string) (config.Virtual, bool) {
		r.fail(b.place, what, fix)
		return config.Virtual{}, false
	}
	if digits.MatchString(text) {
		mark, err := strconv.ParseUint(text, 10, 32)
		if err != nil || mark == 0 {
			return bad(fmt.Sprintf("%s=%s: a firewall mark is a number from 1 to 4294967295", b.key, text),
				"use "+b.key+"=1, or an address with a port")
		}
		if p := b.protocol; p != "" && p != "fwm" {
			return bad(fmt.Sprintf("%s=%s is a firewall mark, which conflicts with protocol = %s", b.key, text, p),
				"use protocol = fwm, or remove it")
		}
		return config.Virtual{Mark: uint32(mark), IPv6: ipv6}, true
	}
	if a, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		what := fmt.Sprintf("%s=%s has no port", b.key, text)
		if a.Is4() {
			what += fmt.Sprintf("; ldirectord read it as the firewall mark %s", leadingDigits.FindString(text))
			return bad(what, fmt.Sprintf("use virtual=%s:80; for the mark: virtual=%s", a, leadingDigits.FindString(text)))
		}
		return bad(what, fmt.Sprintf("use virtual6=[%s]:80", a))
	}

	host, service, ok := r.splitHostPort(&b.line, text)
	if !ok {
		return config.Virtual{}, false
	}
	if service == "" {
		return bad(fmt.Sprintf("%s=%s has no port", b.key, text), fmt.Sprintf("use %s=%s:80", b.key, text))
	}
	addr, ok := r.resolveHost(&b.line, host, ipv6)
	port, portOK := r.parsePort(&b.line, service)
	if !ok || !portOK {
		return config.Virtual{}, false
	}
	if addr.IsLoopback() {
		return bad(fmt.Sprintf("%s=%s: remote clients cannot reach %s", b.key, text, addr),
			"use an address that clients reach")
	}
	v := config.Virtual{Protocol: b.protocol, Address: netip.AddrPortFrom(addr, port)}
	switch {
	case v.Protocol == "fwm":
		return bad(fmt.Sprintf("%s=%s is an address, and protocol = fwm is for firewall marks", b.key, text),
			"use protocol = tcp or udp, or remove it")
	case v.Protocol == "" && port == 53:
		v.Protocol = "udp"
	case v.Protocol == "":
		v.Protocol = "tcp"
	}
	return v, true
}

// realLine is a parsed real= line, which may be a range of servers.
type realLine struct {
	line    *line
	first   netip.Addr
	count   int
	port    uint16 // as written; zero: not given
	forward config.Forward
	weight  int
	upper   uint32
	lower   uint32
	request *string
	receive *string
}

var forwards = map[string]config.Forward{"gate": config.ForwardRoute, "masq": config.ForwardNAT, "ipip": config.ForwardTunnel}

// word is one of the words of a real=, with or without quotes.
type word struct {
	text   string
	quoted bool
}

// splitWords splits at spaces and commas that are not between quotes.
func splitWords(s string) ([]word, bool) {
	var all []word
	separates := func(c rune) bool { return c == ',' || unicode.IsSpace(c) }
	for s = strings.TrimLeftFunc(s, separates); s != ""; s = strings.TrimLeftFunc(s, separates) {
		if s[0] == '"' {
			text, rest, ok := strings.Cut(s[1:], `"`)
			if !ok {
				return nil, false
			}
			all = append(all, word{text, true})
			s = rest
			continue
		}
		end := strings.IndexFunc(s, func(c rune) bool { return c == '"' || separates(c) })
		if end < 0 {
			end = len(s)
		}
		all = append(all, word{text: s[:end]})
		s = s[end:]
	}
	return all, true
}

var (
	arrow     = regexp.MustCompile(`^([^"]*?)[ \t]*->[ \t]*`)
	threshold = regexp.MustCompile(`^([lu]):([0-9]+)$`)
)

const realForm = `use real=10.0.0.21:80 gate 1, or masq or ipip; after the weight "request", "receive" and l:NUMBER u:NUMBER`

// parseReal parses a real= line.
func (r *reader) parseReal(l *line, ipv6 bool) (realLine, bool) {
	s := realLine{line: l, weight: 1, count: 1}
	bad := func(what, fix string) (realLine, bool) {
		r.fail(l.place, what, fix)
		return s, false
	}
	if (l.key == "real6") != ipv6 {
		other := strings.TrimSuffix(l.key, "6")
		if ipv6 {
			other += "6"
		}
		return bad(fmt.Sprintf("%s= in a virtual service for %s", l.key, family(ipv6)),
			fmt.Sprintf("use %s=%s, with an %s address", other, l.value, family(ipv6)))
	}
	all, ok := splitWords(arrow.ReplaceAllString(l.value, "$1->"))
	if !ok || len(all) == 0 || all[0].quoted {
		return bad(l.key+": unbalanced quotes, or the server does not come first", realForm)
	}
	if !r.parseServerRange(&s, all[0].text, ipv6) {
		return s, false
	}
	if len(all) < 2 || all[1].quoted || forwards[all[1].text] == "" {
		return bad(fmt.Sprintf("%s=%s has no valid forwarding method", l.key, all[0].text),
			fmt.Sprintf("use %s=%s gate (direct routing), masq (NAT) or ipip (a tunnel)", l.key, all[0].text))
	}
	s.forward = forwards[all[1].text]
	ok = r.parseRealOptions(&s, all[2:])
	return s, ok
}

// parseRealOptions parses the weight, thresholds, request and receive of a real= line.
func (r *reader) parseRealOptions(s *realLine, options []word) bool {
	l := s.line
	bad := func(what, fix string) bool {
		r.fail(l.place, what, fix)
		return false
	}
	var texts []string
	hasWeight := false
	for _, w := range options {
		if weight, ok := strings.CutPrefix(w.text, "-w"); ok && !w.quoted && !hasWeight {
			r.warn(l.place, fmt.Sprintf("%s: -w is read as in ipvsadm: a weight follows", l.key),
				"use "+l.key+"="+strings.NewReplacer("-w ", "", "-w", "").Replace(l.value))
			w.text = weight
			if weight == "" {
				continue
			}
		}
		switch {
		case w.quoted && r.parseThresholds(s, w.text):
			r.warnOnce(l.place, "quoted thresholds are read as thresholds; ldirectord read them as request and receive", "use l:10 u:20 without quotes")
		case w.quoted:
			texts = append(texts, w.text)
		case r.parseThresholds(s, w.text):
		case digits.MatchString(w.text) && !hasWeight:
			n, err := strconv.Atoi(w.text)
			if err != nil || n > 65535 {
				return bad(fmt.Sprintf("%s: the weight %s is more than 65535", l.key, w.text), "use a weight from 0 to 65535")
			}
			s.weight = n
			hasWeight = true
		default:
			return bad(fmt.Sprintf("%s: %q is not expected here", l.key, w.text), realForm)
		}
	}
	switch len(texts) {
	case 0:
	case 2:
		s.request = &texts[0]
		s.receive = &texts[1]
	default:
		return bad(fmt.Sprintf("%s: a server takes two quoted strings, request and receive, not %d", l.key, len(texts)),
			`use real=10.0.0.21:80 gate "index.html", "Test Page"`)
	}
	if s.upper != 0 && s.lower >= s.upper {
		return bad(fmt.Sprintf("%s: the lower threshold %d is not below the upper one %d", l.key, s.lower, s.upper),
			fmt.Sprintf("use l:%d u:%d", s.upper*3/4, s.upper))
	}
	if s.upper == 0 && s.lower != 0 {
		r.warn(l.place, fmt.Sprintf("the threshold l:%d has no effect without u:NUMBER", s.lower), "")
		s.lower = 0
	}
	return true
}

// parseThresholds reads l:10 and u:20, alone or together.
func (r *reader) parseThresholds(s *realLine, text string) bool {
	var found [][]string
	for _, w := range strings.FieldsFunc(text, func(c rune) bool { return c == ' ' || c == ',' }) {
		m := threshold.FindStringSubmatch(w)
		if m == nil {
			return false
		}
		found = append(found, m)
	}
	for _, m := range found {
		n, err := strconv.ParseUint(m[2], 10, 31)
		if err != nil {
			r.fail(s.line.place, fmt.Sprintf("%s: the threshold %s is too large", s.line.key, m[0]),
				"use a number of connections")
		}
		if m[1] == "u" {
			s.upper = uint32(n)
		} else {
			s.lower = uint32(n)
		}
	}
	return len(found) > 0
}

// parseServerRange reads HOST[->HOST][:PORT].
func (r *reader) parseServerRange(s *realLine, text string, ipv6 bool) bool {
	l := s.line
	begin, end, ranged := strings.Cut(text, "->")
	if ranged && ipv6 {
		r.fail(l.place, fmt.Sprintf("%s: ranges support only IPv4 addresses, as in ldirectord", l.key),
			"use one line for each server")
		return false
	}
	if !ranged {
		end = begin
	}
	host, service, ok := r.splitHostPort(l, end)
	if !ok {
		return false
	}
	if service != "" {
		s.port, ok = r.parsePort(l, service)
		if !ok {
			return false
		}
	}
	last, ok := r.resolveHost(l, host, ipv6)
	if !ok {
		return false
	}
	s.first = last
	if !ranged {
		r.recordHostName(last, host)
		return true
	}

	s.first, ok = r.resolveHost(l, begin, ipv6)
	if !ok {
		return false
	}
	a, b := s.first.As4(), last.As4()
	n := int64(binary.BigEndian.Uint32(b[:])) - int64(binary.BigEndian.Uint32(a[:]))
	switch {
	case n < 0:
		r.fail(l.place, fmt.Sprintf("%s: the range %s->%s ends before it begins", l.key, s.first, last),
			"swap the two addresses")
		return false
	case n >= maxServers:
		r.fail(l.place, fmt.Sprintf("%s: the range %s->%s has %d servers; a virtual service has at most %d", l.key,
			s.first, last, n+1, maxServers),
			"use a shorter range")
		return false
	}
	s.count = int(n) + 1
	return true
}

// recordHostName records a host name that the file uses for a server.
func (r *reader) recordHostName(a netip.Addr, host string) {
	if _, err := netip.ParseAddr(host); err == nil {
		return
	}
	host = strings.ToLower(host)
	if !slices.Contains(r.names[a], host) {
		r.names[a] = append(r.names[a], host)
	}
}

// parseFallback parses a fallback= line.
func (r *reader) parseFallback(l *line, v config.Virtual) *config.RealServer {
	ipv6 := v.Is6()
	f := strings.Fields(strings.ReplaceAll(l.value, `"`, " "))
	valid := len(f) == 1 || (len(f) == 2 && forwards[f[1]] != "")
	if !valid {
		r.fail(l.place, fmt.Sprintf("%s=%s is not a server with gate, masq or ipip after it", l.key, l.value),
			"use "+l.key+"=127.0.0.1:80 gate")
		return nil
	}
	s := config.RealServer{Forward: config.ForwardRoute, Weight: 1}
	if len(f) == 2 {
		s.Forward = forwards[f[1]]
	}
	host, service, ok := r.splitHostPort(l, f[0])
	if !ok {
		return nil
	}
	var port uint16
	if service != "" {
		port, ok = r.parsePort(l, service)
		if !ok {
			return nil
		}
	}
	addr, ok := r.resolveHost(l, host, ipv6)
	if !ok {
		return nil
	}
	s.Address = netip.AddrPortFrom(addr, r.effectivePort(l, v, s.Forward, port))
	return &s
}

// effectivePort returns the port on which a server receives packets. Only NAT can change the port that
// the client used.
func (r *reader) effectivePort(l *line, v config.Virtual, how config.Forward, port uint16) uint16 {
	if how == config.ForwardNAT || port == 0 || port == v.Address.Port() {
		return port
	}
	if v.Mark != 0 {
		return 0
	}
	r.warnOnce(l.place, fmt.Sprintf("%s: without NAT the kernel sends clients to the port of the virtual service, and not to %d", l.key, port),
		fmt.Sprintf("use port %d, or masq", v.Address.Port()))
	return v.Address.Port()
}
