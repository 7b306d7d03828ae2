package ldirectord

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// service describes a value of service=: its check type, its well-known port, and the directives
// that the check uses.
type service struct {
	check config.CheckType
	port  uint16
	uses  []string
}

var (
	httpDirectives     = []string{"request", "receive", "httpmethod", "virtualhost"}
	mailboxDirectives  = []string{"login", "passwd"}
	databaseDirectives = []string{"request", "login", "passwd", "database"}
)

var services = map[string]service{
	"http":       {config.CheckHTTP, 80, httpDirectives},
	"https":      {config.CheckHTTPS, 443, httpDirectives},
	"http_proxy": {config.CheckHTTP, 3128, httpDirectives},
	"ftp":        {config.CheckFTP, 21, []string{"request", "receive", "login", "passwd"}},
	"smtp":       {config.CheckSMTP, 25, nil},
	"submission": {config.CheckSMTP, 587, nil},
	"dns":        {config.CheckDNS, 53, []string{"request", "receive"}},
	"pop":        {config.CheckPOP, 110, mailboxDirectives},
	"pops":       {config.CheckPOPS, 995, mailboxDirectives},
	"nntp":       {config.CheckNNTP, 119, nil},
	"imap":       {config.CheckIMAP, 143, mailboxDirectives},
	"imaps":      {config.CheckIMAPS, 993, mailboxDirectives},
	"ldap":       {config.CheckLDAP, 389, []string{"request", "receive", "login", "passwd"}},
	"ldaps":      {config.CheckLDAPS, 636, []string{"request", "receive", "login", "passwd"}},
	"mysql":      {config.CheckMySQL, 3306, databaseDirectives},
	"pgsql":      {config.CheckPgSQL, 5432, databaseDirectives},
	"radius":     {config.CheckRadius, 1812, []string{"login", "passwd", "secret"}},
	"sip":        {config.CheckSIP, 5060, []string{"login"}},
	"oracle":     {config.CheckTCP, 1521, nil},
	"simpletcp":  {config.CheckSimpleTCP, 0, []string{"request", "receive"}},
	"none":       {config.CheckOn, 0, nil},
}

// ServiceForPort returns ldirectord's default service for a port, or "none".
func ServiceForPort(port uint16) string {
	for name, s := range services {
		if s.port == port && port != 0 {
			return name
		}
	}
	return "none"
}

// checkBuilder builds the health checks of one virtual service.
type checkBuilder struct {
	*reader
	b       *block
	v       config.Virtual
	service string // empty: there is no negotiate check
	pool    config.HealthCheck
	// portless means that a server of a firewall-mark service has no port to probe.
	portless bool
}

// newCheckBuilder derives the pool's health check from the directives of a virtual service.
func (r *reader) newCheckBuilder(b *block, v config.Virtual) *checkBuilder {
	c := &checkBuilder{reader: r, b: b, v: v}
	c.pool = config.HealthCheck{
		Interval: r.checkInterval(b),
		Fall:     max(cmp.Or(b.failureCount, r.global.failureCount), 1),
		Rise:     1,
		Port:     b.checkPort,
	}
	connect := cmp.Or(b.checkTimeout, b.negotiateTimeout, r.global.checkTimeout, r.global.negotiateTimeout, 5*time.Second)
	negotiate := cmp.Or(b.negotiateTimeout, b.checkTimeout, r.global.negotiateTimeout, r.global.checkTimeout, 30*time.Second)
	c.pool.Timeout = connect

	uses := []string{"checkport"}
	switch kind := cmp.Or(b.checktype, "negotiate"); kind {
	case "on", "off":
		c.pool.Type = config.CheckType(kind)
		uses = nil
	case "ping":
		c.usePing()
		uses = nil
	case "connect":
		if v.Protocol == "udp" {
			r.warnOnce(b.placeOf("checktype"),
				"a udp service cannot be checked by connecting: its servers are pinged, as ldirectord did",
				"use checktype = ping for the same effect, or checktype = negotiate with a service to query the server itself")
			c.usePing()
		} else {
			c.pool.Type = config.CheckTCP
		}
	case "external", "external-perl":
		c.useExternal(kind)
		uses = []string{"checkcommand"}
	default:
		c.pool.Timeout = negotiate
		uses = append(uses, c.useNegotiate(connect)...)
	}
	if k := c.pool.Type; k == config.CheckOn || k == config.CheckOff {
		c.pool.Port = 0
	}
	c.warnUnused(uses)
	switch {
	case c.pool.Type == config.CheckPing:
		r.hasPingCheck = true
	case b.checkCount > 1:
		r.warnOnce(b.placeOf("checkcount"), warnCheckcountUnused, fixUseFailurecount)
	}
	return c
}

