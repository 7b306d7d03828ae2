package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// checkers are keepalived's checks that have an equivalent, with their default retries and the
// time between them.
var checkers = map[string]struct {
	kind  config.CheckType
	retry int
	delay time.Duration
}{
	"TCP_CHECK":  {config.CheckTCP, 1, time.Second},
	"HTTP_GET":   {config.CheckHTTP, 1, 3 * time.Second},
	"SSL_GET":    {config.CheckHTTPS, 1, 3 * time.Second},
	"SMTP_CHECK": {config.CheckSMTP, 1, time.Second},
	"DNS_CHECK":  {config.CheckDNS, 3, 0},
	"MISC_CHECK": {config.CheckExec, 0, time.Second},
	"PING_CHECK": {config.CheckPing, 1, time.Second},
	"UDP_CHECK":  {config.CheckUDP, 1, time.Second},
}

func newCheck(kind config.CheckType) config.HealthCheck {
	return config.HealthCheck{
		Type:     kind,
		Interval: config.DefaultCheckInterval,
		Timeout:  config.DefaultCheckTimeout,
		Fall:     1,
		Rise:     1,
	}
}

const exampleExecCheck = `check = { type = "exec", command = ["/etc/haven/alive.sh"] }`

// convertServerCheck converts a real server's first supported check. Haven allows one per server.
func (r *reader) convertServerCheck(in scope, server netip.AddrPort) config.HealthCheck {
	var found *statement
	for _, s := range in[0].block {
		_, known := checkers[s.words[0]]
		switch text := s.text(); {
		case !known && !strings.HasSuffix(s.words[0], "_CHECK"):
		case !known:
			s.discard()
			r.warn(s.place, fmt.Sprintf("%s has no equivalent: it is omitted", text),
				"use a script that performs the check: "+exampleExecCheck)
		case found != nil && implies(s, found):
			found.discard()
			found = s
		case found != nil && implies(found, s):
			s.discard()
		case found != nil:
			s.discard()
			r.warn(s.place, fmt.Sprintf("in Haven a server has only one check: %s is omitted", text),
				"use a script that performs all of them: "+exampleExecCheck)
		default:
			found = s
		}
	}

	if found == nil {
		fix := `use check = "dns", "radius" or "sip", or else "udp", which only notices that the port is closed`
		if strings.EqualFold(in.last("protocol").word(1), "tcp") {
			fix = `use check = "tcp"`
		}
		r.warn(in[0].place, fmt.Sprintf("%s has a server that is not checked: it always counts as up", strings.Join(in[1].words, " ")), fix)
		return newCheck(config.CheckOn)
	}
	found.used = true
	return r.convertChecker(append(scope{found}, in...), server)
}

// implies reports whether a server that passes one check also passes another: a TCP_CHECK of the same port.
func implies(s, other *statement) bool {
	same := func(keyword string) bool { return s.last(keyword).word(1) == other.last(keyword).word(1) }
	connects := slices.Contains([]string{"HTTP_GET", "SSL_GET", "SMTP_CHECK"}, s.words[0])
	if other.words[0] != "TCP_CHECK" || !connects {
		return false
	}
	return same("connect_port") && same("connect_ip")
}

