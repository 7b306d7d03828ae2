package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/internal/phrase"
)

// MaxCheckTimeout is the longest timeout of a check.
const MaxCheckTimeout = 10 * time.Minute

// Limits of a check.
const (
	minCheckInterval = 100 * time.Millisecond
	maxCheckInterval = 24 * time.Hour
	minCheckTimeout  = 10 * time.Millisecond
	maxCheckCount    = 1000
)

// typedKey is a key that only some types of check use.
type typedKey struct {
	row[HealthCheck]
	types []CheckType
}

func onlyFor(r row[HealthCheck], types ...CheckType) typedKey { return typedKey{r, types} }

// Sets of check types that share keys.
var (
	encrypted = []CheckType{CheckHTTPS, CheckIMAPS, CheckPOPS, CheckLDAPS, CheckMySQL, CheckPgSQL}
	asking    = []CheckType{CheckFTP, CheckLDAP, CheckLDAPS, CheckMySQL, CheckPgSQL, CheckRedis} // these need send for expect to work
	answering = slices.Concat(asking, []CheckType{CheckHTTP, CheckHTTPS, CheckDNS, CheckRadius, CheckSIP, CheckSimpleTCP, CheckUDP})
	loggedIn  = []CheckType{
		CheckFTP, CheckIMAP, CheckIMAPS, CheckPOP, CheckPOPS, CheckNNTP, CheckLDAP, CheckLDAPS, CheckMySQL, CheckPgSQL,
		CheckRedis, CheckRadius,
	}
	sending  = slices.Concat(asking, []CheckType{CheckDNS, CheckSIP, CheckSimpleTCP, CheckUDP})
	withPort = without(CheckPing, CheckOn, CheckOff)
	overTCP  = without(CheckTCP, CheckUDP, CheckPing, CheckRadius, CheckExec, CheckOn, CheckOff)
	repeated = slices.Concat(without(CheckOn, CheckOff), NodeCheckTypes)
)

var (
	records = []string{"A", "AAAA", "ANY", "CAA", "CNAME", "DNSKEY", "DS", "MX", "NAPTR", "NS", "PTR", "SOA", "SRV", "TLSA", "TXT"}
	methods = []string{"GET", "HEAD", "POST", "PUT", "OPTIONS"}
)

func without(types ...CheckType) []CheckType {
	return slices.DeleteFunc(slices.Clone(CheckTypes), func(t CheckType) bool { return slices.Contains(types, t) })
}

// probeChecker validates the HealthCheck of a director or a [checks.NAME].
type probeChecker struct {
	*checker
	who   string // for messages: the http check of director "www"
	place Locate
	from  netip.Addr // has the target's address family; invalid: unknown
}

// check validates a director's check; path is relative to the director.
func (k *directorChecker) check(c *HealthCheck, path ...string) {
	p := probeChecker{
		checker: k.checker, who: fmt.Sprintf("the %s check of director %q", c.Type, k.d.Name),
		place: k.below(slices.Concat([]string{"ipvs", k.d.Name}, path)...),
	}
	if len(k.d.Virtual) > 0 {
		p.from = netip.IPv4Unspecified()
		if k.d.Virtual[0].Is6() {
			p.from = netip.IPv6Unspecified()
		}
	}
	p.check(c, CheckTypes)
}

func (k *probeChecker) check(c *HealthCheck, types []CheckType) {
	if !slices.Contains(types, c.Type) {
		k.fail(k.place("type"), fmt.Sprintf("%q is not a type of check", c.Type), "tcp, http, …")
		return
	}
	for _, r := range checkKeys {
		if r, ok := r.(typedKey); ok && r.write(c) != "" && !slices.Contains(r.types, c.Type) {
			k.fail(k.place(r.key()), fmt.Sprintf("%s does not belong to %s", r.key(), k.who), wrongTypeFix(r.key(), r.types, c.Type))
		}
	}
	k.add(checkKeys.check(c, k.who, k.place))
	k.timing(c)
	k.endpoints(c)
	k.anyAddress(c)
	k.texts(c)
	for i, p := range c.Also {
		place := func(path ...string) Place {
			return k.place(append([]string{"also", fmt.Sprintf("[%d]", i)}, path...)...)
		}
		pageValidator := probeChecker{checker: k.checker, who: k.who, place: place}
		pageValidator.texts(new(c.For(p)))
	}
	k.secrets(c)
	k.login(c)
	if c.Type == CheckExec {
		k.exec(c)
	}
}