const (
	warnCheckcountUnused = "checkcount affects only ping checks"
	fixUseFailurecount   = "use failurecount = 2 to remove a server after two failed checks"
)

// placeOf returns the place of a directive in the block, or else of the block.
func (b *block) placeOf(key string) problem.Place {
	if l := b.at[key]; l != nil {
		return l.place
	}
	return b.place
}

func (r *reader) checkInterval(b *block) time.Duration {
	if b.interval != 0 {
		if !r.global.fork {
			r.warnOnce(b.placeOf("checkinterval"),
				"checkinterval applies to this virtual service; without fork = yes, ldirectord used the global one", "")
		}
		return b.interval
	}
	return cmp.Or(r.global.interval, 10*time.Second)
}

func (c *checkBuilder) usePing() {
	c.pool.Type = config.CheckPing
	c.pool.Port = 0
	if n := cmp.Or(c.b.checkCount, c.global.checkCount); n > 1 {
		c.pool.Retry = n - 1
		c.warnOnce(cmp.Or(c.b.at["checkcount"], c.global.at["checkcount"]).place,
			"checkcount is treated as the number of attempts before a ping counts as failed; ldirectord calls it obsolete",
			fixUseFailurecount)
	}
}

func (c *checkBuilder) useExternal(kind string) {
	c.pool.Port = 0
	if len(c.b.command) == 0 {
		c.pool.Type = config.CheckOn
		c.warn(c.b.placeOf("checktype"),
			fmt.Sprintf("checktype = %s without checkcommand: its servers are always up (ldirectord ran /bin/true)", kind),
			"add checkcommand = /path/of/the/program")
		return
	}
	// ldirectord ran the program as root, and the program may rely on that.
	c.pool.Type = config.CheckExec
	c.pool.Convention = config.ConventionLdirectord
	c.pool.User = "root"
	c.pool.Command = slices.Clone(c.b.command)
	if arguments := len(c.b.command) - 1; arguments > 1 || arguments == 1 && c.b.command[0] != envCommand {
		c.warnOnce(c.b.placeOf("checkcommand"),
			"the words after the program are its first arguments; ldirectord used the whole value as the program's name", "")
	}
	if kind == "external-perl" {
		c.pool.Command = append([]string{"/usr/bin/perl"}, c.b.command...)
		c.warnOnce(c.b.placeOf("checktype"), "external-perl: /usr/bin/perl runs the file in a separate process with the same arguments, "+
			"and it must exit 0 if the server is healthy; ldirectord ran it in-process",
			"use checktype = external with a program")
	}
}

// useNegotiate sets up a check in the service's own protocol. It returns the directives that the
// check uses.
func (c *checkBuilder) useNegotiate(connect time.Duration) []string {
	b := c.b
	c.service = b.service
	if c.service == "" {
		c.service = ServiceForPort(c.v.Address.Port())
	}
	s := services[c.service]
	c.pool.Type = s.check
	switch {
	case c.service == "" || c.service == "none" && b.connects == 0:
		c.pool.Type = config.CheckOn
		if b.service == "" && c.service != "" {
			c.warn(b.place, fmt.Sprintf("no service is known for %s, so its servers are never checked and always up, as with ldirectord", c.v),
				"use checktype = connect, or set service to their protocol; service = none silences this warning")
		}
		return nil
	case c.service == "oracle":
		c.pool.Timeout = connect
		c.warn(b.placeOf("service"), fmt.Sprintf("%s=%s: Oracle is checked by connecting only: there is no free client for it", b.key, b.value),
			"use checktype = external with a checkcommand that runs sqlplus and exits 0 if the database is healthy")
		return nil
	case c.service == "radius" && (b.login == "" || b.password == "" || b.secret == ""):
		c.pool.Timeout = connect
		c.usePing()
		c.warn(b.place, "service radius needs login, passwd and secret; without them a server is only pinged, and stays in the pool if its daemon dies",
			`set login = "…", passwd = "…" and secret = "…", indented below virtual=`)
		return s.uses
	case c.service == "none":
		c.pool.Type = config.CheckTCP
		c.pool.Timeout = connect
		c.warn(b.placeOf("checktype"),
			fmt.Sprintf("checktype = %d: service none has nothing to negotiate, so all probes connect; in ldirectord one in %d succeeded without a check",
				b.connects, b.connects+1), "use checktype = connect")
		return nil
	}
	c.setParameters()
	if b.connects > 0 {
		c.setConnects(connect)
	}
	return s.uses
}

