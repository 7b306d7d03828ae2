package haventoml

import (
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"haven/config"
	"haven/config/configtest"
	"haven/config/consistency"
	"haven/problem"
	"haven/test/support/golden"
)

// addresses lets cmp compare netip types, which have no exported fields.
var addresses = cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{})

const samplePool = `
cluster = "office"
[nodes]
n1 = ["10.0.0.11", "192.168.9.11"]
n2 = ["10.0.0.12", "192.168.9.12"]
[groups]
web = "n2 10.0.0.100/24 ipvs::www"
[ipvs.www]                                # a director: virtual services, real servers, checks
virtual = "10.0.0.100:80"
scheduler = "rr"
forward = "dr"                            # dr, nat, tun
servers = ["10.0.0.21:80", "10.0.0.22:80 weight=2"]
check = { type = "http", path = "/test.html", expect = "Test Page", interval = "1s", timeout = "3s" }
fallback = "10.0.0.77:80"
`

func TestDirector(t *testing.T) {
	l := mustParse(t, samplePool)
	if len(l.Warnings) > 0 {
		t.Errorf("%v", l.Warnings)
	}
	port := netip.MustParseAddrPort
	want := []config.Director{{
		Name: "www", Virtual: []config.Virtual{{Protocol: "tcp", Address: port("10.0.0.100:80")}}, Scheduler: "rr", Quorum: 1, Line: 8,
		Servers:  []config.RealServer{{Address: port("10.0.0.21:80"), Forward: "dr", Weight: 1}, {Address: port("10.0.0.22:80"), Forward: "dr", Weight: 2}},
		Fallback: &config.RealServer{Address: port("10.0.0.77:80"), Forward: "dr", Weight: 1},
		Check: config.HealthCheck{
			Type: "http", Interval: time.Second, Timeout: 3 * time.Second, Fall: 1, Rise: 1, Path: "/test.html",
			Method: "GET", Expect: "Test Page",
		},
	}}
	if d := cmp.Diff(want, l.Cluster.Directors, addresses); d != "" {
		t.Error(d)
	}
	if group, resource, ok := l.Cluster.DirectorGroup("www"); group != "web" || resource != "ipvs" || !ok {
		t.Errorf("DirectorGroup returned %s/%s, %t", group, resource, ok)
	}
}

