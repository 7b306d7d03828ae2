package haventoml

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"haven/config"
	"haven/problem"
)

func (t table) pages(key string) []config.Page {
	const example = `use also = [{ path = "/shop", status = 200 }]`
	list, ok := t.values[key].([]any)
	if !ok {
		t.failType(key, t.values[key], "a list of tables", example)
	}
	var all []config.Page
	for i, v := range list {
		member := fmt.Sprintf("[%d]", i)
		values, ok := v.(map[string]any)
		if !ok {
			t.fail(t.at(key, member), fmt.Sprintf("%s contains %s; expected a table for one page", t.name(key), describeValue(v)), example)
			continue
		}
		var p config.Page
		pageKeys.read(table{reader: t.reader, path: slices.Concat(t.path, []string{key, member}), values: values}, &p)
		all = append(all, p)
	}
	return all
}

func formatPages(pages []config.Page) string {
	return "[" + joinCommas(mapSlice(pages, func(p config.Page) string { return pageKeys.write(&p).inline() })) + "]"
}

// checkAt reads a check, which is a type name or a table. A table without a type inherits from
// base; for a server that is the pool's check.
func (t table) checkAt(key string, base config.HealthCheck) config.HealthCheck {
	if !t.has(key) {
		return base
	}
	switch v := t.values[key].(type) {
	case string:
		return config.DefaultCheck(t.checkType(t.at(key), v, base.Type, config.CheckTypes))
	case map[string]any:
		nested := table{reader: t.reader, path: slices.Concat(t.path, []string{key}), values: v}
		nested.allowKeys(checkKeys.names()...)
		return nested.check(base, config.CheckTypes, config.DefaultCheck)
	default:
		t.failType(key, v, "the name of a type or a table",
			`use check = "tcp", or check = { type = "http", path = "/alive", interval = "1s" }`)
	}
	return base
}

// checkType looks up a type. It reports an unknown one and returns the closest match, so that the
// other keys can still be checked.
func (t table) checkType(where problem.Place, text string, fallback config.CheckType, known []config.CheckType) config.CheckType {
	if slices.Contains(known, config.CheckType(text)) {
		return config.CheckType(text)
	}
	names := make([]string, len(known))
	for i, c := range known {
		names[i] = string(c)
	}
	if slices.Contains(config.NodeCheckTypes, config.CheckType(text)) {
		t.fail(where, fmt.Sprintf("a check of type %s inspects the node itself, not a server", text),
			fmt.Sprintf("define it in [checks.NAME] with %[1]s = \"…\" and add it to a group's needs, or use another type: %[2]s", text,
				strings.Join(names, ", ")))
		return fallback
	}
	t.fail(where, fmt.Sprintf("%q is not a valid check type", text), config.Suggest(text, names, foreignChecks, "use one of these types:"))
	return cmp.Or(config.CheckType(foreignChecks[strings.ToLower(text)]), config.CheckType(config.Nearest(text, names)),
		fallback)
}

// foreignChecks maps check types of ldirectord and keepalived to Haven's.
var foreignChecks = map[string]string{
	"connect": "tcp", "tcp_check": "tcp", "http_get": "http", "ssl_get": "https", "dns_check": "dns",
	"smtp_check": "smtp", "misc_check": "exec",
	"external": "exec", "external-perl": "exec", "udp_check": "udp", "ping_check": "ping", "icmp": "ping",
	"pop3": "pop", "pop3s": "pops", "imap4": "imap",
	"postgres": "pgsql", "postgresql": "pgsql", "mariadb": "mysql", "none": "on", "script": "exec", "ssl": "https",
}

// checkDefaults returns a check of the given type with all defaults. The defaults depend on what is checked.
type checkDefaults func(config.CheckType) config.HealthCheck

// check reads a check's keys on top of base. Setting type resets the check to that type's defaults.
func (t table) check(base config.HealthCheck, types []config.CheckType, defaults checkDefaults) config.HealthCheck {
	c := base
	c.Status = slices.Clone(c.Status)
	c.Command = slices.Clone(c.Command)
	if t.has("type") {
		if text, ok := t.values["type"].(string); !ok {
			t.failType("type", t.values["type"], "a string", `use type = "http"`)
		} else {
			c = defaults(t.checkType(t.at("type"), text, base.Type, types))
		}
	}
	checkKeys.fill(t, &c)
	if t.has("port") && c.Port == 0 {
		t.fail(t.at("port"), "0 is not a port", "remove it to use the server's port")
	}
	return c
}

func (t table) address(key string, fallback netip.Addr) netip.Addr {
	text := t.text(key, "", "10.0.0.21")
	if text == "" && !t.has(key) {
		return fallback
	}
	a, err := netip.ParseAddr(text)
	valid := err == nil && isPlainAddress(a) && !a.IsUnspecified()
	_, isString := t.values[key].(string)
	if isString && !valid {
		t.fail(t.at(key), fmt.Sprintf("%q is not an IP address", text),
			fmt.Sprintf(`use an IP address, such as %s = "10.0.0.21"; host names are not accepted`, key))
		return fallback
	}
	return a
}

// addressList reads one or more IP addresses.
func (t table) addressList(key string) []netip.Addr {
	const example = `use addresses = ["10.0.0.1", "10.0.0.2"]`
	var all []netip.Addr
	for _, text := range oneOrMore(example)(t, key) {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, a)
		} else {
			t.fail(t.at(key), fmt.Sprintf("%q is not an IP address", text), example+"; host names are not accepted")
		}
	}
	return all
}

func formatAddressList(all []netip.Addr) string { return quoteList(mapSlice(all, netip.Addr.String)) }

// status reads the accepted HTTP codes: 200, "200-299", or a list of these.
func (t table) status(key string) []string {
	const example = `use status = ["200-299", 301]`
	list, ok := t.values[key].([]any)
	if !ok {
		list = []any{t.values[key]}
	}
	var all []string
	for _, v := range list {
		switch v := v.(type) {
		case int64:
			all = append(all, strconv.FormatInt(v, 10))
		case string:
			all = append(all, v)
		default:
			t.fail(t.at(key), fmt.Sprintf("%s contains %s; expected an HTTP status code", t.name(key), describeValue(v)), example)
		}
	}
	if len(list) == 0 {
		t.fail(t.at(key), t.name(key)+" is empty", example+`; omit it for the default`)
	}
	return all
}

var statusPattern = regexp.MustCompile(`^([1-5][0-9]{2})(?:-([1-5][0-9]{2}))?$`)

var digestPattern = regexp.MustCompile(`^(sha256:[0-9a-f]{64}|md5:[0-9a-f]{32})$`)