// setConnects applies a number as checktype. connect is the timeout that ldirectord gave to a probe that only connects.
func (c *checkBuilder) setConnects(connect time.Duration) {
	place := c.b.placeOf("checktype")
	if c.pool.Protocol() == "udp" {
		c.warn(place, fmt.Sprintf("a %s server cannot be checked by connecting: every probe negotiates", c.service), "use checktype = negotiate")
		return
	}
	c.pool.Connects = c.b.connects
	if connect != c.pool.Timeout {
		c.warn(place, fmt.Sprintf("all probes use the negotiate timeout, %s; ldirectord used %s for connect probes",
			config.FormatDuration(c.pool.Timeout), config.FormatDuration(connect)), "")
	}
}

// setParameters fills in the protocol-specific settings of the check.
func (c *checkBuilder) setParameters() {
	b, k := c.b, &c.pool
	switch k.Type {
	case config.CheckHTTP, config.CheckHTTPS:
		k.Method = cmp.Or(b.method, "GET")
		k.Host = b.host
		k.Redirects = true
		k.Path = "/"
		if b.method == "HEAD" && b.receive != nil && *b.receive != "" {
			c.fail(b.placeOf("httpmethod"),
				"httpmethod = HEAD returns no body for receive to match: no server would ever be up",
				"use httpmethod = GET, or remove receive")
		}
	case config.CheckFTP:
		k.Login, k.Password = cmp.Or(b.login, "anonymous"), cmp.Or(b.password, "ldirectord@localhost")
	case config.CheckDNS:
		if c.v.Protocol == "tcp" {
			c.warnOnce(b.place, "a dns check uses UDP, and TCP only for truncated answers; ldirectord used TCP for the servers of a tcp service",
				"use checktype = connect to check that they accept connections")
		}
	case config.CheckMySQL, config.CheckPgSQL:
		c.setSQLParameters()
	case config.CheckRadius:
		k.Login = b.login
		k.Password = b.password
		k.Secret = b.secret
	case config.CheckLDAP, config.CheckLDAPS:
		k.Login = b.login
		k.Password = b.password
		if b.login != "" && b.password == "" {
			k.Login = ""
			c.warn(b.placeOf("login"), "login has no effect without passwd: the check is anonymous, as with ldirectord", `add passwd = "…"`)
		}
	case config.CheckPOP, config.CheckPOPS, config.CheckIMAP, config.CheckIMAPS:
		k.Login = b.login
		k.Password = b.password
	case config.CheckSIP:
		k.Login = cmp.Or(b.login, "ldirectord@localhost")
		k.Send = "tcp"
		if c.v.Protocol == "udp" {
			k.Send = "udp"
		}
	}
	if slices.Contains([]config.CheckType{config.CheckLDAP, config.CheckLDAPS, config.CheckRadius}, k.Type) {
		// ldirectord also applied checktimeout to the whole of these checks.
		k.Timeout = min(k.Timeout, cmp.Or(b.checkTimeout, b.negotiateTimeout, c.global.checkTimeout,
			c.global.negotiateTimeout, 5*time.Second))
	}
	if k.Login == "" && k.Password != "" {
		k.Password = ""
		c.warn(b.placeOf("passwd"), "passwd has no effect without login", `add login = "…"`)
	}
	c.setRequestAndReceive()
}

func (c *checkBuilder) setSQLParameters() {
	b, k := c.b, &c.pool
	k.Login = b.login
	k.Password = b.password
	k.Database = b.database
	if b.login == "" {
		c.fail(b.place, fmt.Sprintf("service %s needs a login: ldirectord marked every server down without one", c.service),
			`add login = "monitor", passwd and request below virtual=; or checktype = connect`)
	}
	if b.request == nil {
		c.fail(b.place, fmt.Sprintf("service %s needs a request, a query that returns a row: ldirectord marked every server down without one", c.service),
			`add request = "SELECT 1"; or checktype = connect`)
	}
}

// setRequestAndReceive sets the pool's request and expected answer.
func (c *checkBuilder) setRequestAndReceive() {
	b, k := c.b, &c.pool
	uses := services[c.service].uses
	if b.request != nil && slices.Contains(uses, "request") {
		c.setRequest(k, b.at["request"], *b.request)
	}
	if b.receive != nil && slices.Contains(uses, "receive") {
		c.setReceive(k, b.at["receive"], *b.receive)
	}
}

