package haventoml

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/config/internal/ipvstext"
	"haven/internal/tomltext"
	"haven/problem"
)

// directorTables are the keys of a director that can be tables of their own.
var directorTables = []string{"check", "fallback", "sync", "hooks"}

const directorExample = `add [ipvs.%s] with virtual = "10.0.0.100:80" and servers = ["10.0.0.21:80"] below it`

// readDirectors reads all [ipvs.NAME].
func (f *fileReader) readDirectors(cluster string) []config.Director {
	t, ok := f.subtable("ipvs", fmt.Sprintf(directorExample, "NAME"))
	if !ok {
		return nil
	}
	var directors []config.Director
	for _, name := range t.keys() {
		nested, ok := t.subtable(name, fmt.Sprintf(directorExample, tomltext.QuoteKey(name)))
		if !ok {
			// The error is already reported. Keep the director, so that groups may name it.
			directors = append(directors, f.placeholderDirector(name))
			continue
		}
		d := directorReader{file: f, table: nested}
		directors = append(directors, d.read(name, cluster))
	}
	// The same goes for a name with unquoted dots.
	for _, name := range f.intended["ipvs"] {
		directors = append(directors, f.placeholderDirector(name))
	}
	return directors
}

// placeholderDirector stands in for a director that could not be read, and suppresses follow-up errors.
func (f *fileReader) placeholderDirector(name string) config.Director {
	f.suppressed[noVirtualMessage(name)] = true
	f.suppressed[noServersMessage(name)] = true
	return config.Director{
		Name:      name,
		Scheduler: config.DefaultScheduler,
		Quorum:    1,
		Check:     config.DefaultCheck(config.CheckTCP),
	}
}

// directorReader reads one [ipvs.NAME].
type directorReader struct {
	file  *fileReader
	table table
	pool  config.Forward
	is6   bool // the first virtual service's family
}

func (d *directorReader) read(name, cluster string) config.Director {
	t := d.table
	v := config.Director{Name: name, Line: t.doc.keyAt(t.path...).Line}
	directorKeys.read(t, &v)

	before := len(d.errs())
	v.Virtual = d.readVirtual(choice(t, "protocol", "tcp", ipvstext.Protocols))
	d.file.suppressed[noVirtualMessage(name)] = len(d.errs()) > before
	d.is6 = len(v.Virtual) > 0 && v.Virtual[0].Is6()
	v.PersistenceBits = d.readNetmask()

	v.Check = t.checkAt("check", config.DefaultCheck(config.CheckTCP))
	d.pool = t.forward("forward", config.DefaultForward)
	before = len(d.errs())
	v.Servers = d.readServers(v.Check)
	serversSkipped := t.skip[joinPath(slices.Concat(t.path, []string{"servers"}))]
	d.file.suppressed[noServersMessage(name)] = len(d.errs()) > before || serversSkipped
	v.Fallback = d.readFallback()

	v.Sync = d.readSync(cluster)
	if d.file.suppressed[noServersMessage(name)] {
		d.file.suppressed[unreachableQuorumMessage(&v)] = true // servers that could not be read are not in the sum
	}
	mayUseTCP := slices.ContainsFunc(v.Virtual, func(s config.Virtual) bool { return s.Protocol == "tcp" || s.Mark != 0 })
	if !t.has("check") && len(v.Virtual) > 0 && !mayUseTCP {
		t.fail(t.at(),
			fmt.Sprintf("director %q has no check, and the default TCP check cannot test a %s server", name,
				v.Virtual[0].Protocol),
			`use check = "dns", "radius", "sip", "udp", "ping" or another type; "on" treats servers as always up`)
	}
	return v
}

func (d *directorReader) errs() problem.List { return d.table.reader.errs }

// readVirtual reads the services, one or a list.
func (d *directorReader) readVirtual(protocol string) []config.Virtual {
	t := d.table
	const example = `use virtual = "10.0.0.100:80", or ["10.0.0.100:80", "10.0.0.100:443"]`
	var texts []string
	switch v := t.values["virtual"].(type) {
	case nil:
		return nil
	case string:
		texts = []string{v}
	default:
		texts = t.texts("virtual", v, example)
	}
	var all []config.Virtual
	for i, text := range texts {
		where := t.at("virtual", fmt.Sprintf("[%d]", i))
		s, m := ipvstext.ParseVirtual(text, protocol)
		if m != nil {
			t.fail(where, m.Headline, m.Fix)
			continue
		}
		d.file.recordPath(slices.Concat(t.path, []string{"virtual", s.Text()}),
			slices.Concat(t.path, []string{"virtual", fmt.Sprintf("[%d]", i)}))
		all = append(all, s)
	}
	return all
}

