package haventoml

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

	"haven/config"
	"haven/config/internal/ipvstext"
	"haven/internal/phrase"
	"haven/internal/tomltext"
	"haven/problem"
)

// Limits of a check.
const (
	minCheckInterval = 100 * time.Millisecond
	maxCheckInterval = 24 * time.Hour
	minCheckTimeout  = 10 * time.Millisecond
	maxCheckCount    = 1000
)

var (
	dnsRecordTypes = []string{"A", "AAAA", "ANY", "CAA", "CNAME", "DNSKEY", "DS", "MX", "NAPTR", "NS", "PTR", "SOA",
		"SRV", "TLSA", "TXT"}
	httpMethods = []string{"GET", "HEAD", "POST", "PUT", "OPTIONS"}
)

// probeValidator validates the HealthCheck of a director or a [checks.NAME].
type probeValidator struct {
	*validator
	description string // for messages: the http check of director "www"
	place       config.Locate
	from        netip.Addr // has the target's address family; invalid: unknown
}

// validateCheck validates a director's check; path is relative to the director.
func (v *directorValidator) validateCheck(c *config.HealthCheck, path ...string) {
	p := probeValidator{
		validator: v.validator, description: fmt.Sprintf("the %s check of director %q", c.Type, v.director.Name),
		place: v.below(slices.Concat([]string{"ipvs", v.director.Name}, path)...),
	}
	if len(v.director.Virtual) > 0 {
		p.from = netip.IPv4Unspecified()
		if v.director.Virtual[0].Is6() {
			p.from = netip.IPv6Unspecified()
		}
	}
	p.validateCheck(c, config.CheckTypes)
}

func (v *probeValidator) validateCheck(c *config.HealthCheck, types []config.CheckType) {
	if !slices.Contains(types, c.Type) {
		v.fail(v.place("type"), fmt.Sprintf("%q is not a valid check type", c.Type), "use a type such as tcp or http")
		return
	}
	typed := *c
	typed.Unverified = false // a type without TLS takes verify = false too
	for _, r := range checkKeys {
		if r.write(&typed) != "" && !c.Type.HasKey(r.key()) {
			v.fail(v.place(r.key()), fmt.Sprintf("%s is not valid for %s", r.key(), v.description), wrongTypeFix(r.key(), c.Type))
		}
	}
	v.add(checkKeys.check(c, v.description, v.place))
	v.validateTiming(c)
	v.validateEndpoints(c)
	v.validatePingAddresses(c)
	v.validateRequest(c)
	for i, p := range c.Also {
		place := func(path ...string) problem.Place {
			return v.place(append([]string{"also", fmt.Sprintf("[%d]", i)}, path...)...)
		}
		pageValidator := probeValidator{validator: v.validator, description: v.description, place: place}
		pageValidator.validateRequest(new(c.ForPage(p)))
	}
	v.validateSecrets(c)
	v.validateLogin(c)
	if c.Type == config.CheckExec {
		v.validateExec(c)
	}
}

func (v *probeValidator) validateExec(c *config.HealthCheck) {
	if len(c.Command) == 0 {
		v.fail(v.place("command"), v.description+" has no command", `add command = ["/etc/haven/alive.sh"]`)
	} else {
		v.validateProgram(v.place("command"), "command of "+v.description, c.Command)
	}
	if !slices.Contains(config.Conventions, c.Convention) {
		v.fail(v.place("convention"), fmt.Sprintf("convention = %q is not a valid choice", c.Convention),
			`use convention = "plain", "ldirectord" or "keepalived"`)
	}
	if c.User != "" && !isName(strings.TrimPrefix(c.User, "_"), 32) {
		v.fail(v.place("user"), fmt.Sprintf("%q is not a valid user name", c.User), `use user = "nobody", the default`)
	}
}

// wrongTypeFix suggests a fix for a key that the check's type does not use.
func wrongTypeFix(key string, on config.CheckType) string {
	types := config.CheckTypesWithKey(key)
	switch {
	case on == config.CheckTCP && slices.Contains(types, config.CheckSimpleTCP):
		return fmt.Sprintf(`use type = "simpletcp", which sends and expects, or remove %s`, key)
	case slices.Contains(types, on+"s"):
		return fmt.Sprintf(`use type = "%ss", or remove %s`, on, key)
	case len(types) <= 4:
		names := make([]string, len(types))
		for i, t := range types {
			names[i] = fmt.Sprintf("%q", t)
		}
		return fmt.Sprintf("use type = %s, or remove %s", phrase.Or(names), key)
	}
	return fmt.Sprintf("remove %s, or use another type", key)
}

func (v *probeValidator) validateTiming(c *config.HealthCheck) {
	if c.RetryDelay > 0 && c.Retry == 0 {
		v.fail(v.place("retry_delay"), v.description+" has a retry_delay without retry", "add retry = 1, or remove it")
	}
	if c.Timeout > 5*c.Interval && c.Interval >= minCheckInterval {
		v.warn(v.place("timeout"),
			fmt.Sprintf("%s has a timeout of %s and an interval of %s: a hang is detected only after the timeout, whatever the interval",
				v.description, config.FormatDuration(c.Timeout), config.FormatDuration(c.Interval)),
			"shorten the timeout or lengthen the interval")
	}
}