func (k *probeChecker) exec(c *HealthCheck) {
	if len(c.Command) == 0 {
		k.fail(k.place("command"), k.who+" has no command", `command = ["/etc/haven/alive.sh"]`)
	} else {
		k.program(k.place("command"), "command of "+k.who, c.Command)
	}
	if !slices.Contains(Conventions, c.Convention) {
		k.fail(k.place("convention"), fmt.Sprintf("convention = %q is not a valid choice", c.Convention),
			`convention = "plain", "ldirectord" or "keepalived"`)
	}
	if c.User != "" && !isName(strings.TrimPrefix(c.User, "_"), 32) {
		k.fail(k.place("user"), fmt.Sprintf("%q is not the name of a user", c.User), `user = "nobody", the default`)
	}
}

// wrongTypeFix suggests a fix for a key that the check's type does not use.
func wrongTypeFix(key string, types []CheckType, on CheckType) string {
	switch {
	case on == CheckTCP && slices.Contains(types, CheckSimpleTCP):
		return fmt.Sprintf(`type = "simpletcp", which sends and expects, or leave %s out`, key)
	case slices.Contains(types, on+"s"):
		return fmt.Sprintf(`type = "%ss", or leave %s out`, on, key)
	case len(types) <= 4:
		names := make([]string, len(types))
		for i, t := range types {
			names[i] = fmt.Sprintf("%q", t)
		}
		return fmt.Sprintf("type = %s, or leave %s out", phrase.Or(names), key)
	}
	return fmt.Sprintf("leave %s out, or another type", key)
}

func (k *probeChecker) timing(c *HealthCheck) {
	if c.RetryDelay > 0 && c.Retry == 0 {
		k.fail(k.place("retry_delay"), k.who+" has a retry_delay without retry", "retry = 1, or leave it out")
	}
	if c.Timeout > 5*c.Interval && c.Interval >= minCheckInterval {
		k.warn(k.place("timeout"), fmt.Sprintf("%s has a timeout of %s and an interval of %s: a hang is detected only after the timeout, whatever the interval",
			k.who, Span(c.Timeout), Span(c.Interval)), "a shorter timeout, or a longer interval")
	}
}

func (k *probeChecker) endpoints(c *HealthCheck) {
	for key, a := range map[string]netip.Addr{"address": c.Address, "source": c.Source} {
		if a.IsValid() && !isHostAddress(a) {
			k.fail(k.place(key), fmt.Sprintf("%s of %s cannot be %s", key, k.who, a), `the address of a machine, such as "10.0.0.21"`)
		}
	}
	if !c.Source.IsValid() {
		return
	}
	if c.Address.IsValid() && c.Address.Is4() != c.Source.Is4() {
		k.fail(k.place("source"), fmt.Sprintf("%s goes from %s to %s", k.who, family(c.Source), family(c.Address)), "two addresses of one family")
	} else if !c.Address.IsValid() && k.from.IsValid() && c.Source.Is6() != k.from.Is6() {
		k.fail(k.place("source"), fmt.Sprintf("%s goes from %s to %s", k.who, family(c.Source), family(k.from)), "an address of the same family")
	}
}

// anyAddress checks the addresses of a ping check that has several.
func (k *probeChecker) anyAddress(c *HealthCheck) {
	if len(c.Addresses) > 0 && c.Address.IsValid() {
		k.fail(k.place("addresses"), k.who+" has address and addresses", "one of them")
	}
	for _, a := range c.Addresses {
		first := cmp.Or(c.Source, c.Addresses[0])
		switch {
		case !isHostAddress(a):
			k.fail(k.place("addresses"), fmt.Sprintf("%s cannot ping %s", k.who, a), `the address of a machine, such as "10.0.0.21"`)
		case a.Is4() != first.Is4():
			k.fail(k.place("addresses"), fmt.Sprintf("%s has %s and %s", k.who, first, a), "addresses of one family")
		}
	}
}