// recordPath records the file path of a server or service, because list entries have no names in the
// file.
func (f *fileReader) recordPath(path, filePath []string) {
	if f.entryPaths == nil {
		f.entryPaths = map[string][]string{}
	}
	f.entryPaths[joinPath(path)] = filePath
}

func sortedSet(words []string) []string {
	slices.Sort(words)
	return slices.Compact(words)
}

// readNetmask reads the length of a prefix: 24, "/24" or "255.255.255.0". A full-length prefix gives
// zero, the default.
func (d *directorReader) readNetmask() int {
	t := d.table
	if !t.has("persistence_netmask") {
		return 0
	}
	addressBits := 32
	example := `use persistence_netmask = 24, or "255.255.255.0"`
	if d.is6 {
		addressBits = 128
		example = "use persistence_netmask = 64"
	}
	bits := -1
	switch v := t.values["persistence_netmask"].(type) {
	case int64:
		bits = t.number("persistence_netmask", 0)
	case string:
		if a, err := netip.ParseAddr(v); err == nil && a.Is4() && !d.is6 {
			bits = maskBits(a)
		} else if n, err := strconv.Atoi(strings.TrimPrefix(v, "/")); err == nil {
			bits = n
		}
	default:
		t.failType("persistence_netmask", v, "a prefix length", example)
		return 0
	}
	if bits < 1 || bits > addressBits {
		t.fail(t.at("persistence_netmask"),
			fmt.Sprintf("%v is not a netmask of 1 to %d bits", t.values["persistence_netmask"], addressBits), example)
		return 0
	}
	if bits == addressBits {
		return 0
	}
	return bits
}

// maskBits returns a netmask's prefix length, or -1 if it is not contiguous.
func maskBits(a netip.Addr) int {
	b := a.As4()
	mask := uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])
	bits := 0
	for ; mask&(1<<31) != 0; mask <<= 1 {
		bits++
	}
	if mask != 0 {
		return -1
	}
	return bits
}

const serversExample = `use servers = ["10.0.0.21:80", "10.0.0.22:80 weight=2"]`

func (d *directorReader) readServers(pool config.HealthCheck) []config.RealServer {
	t := d.table
	if !t.has("servers") {
		return nil
	}
	list, ok := t.values["servers"].([]any)
	if tables, isTableList := t.values["servers"].([]map[string]any); isTableList {
		for _, v := range tables {
			list = append(list, v)
		}
		ok = true
	}
	if !ok {
		t.failType("servers", t.values["servers"], "a list", serversExample)
		return nil
	}
	var all []config.RealServer
	for i, v := range list {
		member := fmt.Sprintf("[%d]", i)
		found, read := d.readServer(t, []string{"servers", member}, v, pool)
		if !read {
			continue
		}
		if len(all)+len(found) > ipvstext.MaxServers {
			t.fail(t.at("servers", member),
				fmt.Sprintf("director %q has more than %d servers", t.path[1], ipvstext.MaxServers),
				"use fewer servers, or several directors")
			return all
		}
		for _, s := range found {
			d.file.recordPath(slices.Concat(t.path, []string{"servers", s.String()}),
				slices.Concat(t.path, []string{"servers", member}))
		}
		all = append(all, found...)
	}
	return all
}

// readServer reads one entry, a string or a table. A range yields several servers.
func (d *directorReader) readServer(t table, key []string, value any, pool config.HealthCheck) ([]config.RealServer, bool) {
	where := t.at(key...)
	s := config.RealServer{Forward: d.pool, Weight: 1}
	var first, last netip.AddrPort
	var m *config.WordProblem
	switch v := value.(type) {
	case string:
		first, last, m = ipvstext.ParseServer(v, &s, d.is6)
	case map[string]any:
		nested := table{reader: t.reader, path: slices.Concat(t.path, key), values: v}
		before := len(d.errs())
		serverKeys.read(nested, &s)
		text := nested.text("address", "", "10.0.0.21:80")
		if !nested.has("address") {
			t.fail(where, fmt.Sprintf("a server of director %q has no address", d.table.path[1]),
				`use { address = "10.0.0.21:80" }`)
		}
		if nested.has("check") {
			own := nested.checkAt("check", pool)
			s.Check = &own
		}
		if len(d.errs()) > before {
			return nil, false
		}
		where = nested.at("address")
		first, last, m = ipvstext.ParseRange(text, d.is6)
	default:
		t.fail(where,
			fmt.Sprintf("servers of director %q contains %s; expected a server", d.table.path[1], describeValue(v)),
			serversExample)
		return nil, false
	}
	if m != nil {
		t.fail(where.On(m.Word), m.Headline, m.Fix)
		return nil, false
	}
	var all []config.RealServer
	for a := first.Addr(); ; a = a.Next() {
		one := s
		one.Address = netip.AddrPortFrom(a, first.Port())
		if s.Check != nil {
			own := *s.Check
			one.Check = &own
		}
		all = append(all, one)
		if a == last.Addr() || len(all) > ipvstext.MaxServers {
			return all, true
		}
	}
}