// TestDirectorInFull: every key once, in its long and its short form.
func TestDirectorInFull(t *testing.T) {
	l := mustParse(t, configtest.CompleteFile(`
[groups]
web = "n1 10.0.0.100 10.0.0.101 lb"
[resources.lb]
agent = "ipvs"
args = ["w"]
[ipvs.w]
virtual = ["10.0.0.100:80", "10.0.0.100:443", "fwmark:7", "10.0.0.101:53/udp"]
scheduler = "mh"
flags = ["port", "fallback"]
persistence = "50s"
persistence_netmask = "255.255.255.0"
forward = "nat"
servers = [
  "10.0.0.21", "10.0.0.22 weight=2 forward=tun upper=100 lower=50",
  "10.0.0.30-10.0.0.32 weight=0",
  { address = "10.0.0.40:8080", weight = 3, forward = "nat", upper = 9, lower = 3, check = { path = "/own", rise = 2 } },
  { address = "10.0.0.41", check = "ping" },
]
fallback = "local"
check = { type = "https", interval = "5s", timeout = "1500ms", fall = 3, retry = 2, retry_delay = "1s", connects = 4, `+
		`address = "10.0.0.99", port = 8443, source = "10.0.0.11", host = "www.example.com", method = "get", status = [200, "301-302"], `+
		`digest = "MD5:0123456789abcdef0123456789ABCDEF", redirects = true, `+
		`proxy = "proxy.example.com:3128", verify = true, server_name = "x", ca = "/etc/ca.pem", expect = "a", match = "b+" }
quiescent = true
quorum = 3
hysteresis = 1
slow_start = "30s"
everywhere = true
sync = "eth1"
leave = true
[ipvs.w.hooks]
server_up = "/etc/up.sh"
server_down = ["/etc/down.sh", "x"]
quorum_up = ["/etc/q.sh"]
quorum_down = ["/etc/q.sh"]
fallback = ["/etc/f.sh"]
[ipvs.six]
virtual = ["[2001:db8::100]:53/udp", "fwmark:8/ipv6"]
protocol = "udp"
one_packet = true
persistence_netmask = 64
persistence = "1m"
servers = ["2001:db8::1", "[2001:db8::2]-[2001:db8::3] weight=4"]
everywhere = true
check = { type = "dns", send = "example.com", record = "aaaa", port = 53 }
sync = { interface = "eth1" }
`)).Cluster
	port := netip.MustParseAddrPort
	check := config.HealthCheck{Type: "https", Interval: 5 * time.Second, Timeout: 1500 * time.Millisecond,
		Fall: 3, Rise: 1, Retry: 2, RetryDelay: time.Second, Connects: 4,
		Address: netip.MustParseAddr("10.0.0.99"), Port: 8443, Source: netip.MustParseAddr("10.0.0.11"),
		Path: "/", Host: "www.example.com", Method: "GET", Status: []string{"200", "301-302"},
		Digest: "md5:0123456789abcdef0123456789abcdef", Redirects: true, Proxy: "proxy.example.com:3128",
		Verify: true, ServerName: "x", CA: "/etc/ca.pem", Expect: "a", Match: "b+"}
	own := check
	own.Path, own.Rise = "/own", 2
	ping := config.DefaultCheck("ping")
	id := config.DefaultSyncID("office")
	server := func(at string, forward config.Forward, weight int) config.RealServer {
		return config.RealServer{Address: port(at), Forward: forward, Weight: weight}
	}
	want := []config.Director{{
		Name: "w", Scheduler: "mh", Flags: []string{"fallback", "port"}, Persistence: 50 * time.Second, PersistenceBits: 24, Check: check,
		Virtual: []config.Virtual{
			{Protocol: "tcp", Address: port("10.0.0.100:80")}, {Protocol: "tcp", Address: port("10.0.0.100:443")},
			{Mark: 7}, {Protocol: "udp", Address: port("10.0.0.101:53")},
		},
		Servers: []config.RealServer{server("10.0.0.21:0", "nat", 1), {Address: port("10.0.0.22:0"), Forward: "tun", Weight: 2, Upper: 100, Lower: 50},
			server("10.0.0.30:0", "nat", 0), server("10.0.0.31:0", "nat", 0), server("10.0.0.32:0", "nat", 0),
			{Address: port("10.0.0.40:8080"), Forward: "nat", Weight: 3, Upper: 9, Lower: 3, Check: &own},
			{Address: port("10.0.0.41:0"), Forward: "nat", Weight: 1, Check: &ping}},
		Fallback:  &config.RealServer{Address: port("127.0.0.1:0"), Forward: "nat", Weight: 1},
		Quiescent: true, Quorum: 3, Hysteresis: 1, SlowStart: 30 * time.Second, Everywhere: true,
		Sync: &config.ConnectionSync{Interface: "eth1", ID: id}, Leave: true,
		Hooks: config.DirectorHooks{
			ServerUp: []string{"/etc/up.sh"}, ServerDown: []string{"/etc/down.sh", "x"}, QuorumUp: []string{"/etc/q.sh"},
			QuorumDown: []string{"/etc/q.sh"}, Fallback: []string{"/etc/f.sh"},
		},
	}, {
		Name: "six", Scheduler: "wlc", Persistence: time.Minute, PersistenceBits: 64, OnePacket: true,
		Quorum: 1, Everywhere: true, Sync: &config.ConnectionSync{Interface: "eth1", ID: id},
		Virtual: []config.Virtual{{Protocol: "udp", Address: port("[2001:db8::100]:53")}, {Mark: 8, IPv6: true}},
		Servers: []config.RealServer{server("[2001:db8::1]:0", "dr", 1), server("[2001:db8::2]:0", "dr", 4), server("[2001:db8::3]:0", "dr", 4)},
		Check: config.HealthCheck{
			Type:     "dns",
			Interval: 2 * time.Second,
			Timeout:  3 * time.Second,
			Fall:     1,
			Rise:     1,
			Send:     "example.com",
			Record:   "AAAA",
			Port:     53,
		},
	}}
	if d := cmp.Diff(want, l.Directors, addresses, cmpopts.IgnoreFields(config.Director{}, "Line")); d != "" {
		t.Error(d)
	}
	again := mustParse(t, Format(&l))
	if d := cmp.Diff(l, again.Cluster, ignoreLines, addresses); d != "" {
		t.Errorf("printed:\n%s\n%s", Format(&l), d)
	}
}

// TestDirectorMistakes covers the mistakes and warnings for [ipvs.NAME].
func TestDirectorMistakes(t *testing.T) {
	testMistakes(t, "testdata/ipvs.txt")
}