func (k *probeChecker) texts(c *HealthCheck) {
	web := c.Type == CheckHTTP || c.Type == CheckHTTPS
	printable := func(key, text string) {
		if strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
			k.fail(k.place(key), fmt.Sprintf("%s = %q of %s has spaces or control characters in it", key, text, k.who),
				"leave them out; in a path a space is %20")
		}
	}
	if web {
		if !strings.HasPrefix(c.Path, "/") {
			k.fail(k.place("path"), fmt.Sprintf("path = %q of %s does not begin with /", c.Path, k.who), pathFix(c.Path))
		} else {
			printable("path", c.Path)
		}
		if !slices.Contains(methods, c.Method) {
			k.fail(k.place("method"), fmt.Sprintf("method = %q of %s is not a valid choice", c.Method, k.who), "method = "+strings.Join(methods, ", "))
		}
		expectsBody := c.Expect != "" || c.Match != "" || c.Digest != ""
		if c.Method == "HEAD" && expectsBody {
			k.fail(k.place("method"), fmt.Sprintf("the answer to HEAD has no body, and %s expects something in it", k.who), `method = "GET"`)
		}
	}
	k.send(c)
	printable("host", c.Host)
	printable("server_name", c.ServerName)
	printable("database", c.Database)
	k.answer(c)
	k.references(c)
}

func (k *probeChecker) send(c *HealthCheck) {
	if c.Type == CheckSIP && c.Send != "" && c.Send != "udp" && c.Send != "tcp" {
		k.fail(k.place("send"), fmt.Sprintf("send = %q of %s is not a valid choice", c.Send, k.who), `send = "udp" or "tcp": the transport for OPTIONS`)
	}
	isLDAP := c.Type == CheckLDAP || c.Type == CheckLDAPS
	if isLDAP && c.Send != "" && !strings.Contains(c.Send, "=") {
		k.fail(k.place("send"), fmt.Sprintf("send = %q of %s is not the DN of an entry", c.Send, k.who), `send = "dc=example,dc=com"`)
	}
	expectsReply := c.Expect != "" || c.Match != ""
	if expectsReply && c.Send == "" && slices.Contains(asking, c.Type) {
		var what string
		switch c.Type {
		case CheckFTP:
			what = "the file to fetch"
		case CheckRedis:
			what = "the command"
		case CheckMySQL, CheckPgSQL:
			what = "the query"
		default:
			what = "the DN of an entry"
		}
		k.fail(k.place("expect"), k.who+" expects a reply but sends no request", fmt.Sprintf(`send = "…": %s`, what))
	}
}

// answer checks what the probe expects.
func (k *probeChecker) answer(c *HealthCheck) {
	for _, s := range c.Status {
		m := statusForm.FindStringSubmatch(s)
		if m == nil || m[2] != "" && m[1] > m[2] {
			k.fail(k.place("status").On(s), fmt.Sprintf("%q is not an HTTP status or a range of them", s), `status = ["200-299", 301]`)
		}
	}
	if c.Digest != "" && !digestForm.MatchString(c.Digest) {
		k.fail(k.place("digest"), fmt.Sprintf("%q is not the digest of a body", c.Digest),
			`"sha256:" and 64, or "md5:" and 32 hexadecimal digits: curl -s URL | sha256sum`)
	}
	if c.Match != "" {
		if _, err := regexp.Compile(c.Match); err != nil {
			k.fail(k.place("match"), fmt.Sprintf("match = %q of %s is not a regular expression: %v", c.Match, k.who, err),
				"an RE2 expression; '…' in single quotes needs no doubled backslashes")
		}
	}
}