// convertChecker converts the check whose block is in[0].
func (r *reader) convertChecker(in scope, server netip.AddrPort) config.HealthCheck {
	s := in[0]
	defaults := checkers[in[0].words[0]]
	c := newCheck(defaults.kind)
	c.Interval = r.readDuration(in.last("delay_loop"), time.Minute)
	c.Timeout = r.readDuration(in.last("connect_timeout"), 5*time.Second)
	retry := in.last("retry", "nb_get_retry")
	isHTTP := c.Type == config.CheckHTTP || c.Type == config.CheckHTTPS
	if retry != nil && retry.words[0] == "nb_get_retry" && !isHTTP {
		r.warn(retry.place, fmt.Sprintf(
			"keepalived ignores nb_get_retry in %s, and retries a failed check once: Haven uses the configured value", s.words[0]), "")
	}
	c.Retry = r.readInt(retry, defaults.retry, 0, 1000)
	delay := r.readDuration(in.last("delay_before_retry"), defaults.delay)
	if c.Retry > 0 {
		c.RetryDelay = delay
	}

	r.readCheckTarget(s, &c, server)
	switch c.Type {
	case config.CheckHTTP, config.CheckHTTPS:
		r.readHTTPCheck(in, &c)
	case config.CheckSMTP:
		c.Host = s.last("helo_name").word(1)
		for _, host := range s.all("host") {
			r.readCheckTarget(host, &c, server)
		}
	case config.CheckDNS:
		c.Record = "SOA"
		c.Send = strings.TrimSuffix(s.last("name").word(1), ".")
		if t := s.last("type"); t != nil {
			c.Record = strings.ToUpper(t.word(1))
		}
	case config.CheckExec:
		r.readMiscCheck(s, &c)
	}
	return c
}

// readCheckTarget reads a probe's destination and source address.
func (r *reader) readCheckTarget(s *statement, c *config.HealthCheck, server netip.AddrPort) {
	if port := r.readInt(s.last("connect_port"), 0, 1, 65535); port != int(server.Port()) && c.Type != config.CheckPing {
		c.Port = port
	}
	for _, each := range []struct {
		s  *statement
		to *netip.Addr
	}{{s.last("connect_ip"), &c.Address}, {s.last("bindto"), &c.Source}} {
		if each.s == nil {
			continue
		}
		a, err := netip.ParseAddr(each.s.word(1))
		if err != nil {
			r.skip(each.s.place, fmt.Sprintf("%q is not an IP address", each.s.word(1)), "use "+each.s.words[0]+" 10.0.0.21")
		} else if a != server.Addr() || each.to == &c.Source {
			*each.to = a
		}
	}
}

func (r *reader) readHTTPCheck(in scope, c *config.HealthCheck) {
	c.Path = "/"
	c.Method = "GET"
	c.Host = in.last("virtualhost").word(1)
	host := c.Host
	for i, url := range in[0].all("url") {
		p := r.readURL(url, host)
		if i == 0 {
			*c = c.ForPage(p)
			continue
		}
		if p.Host == c.Host {
			p.Host = ""
		}
		c.Also = append(c.Also, p)
	}
	if c.Type == config.CheckHTTPS {
		c.ServerName = in[0].last("sni_name").word(1)
		in[0].last("enable_sni") // always on in Haven
	}
}

func (r *reader) readURL(url *statement, host string) config.Page {
	p := config.Page{
		Path: "/" + strings.TrimPrefix(url.last("path").word(1), "/"),
		Host: cmp.Or(url.last("virtualhost").word(1), host),
	}
	if status := url.last("status_code"); status != nil {
		p.Status = status.words[1:]
	}
	if digest := url.last("digest").word(1); digest != "" {
		p.Digest = "md5:" + strings.ToLower(digest)
	}
	if s := url.last("regex"); s != nil {
		options := slices.ContainsFunc(url.block, func(b *statement) bool { return strings.HasPrefix(b.words[0], "regex_") })
		if _, err := regexp.Compile(s.word(1)); err != nil || options {
			r.warn(s.place, fmt.Sprintf("%s uses PCRE syntax or regex options that Haven does not support: it is omitted", s.text()),
				"set match in the check to an RE2 expression")
		} else {
			p.Match = s.word(1)
		}
	}
	return p
}

func (r *reader) readMiscCheck(s *statement, c *config.HealthCheck) {
	c.Timeout = r.readDuration(s.last("misc_timeout"), c.Interval)
	c.Convention = config.ConventionPlain
	if s.flag("misc_dynamic") {
		c.Convention = config.ConventionKeepalived
	}
	p := r.readProgram(s.last("misc_path"), s.last("user"))
	if p == nil {
		r.skip(s.place, "MISC_CHECK has no misc_path", `use misc_path "/etc/haven/alive.sh"`)
		*c = newCheck(config.CheckOn)
		return
	}
	r.setExecCheck(p, c)
}