// testMistakes runs a golden file in the format of testdata/mistakes.txt. Every mistake
// must have a line number.
func testMistakes(t *testing.T, path string) {
	golden.Run(t, path, func(t *testing.T, name, input string) string {
		l, err := Parse("haven.toml", []byte(configtest.CompleteFile(input)))
		if strings.HasPrefix(name, "warnings: ") {
			if err != nil {
				t.Fatalf("want only warnings, got: %v", err)
			}
			if len(l.Warnings) == 0 {
				t.Fatal("no warning found")
			}
			return l.Warnings.Error()
		}
		var problems problem.List
		if !errors.As(err, &problems) || len(problems) == 0 {
			t.Fatalf("no mistake found: %v", err)
		}
		for _, p := range problems {
			if p.Headline == "" || p.Fix == "" || p.Line == 0 {
				t.Errorf("problem without line, description or fix: %+v", p)
			}
		}
		return err.Error()
	})
}

// TestStoredWithoutDirectors: a configuration stored by a version without directors keeps
// its digest. One with directors survives a JSON round trip.
func TestStoredWithoutDirectors(t *testing.T) {
	old := mustParse(t, configtest.CompleteFile("")).Cluster
	text, err := json.Marshal(&old)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "ipvs") || strings.Contains(string(text), "with_address") {
		t.Fatalf("unused director fields change the digest: %s", text)
	}
	var stored config.Cluster
	if err := json.Unmarshal(text, &stored); err != nil {
		t.Fatal(err)
	}
	if stored.Digest() != old.Digest() || stored.Directors != nil {
		t.Errorf("%+v", stored)
	}
	full := mustParse(t, samplePool).Cluster
	if text, err = json.Marshal(&full); err != nil {
		t.Fatal(err)
	}
	stored = config.Cluster{}
	if err := json.Unmarshal(text, &stored); err != nil {
		t.Fatal(err)
	}
	if d := Diff(&full, &stored); len(d) > 0 || stored.Digest() != full.Digest() {
		t.Errorf("%v", d)
	}
}