// references checks the keys that name a proxy, a DNS record type or a file.
func (k *probeChecker) references(c *HealthCheck) {
	if c.Proxy != "" {
		host, port, ok := cutPort(c.Proxy)
		validHost := host != "" && !strings.ContainsAny(host, "/ @")
		n, err := strconv.Atoi(port)
		validPort := err == nil && n >= 1 && n <= 65535
		if !ok || !validHost || !validPort {
			k.fail(k.place("proxy"), fmt.Sprintf("%q is not host:port of a proxy", c.Proxy), `proxy = "10.0.0.8:3128"`)
		}
	}
	if c.Record != "" && !slices.Contains(records, c.Record) {
		k.fail(k.place("record"), fmt.Sprintf("record = %q is not a valid choice", c.Record), suggest(c.Record, records, nil, "the types of records are"))
	}
	files := []struct{ key, path string }{
		{"ca", c.CA},
		{"password_file", c.PasswordFile},
		{"secret_file", c.SecretFile},
	}
	for _, f := range files {
		if f.path != "" && !filepath.IsAbs(f.path) {
			k.fail(k.place(f.key), fmt.Sprintf("%s = %q of %s is not an absolute path", f.key, f.path, k.who), fmt.Sprintf(`%s = "/etc/haven/…"`, f.key))
		}
	}
	if c.CA != "" && !c.Verify && slices.Contains(encrypted, c.Type) {
		k.fail(k.place("ca"), k.who+" has a ca and does not verify the certificate", "verify = true, or leave ca out")
	}
}

// pathFix suggests a fix for a path without a leading /. It splits a URL into host and path.
func pathFix(path string) string {
	if u, err := url.Parse(path); err == nil && u.Host != "" {
		return fmt.Sprintf("host = %s, path = %s", quoteText(u.Hostname()), quoteText("/"+strings.TrimPrefix(u.RequestURI(), "/")))
	}
	return "path = " + quoteText("/"+path)
}

// cutPort splits host:port or [host]:port.
func cutPort(text string) (host, port string, ok bool) {
	i := strings.LastIndexByte(text, ':')
	if i < 0 {
		return text, "", false
	}
	host, port = text[:i], text[i+1:]
	if inner, bracket := strings.CutPrefix(host, "["); bracket {
		return strings.TrimSuffix(inner, "]"), port, strings.HasSuffix(inner, "]")
	}
	return host, port, !strings.Contains(host, ":")
}

// secrets checks that each secret has only one source. No message shows a password.
func (k *probeChecker) secrets(c *HealthCheck) {
	if c.Password != "" && c.PasswordFile != "" {
		k.fail(k.place("password_file"), k.who+" has a password and a password_file", "one of the two; a file with mode 0600 is safer")
	}
	if c.Secret != "" && c.SecretFile != "" {
		k.fail(k.place("secret_file"), k.who+" has a secret and a secret_file", "one of the two; a file with mode 0600 is safer")
	}
}

// login checks that the probe has the credentials its protocol needs.
func (k *probeChecker) login(c *HealthCheck) {
	password := c.Password != "" || c.PasswordFile != ""
	secret := c.Secret != "" || c.SecretFile != ""
	switch c.Type {
	case CheckMySQL, CheckPgSQL:
		needsLogin := c.Send != "" || c.Behind != 0 || password
		if needsLogin && c.Login == "" {
			k.fail(k.place("login"), k.who+" has a query or a password and no login",
				`login = "haven", and password_file = "/etc/haven/check.pass" where it needs a password`)
		}
	case CheckRadius:
		if !secret {
			k.fail(k.place("secret"), k.who+" needs the secret that it shares with the server", `secret_file = "/etc/haven/radius.secret"`)
		}
		if (c.Login != "") != password {
			k.fail(k.place("login"), k.who+" needs a login with a password, or neither",
				`login = "haven", password_file = "/etc/haven/check.pass"; without them it asks for the server's status`)
		}
	case CheckRedis: // a password alone is enough
	default:
		if password && c.Login == "" && slices.Contains(loggedIn, c.Type) {
			k.fail(k.place("login"), k.who+" has a password and no login", `login = "…", or leave the password out`)
		}
	}
	isLDAP := c.Type == CheckLDAP || c.Type == CheckLDAPS
	if isLDAP && c.Login != "" && !password {
		k.fail(k.place("login"), k.who+" has a login and no password", `password_file = "/etc/haven/check.pass", or leave login out to bind anonymously`)
	}
}