// connections reads a number of connections.
func (t table) connections(key string) uint32 {
	n := t.number(key, 0)
	if n < 0 {
		t.fail(t.at(key), fmt.Sprintf("%s = %d is negative", t.name(key), n),
			"use a number of connections; remove it for no limit")
		return 0
	}
	return uint32(n)
}

// readFallback reads the sorry server, which has the form of a server.
func (d *directorReader) readFallback() *config.RealServer {
	t := d.table
	if !t.has("fallback") {
		return nil
	}
	switch v := t.values["fallback"].(type) {
	case string, map[string]any:
		all, ok := d.readServer(t, []string{"fallback"}, v, config.HealthCheck{})
		if !ok {
			return nil
		}
		if len(all) > 1 {
			t.fail(t.at("fallback"), fmt.Sprintf("the fallback of director %q is a range", t.path[1]),
				`use a single server: fallback = "10.0.0.77:80"`)
			return nil
		}
		return &all[0]
	default:
		t.failType("fallback", v, "a server", `use fallback = "10.0.0.77:80", or "local" for one on the director itself`)
	}
	return nil
}

// readSync reads connection synchronisation: true, an interface, or a table.
func (d *directorReader) readSync(cluster string) *config.ConnectionSync {
	t := d.table
	if !t.has("sync") {
		return nil
	}
	s := config.ConnectionSync{ID: config.DefaultSyncID(cluster)}
	switch v := t.values["sync"].(type) {
	case bool:
		if !v {
			return nil
		}
	case string:
		s.Interface = v
		if v == "" {
			t.fail(t.at("sync"), "sync does not specify an interface",
				`use sync = true for the interface with the node's first address, or sync = "eth1"`)
		}
	case map[string]any:
		nested := table{reader: t.reader, path: slices.Concat(t.path, []string{"sync"}), values: v}
		nested.allowKeys("interface", "id")
		s.Interface = nested.text("interface", "", "eth1")
		s.ID = nested.number("id", s.ID)
	default:
		t.failType("sync", v, "true, an interface or a table",
			`use sync = true, sync = "eth1", or sync = { interface = "eth1", id = 7 }`)
		return nil
	}
	return &s
}

func (t table) hooks(key string) config.DirectorHooks {
	var h config.DirectorHooks
	sub, _ := t.subtable(key, `use hooks = { server_down = ["/etc/haven/down.sh"] }`)
	hookKeys.read(sub, &h)
	return h
}

func (t table) idleTimeouts(key string) config.IdleTimeouts {
	var idle config.IdleTimeouts
	sub, _ := t.subtable(key, `use timeouts = { tcp = "15m", tcpfin = "2m", udp = "5m" }`)
	idleKeys.read(sub, &idle)
	return idle
}

// command reads a program and its arguments. A plain string is a program without arguments.
func (t table) command(key string) []string {
	if text, ok := t.values[key].(string); ok {
		return []string{text}
	}
	words := t.texts(key, t.values[key], fmt.Sprintf(`use %s = ["/etc/haven/script", "argument"]`, key))
	if list, ok := t.values[key].([]any); ok && len(list) == 0 {
		t.fail(t.at(key), t.name(key)+" is empty", "specify a command and its arguments, or remove the key")
	}
	return words
}

// roundUpToSeconds rounds up to whole seconds.
func roundUpToSeconds(d time.Duration) time.Duration {
	return (d + time.Second - 1).Truncate(time.Second)
}

// forward reads how packets reach servers.
func (t table) forward(key string, fallback config.Forward) config.Forward {
	word, _ := t.values[key].(string)
	if name := ipvstext.ForeignForward(word); name != "" && name != word {
		t.fail(t.at(key), fmt.Sprintf("%s = %q is not a valid choice", t.name(key), word), fmt.Sprintf("use forward = %q", name))
		return config.Forward(name)
	}
	return choice(t, key, fallback, ipvstext.Forwards)
}