func TestDiffDirectors(t *testing.T) {
	old := mustParse(t, samplePool).Cluster
	changed := strings.NewReplacer(`"10.0.0.21:80", "10.0.0.22:80 weight=2"`,
		`"10.0.0.22:80", "10.0.0.23:80 forward=nat"`, `"rr"`, `"wrr"`, `path = "/test.html"`, `path = "/other"`,
		`fallback = "10.0.0.77:80"`, "quorum = 2\nhooks = { server_up = \"/etc/up\" }\nsync = { id = 9 }").Replace(samplePool)
	new := mustParse(t, changed+"[ipvs.dns]\nvirtual = \"10.0.0.100:53\"\nservers = [\"10.0.0.21:53\"]\n").Cluster
	var got []string
	for _, c := range slices.Concat(Diff(&old, &new), Diff(&new, &old)) {
		got = append(got, string(c.Kind)+" "+c.Group+": "+c.What)
	}
	want := []string{
		"changed web: director www changed: scheduler rr → wrr; server 10.0.0.22:80: weight 2 → 1; " +
			"server added: 10.0.0.23:80 forward=nat; server 10.0.0.21:80 removed; fallback removed; " +
			`check: path "/test.html" → "/other"; quorum 1 → 2; sync none → { id = 9 }; hook server_up none → ["/etc/up"]`,
		"added : director dns added: 1 server for 10.0.0.100:53",
		"changed web: director www changed: scheduler wrr → rr; server added: 10.0.0.21:80; " +
			"server 10.0.0.22:80: weight 1 → 2; server 10.0.0.23:80 removed; fallback added: 10.0.0.77:80; " +
			`check: path "/other" → "/test.html"; quorum 2 → 1; sync { id = 9 } → none; hook server_up removed`,
		"removed : director dns removed",
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	secret := func(password string) config.Cluster {
		return mustParse(t, strings.Replace(strings.Replace(samplePool, `path = "/test.html", `, "", 1),
			`type = "http"`, `type = "redis", login = "x", send = "GET a", password = "`+password+`"`, 1)).Cluster
	}
	a, b := secret("one"), secret("two")
	if c := Diff(&a, &b); len(c) != 1 || strings.Contains(c[0].What, "one") ||
		strings.Contains(c[0].What, "two") || !strings.Contains(c[0].What, "password changed") {
		t.Errorf("%v", c)
	}
}

// TestWithAddress: a director counts as an address only if it has no firewall marks and all
// its virtual addresses are kernel addresses in its group.
func TestWithAddress(t *testing.T) {
	for _, c := range []struct {
		line, virtual string
		want          bool
	}{
		{"n1 10.0.0.100 ipvs::www", `"10.0.0.100:80"`, true},
		{"n1 10.0.0.100 lb", `"10.0.0.100:80"`, true},
		{"n1 ipvs::www 10.0.0.100", `"10.0.0.100:80"`, true},
		{"n1 10.0.0.100 10.0.0.101 ipvs::www", `["10.0.0.100:80", "10.0.0.101:80/udp"]`, true},
		{"n1 10.0.0.100 ipvs::www", `["10.0.0.100:80", "10.0.0.101:80"]`, false},
		{"n1 10.0.0.101 ipvs::www", `"10.0.0.100:80"`, false},
		{"n1 10.0.0.100 ipvs::www", `["10.0.0.100:80", "fwmark:1"]`, false},
		{"n1 ipvs::www", `"10.0.0.100:80"`, false},
		{"n1 10.0.0.100 ipvs::www nginx", `"10.0.0.100:80"`, false},
		{"n1 ocf:heartbeat:IPaddr2::ip=10.0.0.100 ipvs::www", `"10.0.0.100:80"`, false}, // set by a script, so it has no lifetime
		{"n1 10.0.0.100 ldirectord::www.cf", `"10.0.0.100:80"`, true},
		{"n1 ldirectord::www.cf", `"10.0.0.100:80"`, false},
		{"n1 realserver::10.0.0.100 10.0.0.100 ldirectord", `"10.0.0.100:80"`, true},
		{"n1 realserver::10.0.0.100 ldirectord", `"10.0.0.100:80"`, false},
		{"n1 10.0.0.100 ldirectord::www.cf lvsDR", `"10.0.0.100:80"`, false},
	} {
		l := mustParse(t, "cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.11\"]\n[groups]\nweb = \""+c.line+
			"\"\n[resources.lb]\nagent = \"ipvs\"\nargs = [\"www\"]\n[ipvs.www]\nvirtual = "+c.virtual+
			"\npersistence = \"5m\"\nservers = [\"10.0.0.21\"]\ncheck = \"ping\"\n").Cluster
		g := &l.Groups[0]
		if g.AddressesOnly() {
			t.Errorf("%s: AddressesOnly is true before the traits are known", c.line)
		}
		configtest.SetTraits(&l)
		for i := range g.Resources {
			g.Resources[i].Address = g.Resources[i].Address && !strings.HasPrefix(g.Resources[i].Agent, "ocf:")
		}
		_, _ = consistency.DefaultRequires(&l, config.Nowhere)
		if g.AddressesOnly() != c.want {
			t.Errorf("%s, %s: %t", c.line, c.virtual, !c.want)
		}
	}
}

// TestSettledTakeover: a group of only addresses and their director fails over from a
// cut-off node after a timeout. With an additional service it does not.
func TestSettledTakeover(t *testing.T) {
	for line, want := range map[string]bool{"n1 10.0.0.100 ipvs::www": true, "n1 10.0.0.100 ipvs::www nginx": false} {
		l := mustParse(t, "cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\nn3 = [\"10.0.0.13\"]\n[groups]\nweb = { line = \""+
			line+"\", requires = \"quorum\" }\n"+
			"[ipvs.www]\nvirtual = \"10.0.0.100:80\"\nservers = [\"10.0.0.21\"]\n")
		configtest.SetTraits(&l.Cluster)
		_, warnings := consistency.DefaultRequires(&l.Cluster, l.At)
		if (len(warnings) == 0) != want {
			t.Errorf("%s: warnings %v", line, warnings)
		}
	}
}

// TestSyncID: the ID is stable, is in the kernel's range and varies with the cluster name.
func TestSyncID(t *testing.T) {
	seen := map[int]bool{}
	for _, name := range []string{"", "office", "web", "a", "b", "c", "d", "lb.example.com"} {
		id := config.DefaultSyncID(name)
		if id < 1 || id > 255 || id != config.DefaultSyncID(name) {
			t.Errorf("%q: %d", name, id)
		}
		seen[id] = true
	}
	if len(seen) < 6 {
		t.Errorf("%d ids of 8 names", len(seen))
	}
}

// TestListedCheckKeysMatchTheFields: the TOML keys of a check match the JSON names of HealthCheck.
func TestListedCheckKeysMatchTheFields(t *testing.T) {
	source, err := os.ReadFile("../health_check.go")
	if err != nil {
		t.Fatal(err)
	}
	_, fields, _ := strings.Cut(string(source), "type HealthCheck struct {")
	fields, _, _ = strings.Cut(fields, "\n}\n")
	var keys []string
	for _, m := range regexp.MustCompile("json:\"(\\w+)").FindAllStringSubmatch(fields, -1) {
		keys = append(keys, m[1])
	}
	slices.Sort(keys)
	known := append(checkKeys.names(), "unverified") // the key verify has two fields
	slices.Sort(known)
	if d := cmp.Diff(keys, known); d != "" {
		t.Errorf("the fields of HealthCheck differ from the TOML keys: %s", d)
	}
}