// setRequest sets the page, file, name, query or text to send.
func (c *checkBuilder) setRequest(k *config.HealthCheck, l *line, request string) {
	// ldirectord adds a missing leading slash, and removes it again if the request is not a path.
	name := strings.TrimPrefix(request, "/")
	switch k.Type {
	case config.CheckHTTP, config.CheckHTTPS:
		c.setURL(k, l, request)
	case config.CheckFTP:
		k.Send = "/" + name
	case config.CheckLDAP, config.CheckLDAPS:
		if name != "" && !strings.Contains(name, "=") {
			c.warnOnce(l.place, "request has no effect, because it is not the DN of an LDAP entry", `use request = "dc=example,dc=com"`)
			name = ""
		}
		k.Send = name
	case config.CheckDNS:
		k.Send = name
		k.Record = "A"
		if a, err := netip.ParseAddr(name); err == nil {
			k.Send = a.String()
			k.Record = "PTR"
		} else if strings.HasSuffix(strings.TrimSuffix(strings.ToLower(name), "."), ".arpa") {
			k.Record = "PTR"
		}
	case config.CheckSimpleTCP:
		k.Send = strings.NewReplacer(`\r`, "\r", `\n`, "\n", `\t`, "\t").Replace(name)
	default:
		k.Send = name
	}
}

// setURL sets a path, or a full URL to fetch instead of probing the server.
func (c *checkBuilder) setURL(k *config.HealthCheck, l *line, request string) {
	if !strings.Contains(request, "://") {
		k.Path = "/" + strings.TrimPrefix(request, "/")
		if strings.ContainsAny(request, " \t") {
			c.fail(l.place, fmt.Sprintf("the request path %q contains spaces", request), "use %20 for a space")
		}
		return
	}
	u, err := url.Parse(request)
	isWebURL := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isWebURL || u.Hostname() == "" {
		c.fail(l.place, fmt.Sprintf("request: %q is not a valid URL", request),
			`use request = "http://www.example.com/alive", or a path: request = "alive"`)
		return
	}
	k.Path = cmp.Or(u.EscapedPath(), "/")
	if u.RawQuery != "" {
		k.Path += "?" + u.RawQuery
	}
	if k.Host == "" {
		k.Host = u.Host
	}
	if c.service == "http_proxy" {
		if u.Scheme != "http" {
			c.fail(l.place, "request: only http URLs can be checked through a proxy", "use request = \"http://"+u.Host+k.Path+"\"")
		}
		return // the proxy finds the host
	}

	k.Type = config.CheckType(u.Scheme)
	a, err := netip.ParseAddr(u.Hostname())
	if err != nil {
		got := c.lookup(u.Hostname())
		if got.err != nil || len(got.addrs) == 0 {
			c.fail(l.place, fmt.Sprintf("request: cannot resolve %s: %v", u.Hostname(), got.err),
				"use an address in the URL, and virtualhost = "+u.Hostname())
			return
		}
		a = got.addrs[0]
	}
	if a.Zone() != "" || a.Is4In6() || !usable(a) {
		c.fail(l.place, fmt.Sprintf("request: %s is not a valid host address", a), "")
		return
	}
	k.Address = a
	k.Port = int(services[u.Scheme].port)
	if p := u.Port(); p != "" {
		n, err := strconv.ParseUint(p, 10, 16)
		if err != nil || n == 0 {
			c.fail(l.place, fmt.Sprintf("request: %s is not a port", p), "use a number from 1 to 65535")
			return
		}
		k.Port = int(n)
	}
	c.warnOnce(l.place, "request is a full URL: that one page decides the state of every server, as with ldirectord",
		"use a path, such as request = \"alive\", to check each server individually")
}

// setReceive sets the expected reply.
func (c *checkBuilder) setReceive(k *config.HealthCheck, l *line, receive string) {
	needsRequest := k.Type == config.CheckFTP || k.Type == config.CheckLDAP || k.Type == config.CheckLDAPS
	if needsRequest && k.Send == "" && receive != "" {
		c.warnOnce(l.place, fmt.Sprintf("receive has no effect on an %s check without request; ldirectord always marked such a server down", c.service),
			"add a request")
		receive = ""
	}
	var err error
	k.Expect, k.Match, err = translatePattern(receive, k.Type == config.CheckSimpleTCP)
	if k.Type == config.CheckDNS && err == nil && receive != "" {
		c.setDNSAnswer(k, l, receive)
		return
	}
	const fix = "use a simpler expression; it may match anywhere in the response, so one keyword is usually enough"
	switch {
	case err != nil && needsRequest: // the request alone still tests such a service
		k.Expect, k.Match = "", ""
		c.warnOnce(l.place, fmt.Sprintf("receive has no effect, because RE2 does not support this Perl regular expression: %v", err), fix)
	case err != nil:
		c.fail(l.place, fmt.Sprintf("receive is a Perl regular expression that RE2 does not support: %v", err), fix)
	}
}