func (v *probeValidator) validateEndpoints(c *config.HealthCheck) {
	for key, a := range map[string]netip.Addr{"address": c.Address, "source": c.Source} {
		if a.IsValid() && !isHostAddress(a) {
			v.fail(v.place(key), fmt.Sprintf("%s of %s cannot be %s", key, v.description, a),
				`use a host address, such as "10.0.0.21"`)
		}
	}
	if !c.Source.IsValid() {
		return
	}
	if c.Address.IsValid() && c.Address.Is4() != c.Source.Is4() {
		v.fail(v.place("source"),
			fmt.Sprintf("%s has an %s source and an %s destination", v.description, ipvstext.Family(c.Source), ipvstext.Family(c.Address)),
			"use two addresses of the same family")
	} else if !c.Address.IsValid() && v.from.IsValid() && c.Source.Is6() != v.from.Is6() {
		v.fail(v.place("source"),
			fmt.Sprintf("%s has an %s source and an %s destination", v.description, ipvstext.Family(c.Source), ipvstext.Family(v.from)),
			"use an address of the same family")
	}
}

// validatePingAddresses checks the addresses of a ping check that has several.
func (v *probeValidator) validatePingAddresses(c *config.HealthCheck) {
	if len(c.Addresses) > 0 && c.Address.IsValid() {
		v.fail(v.place("addresses"), v.description+" has both address and addresses", "remove one of them")
	}
	for _, a := range c.Addresses {
		first := cmp.Or(c.Source, c.Addresses[0])
		switch {
		case !isHostAddress(a):
			v.fail(v.place("addresses"), fmt.Sprintf("%s cannot ping %s", v.description, a),
				`use a host address, such as "10.0.0.21"`)
		case a.Is4() != first.Is4():
			v.fail(v.place("addresses"), fmt.Sprintf("%s has %s and %s", v.description, first, a), "use addresses of the same family")
		}
	}
}

func (v *probeValidator) validateRequest(c *config.HealthCheck) {
	web := c.Type == config.CheckHTTP || c.Type == config.CheckHTTPS
	printable := func(key, text string) {
		if strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
			v.fail(v.place(key),
				fmt.Sprintf("%s = %q of %s contains spaces or control characters", key, text, v.description),
				"remove them; in a path, write a space as %20")
		}
	}
	if web {
		if !strings.HasPrefix(c.Path, "/") {
			v.fail(v.place("path"), fmt.Sprintf("path = %q of %s does not begin with /", c.Path, v.description),
				pathFix(c.Path))
		} else {
			printable("path", c.Path)
		}
		if !slices.Contains(httpMethods, c.Method) {
			v.fail(v.place("method"), fmt.Sprintf("method = %q of %s is not a valid choice", c.Method, v.description),
				"use method = "+strings.Join(httpMethods, ", "))
		}
		expectsBody := c.Expect != "" || c.Match != "" || c.Digest != ""
		if c.Method == "HEAD" && expectsBody {
			v.fail(v.place("method"),
				fmt.Sprintf("a HEAD response has no body, but %s expects content", v.description),
				`use method = "GET"`)
		}
	}
	v.validateSend(c)
	printable("host", c.Host)
	printable("server_name", c.ServerName)
	printable("database", c.Database)
	v.validateExpectations(c)
	v.validateReferences(c)
}

func (v *probeValidator) validateSend(c *config.HealthCheck) {
	if c.Type == config.CheckSIP && c.Send != "" && c.Send != "udp" && c.Send != "tcp" {
		v.fail(v.place("send"), fmt.Sprintf("send = %q of %s is not a valid choice", c.Send, v.description),
			`use send = "udp" or "tcp": the transport for OPTIONS`)
	}
	isLDAP := c.Type == config.CheckLDAP || c.Type == config.CheckLDAPS
	if isLDAP && c.Send != "" && !strings.Contains(c.Send, "=") {
		v.fail(v.place("send"), fmt.Sprintf("send = %q of %s is not the DN of an entry", c.Send, v.description),
			`use send = "dc=example,dc=com"`)
	}
	expectsReply := c.Expect != "" || c.Match != ""
	if expectsReply && c.Send == "" && c.Type.Request() != "" {
		v.fail(v.place("expect"), v.description+" expects a reply but sends no request", fmt.Sprintf(`add send = "…" with %s`, c.Type.Request()))
	}
}

// validateExpectations checks what the probe expects.
func (v *probeValidator) validateExpectations(c *config.HealthCheck) {
	for _, s := range c.Status {
		m := statusPattern.FindStringSubmatch(s)
		if m == nil || m[2] != "" && m[1] > m[2] {
			v.fail(v.place("status").On(s), fmt.Sprintf("%q is not an HTTP status or a range of them", s),
				`use status = ["200-299", 301]`)
		}
	}
	if c.Digest != "" && !digestPattern.MatchString(c.Digest) {
		v.fail(v.place("digest"), fmt.Sprintf("%q is not a valid digest", c.Digest),
			`use "sha256:" with 64 hex digits or "md5:" with 32: curl -s URL | sha256sum`)
	}
	if c.Match != "" {
		if _, err := regexp.Compile(c.Match); err != nil {
			v.fail(v.place("match"),
				fmt.Sprintf("match = %q of %s is not a regular expression: %v", c.Match, v.description, err),
				"use RE2 syntax; in 'single quotes', backslashes need no doubling")
		}
	}
}

// validateReferences checks the keys that name a proxy, a DNS record type or a file.
func (v *probeValidator) validateReferences(c *config.HealthCheck) {
	if c.Proxy != "" {
		host, port, ok := cutPort(c.Proxy)
		validHost := host != "" && !strings.ContainsAny(host, "/ @")
		n, err := strconv.Atoi(port)
		validPort := err == nil && n >= 1 && n <= 65535
		if !ok || !validHost || !validPort {
			v.fail(v.place("proxy"), fmt.Sprintf("%q is not a proxy address of the form host:port", c.Proxy), `use proxy = "10.0.0.8:3128"`)
		}
	}
	if c.Record != "" && !slices.Contains(dnsRecordTypes, c.Record) {
		v.fail(v.place("record"), fmt.Sprintf("record = %q is not a valid choice", c.Record),
			config.Suggest(c.Record, dnsRecordTypes, nil, "use one of these record types:"))
	}
	files := []struct{ key, path string }{
		{"ca", c.CA},
		{"password_file", c.PasswordFile},
		{"secret_file", c.SecretFile},
	}
	for _, f := range files {
		if f.path != "" && !filepath.IsAbs(f.path) {
			v.fail(v.place(f.key), fmt.Sprintf("%s = %q of %s is not an absolute path", f.key, f.path, v.description),
				fmt.Sprintf(`use %s = "/etc/haven/…"`, f.key))
		}
	}
	if c.CA != "" && !c.Verify && c.Type.HasKey("ca") {
		v.fail(v.place("ca"), v.description+" has a ca but does not verify the certificate", "use verify = true, or remove ca")
	}
}

// pathFix suggests a fix for a path without a leading /. It splits a URL into host and path.
func pathFix(path string) string {
	if u, err := url.Parse(path); err == nil && u.Host != "" {
		return fmt.Sprintf("use host = %s, path = %s", tomltext.Quote(u.Hostname()),
			tomltext.Quote("/"+strings.TrimPrefix(u.RequestURI(), "/")))
	}
	return "use path = " + tomltext.Quote("/"+path)
}

// cutPort splits host:port or [host]:port.
func cutPort(text string) (host, port string, ok bool) {
	host, port, ok = strings.CutLast(text, ":")
	if !ok {
		return text, "", false
	}
	if inner, bracket := strings.CutPrefix(host, "["); bracket {
		return strings.TrimSuffix(inner, "]"), port, strings.HasSuffix(inner, "]")
	}
	return host, port, !strings.Contains(host, ":")
}

// validateSecrets checks that each secret has only one source. No message shows a password.
func (v *probeValidator) validateSecrets(c *config.HealthCheck) {
	if c.Password != "" && c.PasswordFile != "" {
		v.fail(v.place("password_file"), v.description+" has both password and password_file",
			"remove one of them; a file with mode 0600 is safer")
	}
	if c.Secret != "" && c.SecretFile != "" {
		v.fail(v.place("secret_file"), v.description+" has both secret and secret_file",
			"remove one of them; a file with mode 0600 is safer")
	}
}

// validateLogin checks that the probe has the credentials its protocol needs.
func (v *probeValidator) validateLogin(c *config.HealthCheck) {
	password := c.Password != "" || c.PasswordFile != ""
	secret := c.Secret != "" || c.SecretFile != ""
	switch c.Type {
	case config.CheckMySQL, config.CheckPgSQL:
		needsLogin := c.Send != "" || c.Behind != 0 || password
		if needsLogin && c.Login == "" {
			v.fail(v.place("login"), v.description+" has a query or a password but no login",
				`add login = "haven", and password_file = "/etc/haven/check.pass" where it needs a password`)
		}
	case config.CheckRadius:
		if !secret {
			v.fail(v.place("secret"), v.description+" needs the server's shared secret",
				`add secret_file = "/etc/haven/radius.secret"`)
		}
		if (c.Login != "") != password {
			v.fail(v.place("login"), v.description+" needs both a login and a password, or neither",
				`add login = "haven", password_file = "/etc/haven/check.pass"; or omit both to send a Status-Server request`)
		}
	case config.CheckRedis: // a password alone is enough
	default:
		if password && c.Login == "" && c.Type.HasKey("password") {
			v.fail(v.place("login"), v.description+" has a password but no login", `add login = "…", or remove the password`)
		}
	}
	isLDAP := c.Type == config.CheckLDAP || c.Type == config.CheckLDAPS
	if isLDAP && c.Login != "" && !password {
		v.fail(v.place("login"), v.description+" has a login but no password",
			`add password_file = "/etc/haven/check.pass", or remove login to bind anonymously`)
	}
}