// setDNSAnswer sets the expected DNS answer: a complete address or host name.
func (c *checkBuilder) setDNSAnswer(k *config.HealthCheck, l *line, receive string) {
	if a, err := netip.ParseAddr(receive); err == nil {
		k.Expect = a.String()
		k.Match = "" // compared as an address
	} else if isHostName(receive) {
		k.Expect = ""
		k.Match = "^" + regexp.QuoteMeta(strings.TrimSuffix(receive, ".")) + `\.?$`
	} else {
		c.warnOnce(l.place, "receive of a dns check is treated as a regular expression; "+
			"ldirectord compared it with the whole record as it is written, and always marked such a server down",
			`use receive = "10.0.0.7", or "www.example.com"`)
	}
}

// warnUnused warns about directives that the check's type ignores.
func (c *checkBuilder) warnUnused(uses []string) {
	kind := cmp.Or(c.b.checktype, "negotiate")
	if c.service != "" {
		kind = "service " + c.service
	} else {
		kind = "checktype " + kind
	}
	for _, key := range []string{"request", "receive", "httpmethod", "virtualhost", "login", "passwd", "database", "secret", "checkport", "checkcommand"} {
		if c.b.at[key] != nil && !slices.Contains(uses, key) {
			c.warnIgnored(c.b.placeOf(key), fmt.Sprintf("%s has no effect with %s", key, kind))
		}
	}
	if l := c.b.at["service"]; l != nil && c.service == "" && c.b.checktype != "" {
		c.warnIgnored(l.place, fmt.Sprintf("service has no effect on the check with %s, except for its port", kind))
	}
}

// serverCheck returns a server's own check, or nil if the pool's check fits.
func (c *checkBuilder) serverCheck(s *realLine, server config.RealServer) *config.HealthCheck {
	k := c.pool
	k.Command = slices.Clone(k.Command)
	own := false
	if s.request != nil {
		uses := services[c.service].uses
		if c.service != "" && slices.Contains(uses, "request") {
			c.setRequest(&k, s.line, *s.request)
			own = true
		}
		if c.service != "" && slices.Contains(uses, "receive") {
			c.setReceive(&k, s.line, *s.receive)
			own = true
		}
		if !own {
			c.warnOnce(s.line.place, "request and receive of a server have no effect with this kind of check", "")
		}
	}
	// Probe the configured port, even if the kernel sends clients to another.
	portless := []config.CheckType{config.CheckPing, config.CheckExec, config.CheckOn, config.CheckOff}
	if k.Port == 0 && !slices.Contains(portless, k.Type) {
		k.Port = c.probePort(s, server)
		own = own || k.Port != 0
	}
	if c.service == "http_proxy" {
		port := cmp.Or(k.Port, int(s.port), int(c.v.Address.Port()), 3128)
		k.Proxy = netip.AddrPortFrom(server.Address.Addr(), uint16(port)).String()
		own = true
		if k.Host == "" {
			k.Host = k.Proxy
			c.warnOnce(s.line.place, "http_proxy without a full URL in request fetches a page from the proxy itself",
				`use request = "http://www.example.com/"`)
		}
		k.Address = netip.Addr{}
		k.Port = 0
	}
	if !own {
		return nil
	}
	return &k
}

// probePort returns the port to probe, or 0 for the server's own.
func (c *checkBuilder) probePort(s *realLine, server config.RealServer) int {
	usual := services[cmp.Or(c.service, c.b.service)].port
	switch {
	case s.port != 0 && s.port != server.Address.Port():
		return int(s.port)
	case s.port != 0:
	case c.v.Mark != 0 && usual != 0:
		return int(usual)
	case c.v.Mark != 0:
		c.warnOnce(s.line.place, "a server of a firewall mark has no port that could be checked",
			fmt.Sprintf("add checkport = 80, indented below %s=%s, or a port: real=%s:80 …", c.b.key, c.b.value,
				server.Address.Addr()))
		c.portless = true
	case usual != 0 && usual != c.v.Address.Port():
		c.warnOnce(s.line.place, fmt.Sprintf("a server without a port is checked on the virtual service's port %d; ldirectord used port %d, the default for %s",
			c.v.Address.Port(), usual, c.service), fmt.Sprintf("use checkport = %d, if that is intended", usual))
	}
	return 0
}
