package haventoml

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"haven/config"
	"haven/config/configtest"
	"haven/internal/tomltext"
	"haven/problem"
)

// ignoreLines makes cmp ignore source line numbers.
var ignoreLines = cmp.Options{
	cmpopts.IgnoreFields(config.Resource{}, "Line"), cmpopts.IgnoreFields(config.FenceDevice{}, "Line"),
	cmpopts.IgnoreFields(config.Director{}, "Line"), cmpopts.IgnoreFields(config.Alert{}, "Line"),
	cmpopts.IgnoreFields(config.ServiceCheck{}, "Line"),
}

// clusterText generates a valid haven.toml with varied syntax.
func clusterText(t *rapid.T) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	maybe := func(label string) bool { return rapid.Bool().Draw(t, label) }
	pick := func(label string, from ...string) string { return rapid.SampledFrom(from).Draw(t, label) }
	line("cluster = %q", pick("cluster", "office", "a.b-c_d"))
	if maybe("profile?") {
		line("profile = %q", pick("profile", profileNames...))
	}
	if maybe("timing?") {
		k := rapid.Int64Range(10, 60000).Draw(t, "keepalive")
		d := rapid.Int64Range(3*k, config.MaxDeadtime.Milliseconds()).Draw(t, "deadtime")
		line("keepalive = \"%dms\"\ndeadtime = \"%dms\"", k, d)
		if maybe("warntime?") {
			line("warntime = \"%dms\"", rapid.Int64Range(1, d).Draw(t, "warntime"))
		}
		if maybe("initdead?") {
			line("initdead = \"%dms\"", rapid.Int64Range(d, 2*d).Draw(t, "initdead"))
		}
	}
	if maybe("top?") {
		line("port = %d\nrealtime = %t\nauto_failback = %t\nfailback_delay = \"%dus\"", rapid.IntRange(1, 9000).Draw(t, "port"),
			maybe("realtime"), maybe("auto_failback"), rapid.Int64Range(0, 1<<40).Draw(t, "failback_delay"))
	}
	nodes := rapid.IntRange(1, 9).Draw(t, "nodes")
	links := rapid.IntRange(1, 3).Draw(t, "links")
	witness := nodes > 1 && maybe("witness")
	voters := nodes
	if witness || nodes > config.MaxVoters {
		voters = min(nodes, config.MaxVoters)
	}
	if maybe("ping?") {
		line("ping = [\"10.200.0.1\", \"fd00:0200::0:1\"]")
	}
	if maybe("metrics?") {
		line("metrics = %q", pick("metrics", "", ":9694", "127.0.0.1:9001", "[::1]:65535", "localhost:9694"))
		line("page = %q", pick("page", "", ":9695", "127.0.0.1:9002"))
	}
	fenced := maybe("fencing?")
	twoNode := ""
	if voters == 2 || maybe("quorum?") {
		line("[quorum]")
		from := []string{"takeover"}
		if fenced {
			from = append(from, "fence", "")
		}
		if voters > 2 {
			from = []string{""}
		}
		if twoNode = pick("two_node", from...); twoNode != "" {
			line("two_node = %q", twoNode)
		}
		from = []string{"wait"}
		if twoNode == "takeover" || voters != 2 {
			from = append(from, "takeover")
		}
		if fenced && twoNode != "takeover" {
			from = append(from, "fence")
		}
		line("boot_alone = %q", pick("boot_alone", from...))
		if fenced && maybe("fence_delay?") {
			line("fence_delay = \"%dms\"", rapid.Int64Range(200000, 500000).Draw(t, "fence_delay"))
		}
	}
	if maybe("watchdog?") {
		line("[watchdog]\nmode = %q", pick("watchdog mode", "required", "automatic", "off"))
		if maybe("watchdog values?") {
			line("device = \"/dev/watchdog1\"\ntimeout = \"%ds\"", rapid.IntRange(2, 600).Draw(t, "watchdog timeout"))
		}
	}
	for i := range rapid.IntRange(0, 2).Draw(t, "alerts") {
		line("[alerts.%s]", tomltext.QuoteKey(fmt.Sprintf(pick("alert", "a%d", "a.%d"), i)))
		exec := maybe("alert exec?")
		if exec {
			line("exec = %s", pick("exec", `"/bin/x"`, `["/bin/x"]`, `["/bin/x", "a b", ""]`))
		}
		if !exec || maybe("alert email?") {
			line("email = %s", pick("email", `"a@b"`, `["a@b.example", "c@d"]`))
			line("%s", pick("smtp", "", `smtp = "localhost:25"`, `smtp = "m.example:465"`,
				"smtp = \"[::1]:25\"\ntls = \"required\"", "user = \"u\"\npassword_file = \"/p\"",
				"smtp = \"m.example:25\"\nuser = \"u\"\npassword_file = \"/p\"\ntls = \"implicit\"", "from = \"h@x\"\ntls = \"none\""))
		}
		if maybe("alert words?") {
			line("events = %s\nlevel = %q", pick("events", `"node"`, `["group", "order"]`), pick("level", "info", "warn", "error"))
			line("repeat = %q\ntimeout = %q", pick("repeat", "0s", "10s", "24h"), pick("alert timeout", "1s", "5m"))
		}
	}
	line("[nodes]")
	var runners, names []string
	for i := range nodes {
		var addresses []string
		for l := range links {
			if l == 1 {
				addresses = append(addresses, fmt.Sprintf("fd00:0:0:%d::%d", l, i+1))
			} else {
				addresses = append(addresses, fmt.Sprintf("10.1.%d.%d", l, i+1))
			}
		}
		name := fmt.Sprintf(pick("node name", "n%d", "N.example-%d", "node_%d"), i)
		names = append(names, name)
		switch {
		case witness && i == 0:
			line("%s = { addresses = %s, witness = true }", tomltext.QuoteKey(name), quoteList(addresses))
		case i >= config.MaxVoters:
			line("%s = { addresses = %s, votes = 0 }", tomltext.QuoteKey(name), quoteList(addresses))
		default:
			line("%s = %s", tomltext.QuoteKey(name), quoteList(addresses))
		}
		if !witness || i > 0 {
			runners = append(runners, name)
		}
	}
	if fenced {
		for i := range rapid.IntRange(1, 3).Draw(t, "devices") {
			line("[fencing.%s]\nagent = %q\ntargets = %s",
				tomltext.QuoteKey(fmt.Sprintf(pick("device", "d%d", "pdu.%d"), i)), pick("fence agent", "fence_ipmilan", "fence_apc"), quoteList(names))
			if maybe("device values?") {
				line("level = %d\naction = %q\ntimeout = \"%dms\"\nretries = %d\nmonitor = { interval = \"%ds\" }",
					rapid.IntRange(1, 9).Draw(t, "level"), pick("action", "off", "reboot"),
					rapid.IntRange(1000, 3600000).Draw(t, "fence timeout"), rapid.IntRange(0, 10).Draw(t,
						"retries"), rapid.IntRange(1, 100).Draw(t, "interval"))
			}
			if maybe("device tables?") {
				line("ports = { %s = %s }\nparams = { ip = \"10.0.9.1\", password = %s }",
					tomltext.QuoteKey(names[0]), tomltext.Quote(rapid.String().Draw(t, "port")), tomltext.Quote(rapid.String().Draw(t, "password")))
			}
		}
	}
	var defined []string
	for i := range rapid.IntRange(0, 3).Draw(t, "resources") {
		name := fmt.Sprintf(pick("resource name", "r%d", "db.%d", "ü%d"), i)
		defined = append(defined, name)
		line("[resources.%s]\nagent = %q", tomltext.QuoteKey(name), pick("agent", "systemd:db", "ocf:heartbeat:mysql", "exec", "r0"))
		if maybe("args?") {
			line("args = %s", quoteList([]string{rapid.StringN(0, 10, 20).Draw(t, "arg"), "x"}))
		}
		if maybe("params?") {
			line("params = { a = %s, \"b c\" = %s }", tomltext.Quote(rapid.String().Draw(t, "param")),
				tomltext.Quote(pick("other param", "", "\\", "\"", "\t\n")))
		}
		if maybe("times?") {
			line("start = \"%dms\"\nstop = { timeout = \"90s\" }\nmonitor = { interval = \"10s\", timeout = \"1h30m\" }",
				rapid.Int64Range(1, 1<<30).Draw(t, "start"))
		}
		if maybe("failures?") {
			line("on_failure = %q\nfailure_limit = %d\nfailure_timeout = \"%ds\"",
				pick("on_failure", append([]string{"restart", "move", "stop", "ignore", "block"}, map[bool][]string{true: {"fence"}}[fenced]...)...),
				rapid.IntRange(1, 1000).Draw(t, "failure_limit"), rapid.IntRange(0, 100000).Draw(t, "failure_timeout"))
		}
	}
	directors := directorsText(t)
	checks := serviceChecksText(t)
	line("[groups]")
	relations := []string{""}
	var everywhere string // the tables of the services that run on all nodes
	for i := range rapid.IntRange(0, 4).Draw(t, "groups") {
		first := rapid.IntRange(0, len(runners)-1).Draw(t, "first")
		words := []string{strings.Join(runners[first:min(first+rapid.IntRange(1, 3).Draw(t, "preferred"), len(runners))], ",")}
		words = append(words, fmt.Sprintf(pick("address", "10.9.0.%d/24", "IPaddr::10.9.0.%d", "2001:db8::%d/64/eth0", "IPv6addr::2001:db8::%d"), i+1))
		known := append([]string{"drbddisk::r0", "drbddisk::r1", "nginx", "Filesystem::/dev/x::/mnt", "Delay::1::2", "Delay"}, defined...)
		words = append(words, rapid.SliceOfNDistinct(rapid.SampledFrom(known), 0, 4, rapid.ID).Draw(t, "words")...)
		if i < len(directors) && maybe("director in the group") {
			words = append(words, fmt.Sprintf("10.8.%d.100", i), fmt.Sprintf("ipvs::d%d", i))
		}
		if maybe("a service on all nodes") {
			words = slices.Insert(words, 1, fmt.Sprint("u", i))
			keys := pick("its keys", "", "check = 'http'\n", "check = { unit = 'other' }\n", "agent = 'systemd:v"+fmt.Sprint(i)+"'\n")
			everywhere += fmt.Sprintf("[resources.u%d]\neverywhere = true\n%s", i, keys)
		}
		text := tomltext.Quote(strings.Join(words, pick("blank", " ", "  ", "\t")))
		name := tomltext.QuoteKey(fmt.Sprintf(pick("group name", "g%d", "10.0.0.%d/24", "x::%d"), i))
		allowed := []string{"nothing"}
		if (voters != 2 || twoNode != "takeover") && (voters != 2 || fenced || twoNode != "") {
			allowed = append(allowed, "quorum")
		}
		if fenced && (voters != 2 || twoNode != "takeover") {
			allowed = append(allowed, "fencing")
		}
		requires := pick("requires", allowed...)
		if maybe("long group") {
			line("%s = { line = %s, auto_failback = %t, requires = %q, split_brain = \"accepted\", needs = %s, nodes = %s%s }",
				name, text, maybe("group auto_failback"), requires, needsText(t, len(checks)),
				quoteList(runners[rapid.IntRange(0, first).Draw(t, "limit"):]), pick("relation", relations...))
		} else {
			line("%s = %s", name, text)
		}
		other := tomltext.Quote(strings.Trim(name, `"`))
		relations = append(relations, ", after = "+other, ", after = ["+other+"]", ", apart = [{ group = "+other+", weight = 3 }]")
	}
	b.WriteString(everywhere + strings.Join(checks, "") + strings.Join(directors, ""))
	return b.String()
}

// serviceChecksText generates valid tables [checks.c0], [checks.c1], …
func serviceChecksText(t *rapid.T) []string {
	var all []string
	for i := range rapid.IntRange(0, 4).Draw(t, "checks") {
		text := fmt.Sprintf("[checks.c%d]\n", i) + rapid.SampledFrom([]string{
			"port = 3307", "type = 'smtp'", "type = 'http'\npath = '/x'\nport = 8080\naddress = '::1'\nfall = 2",
			"type = 'mysql'\nport = 3307\nlogin = 'a'\npassword = 'b'\nbehind = '30s'", "type = 'exec'\ncommand = '/bin/x'\nuser = 'root'",
			"unit = 'mysql'", "type = 'unit'\nunit = 'run-nfs.mount'", "process = 'a b'", "interface = 'eth1'\nretry = 2",
			"route = 'default'", "route = '10.1.0.0/16'", "route = '::/0'", "file = '/run/x'",
		}).Draw(t, "service check") + "\n"
		all = append(all, text+fmt.Sprintf("interval = \"%dms\"\n", rapid.IntRange(600, 5000).Draw(t, "service interval")))
	}
	return all
}

// needsText generates a group's needs from the given number of checks.
func needsText(t *rapid.T, checks int) string {
	var all []string
	for i := range checks {
		all = append(all, rapid.SampledFrom([]string{"", fmt.Sprintf("'c%d'", i),
			fmt.Sprintf("{ check = 'c%d', weight = %d }", i, i*100+1), fmt.Sprintf("{ check = 'c%d' }", i),
			fmt.Sprintf("{ check = 'c%d', strict = true }", i)}).Draw(t, "need"))
	}
	return "[" + strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), ", ") + "]"
}

// directorsText generates valid tables [ipvs.d0], [ipvs.d1], …
func directorsText(t *rapid.T) []string {
	maybe := func(label string) bool { return rapid.Bool().Draw(t, label) }
	pick := func(label string, from ...string) string { return rapid.SampledFrom(from).Draw(t, label) }
	number := func(label string, from, to int) int { return rapid.IntRange(from, to).Draw(t, label) }
	check := func() string {
		kind := pick("check type", "tcp", "http", "https", "ping", "redis", "exec", "dns", "on")
		if kind != "exec" && maybe("short check") {
			return tomltext.Quote(kind)
		}
		fields := []string{
			"type = " + tomltext.Quote(kind), fmt.Sprintf("interval = \"%dms\"", number("check interval", 100, 100000)),
			fmt.Sprintf("fall = %d", number("fall", 1, 5)),
		}
		switch kind {
		case "http", "https":
			fields = append(fields, "path = "+tomltext.Quote("/"+pick("path", "", "a?b=c", "%20")),
				"method = "+tomltext.Quote(pick("method", "GET", "post", "OPTIONS")),
				pick("status", "status = 200", "status = '300-399'", "status = [200, '404']", "redirects = true"),
				"match = "+tomltext.Quote(pick("match", "", "^a+$", "\\d")), "expect = "+tomltext.Quote(rapid.String().Draw(t, "expect")))
		case "redis":
			fields = append(fields, "send = "+tomltext.Quote("GET "+rapid.StringN(1, 5, 10).Draw(t, "redis send")),
				"password = "+tomltext.Quote(rapid.String().Draw(t, "redis password")), "connects = 3")
		case "exec":
			fields = append(fields, "command = "+quoteList([]string{"/bin/check", pick("check argument", "", "a b", "\"", "\n")}),
				"convention = "+tomltext.Quote(pick("convention", config.Conventions...)))
		case "dns":
			fields = append(fields, "record = "+tomltext.Quote(pick("record", "a", "AAAA", "SOA")), "port = 53", "source = '10.0.0.1'")
		}
		return "{ " + strings.Join(fields, ", ") + " }"
	}
	var all []string
	for i := range number("directors", 0, 2) {
		var b strings.Builder
		line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
		line("[ipvs.d%d]", i)
		forward := pick("forward", "dr", "nat", "tun")
		line("virtual = %s\nforward = %q\nscheduler = %q\ncheck = %s", pick("virtual", fmt.Sprintf("'10.8.%d.100:80'", i),
			fmt.Sprintf("['10.8.%d.100:80', '10.8.%d.101:80/udp']", i, i)), forward, pick("scheduler", config.Schedulers...), check())
		if maybe("persistence?") {
			line("persistence = \"%ds\"\npersistence_netmask = %s\nquiescent = true",
				number("persistence", 1, 86400), pick("netmask", "24", "32", "'255.255.0.0'", "'/8'"))
		}
		servers := []string{
			tomltext.Quote(fmt.Sprintf("10.7.%d.1", i)),
			tomltext.Quote(fmt.Sprintf("10.7.%d.10-10.7.%d.%d weight=%d", i, i, number("last", 10, 20), number("weight", 0, 65535))),
		}
		if maybe("a server in full") {
			servers = append(servers, fmt.Sprintf("{ address = '10.7.%d.2:80', weight = 2, forward = 'nat', upper = %d, lower = 3, check = %s }",
				i, number("upper", 4, 1<<31-1), pick("own check", check(), "{ fall = 7 }")))
		}
		line("servers = [%s]", strings.Join(servers, ", "))
		if maybe("fallback?") {
			line("fallback = %s", pick("fallback", "'local'", "'10.7.9.9'", "'10.7.9.9:80 forward=nat weight=3'"))
		}
		if maybe("more of it") {
			line("slow_start = \"%dms\"\neverywhere = %t\nleave = %t\nquorum = 1\nhysteresis = 0\n"+
				"sync = { interface = 'eth1', id = 7 }\n[ipvs.d%d.hooks]\nserver_up = '/a'\nquorum_down = ['/b', %s]",
				number("slow_start", 0, 3600000), maybe("everywhere"), maybe("leave"), i,
				tomltext.Quote(rapid.StringMatching("[^\\x00]*").Draw(t, "hook argument")))
		}
		all = append(all, b.String())
	}
	return all
}

// TestFormatParses: the output of Format parses back to the same configuration.
func TestFormatParses(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := clusterText(t)
		l, err := Parse("drawn.toml", []byte(text))
		if err != nil {
			t.Fatalf("%s\n%v", text, err)
		}
		printed := Format(&l.Cluster)
		again, err := Parse("printed.toml", []byte(printed))
		if err != nil {
			t.Fatalf("%s\nprinted:\n%s\n%v", text, printed, err)
		}
		if d := cmp.Diff(l.Cluster, again.Cluster, ignoreLines, addresses); d != "" {
			t.Fatalf("%s\nprinted:\n%s\n%s", text, printed, d)
		}
		if l.Digest != again.Digest {
			t.Fatal("equal configurations with different digests")
		}
		if Format(&again.Cluster) != printed {
			t.Fatal("Format is not canonical")
		}
		if m, _ := Validate(&l.Cluster, config.Nowhere); len(m) > 0 {
			t.Fatalf("the file loads but fails Check: %v", m)
		}
		if d := Diff(&l.Cluster, &again.Cluster); len(d) > 0 {
			t.Fatalf("Diff of equal configurations: %v", d)
		}
	})
}

// TestFormatWritesNoDefault: without any one of its lines, the output of Format means something else.
func TestFormatWritesNoDefault(t *testing.T) {
	drawn := rapid.Custom(clusterText)
	for seed := range 10 {
		l := mustParse(t, drawn.Example(seed))
		lines := strings.SplitAfter(Format(&l.Cluster), "\n")
		for i, line := range lines {
			if !strings.Contains(line, " = ") || strings.HasPrefix(line, "requires = ") { // its default depends on the agents
				continue
			}
			shorter, err := Parse("shorter.toml", []byte(strings.Join(slices.Concat(lines[:i], lines[i+1:]), "")))
			if err == nil && shorter.Digest == l.Digest {
				t.Errorf("%q is needless in:\n%s", line, strings.Join(lines, ""))
			}
		}
	}
}

// TestFormatKeepsHandwriting: Format reproduces a file that has no needless key and no long line.
func TestFormatKeepsHandwriting(t *testing.T) {
	const text = `cluster = "office"
deadtime = "1s"
auto_failback = true

[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]

[groups]
web = "n1 10.0.0.100/24 nginx"
many = """
  n2 10.0.1.101/24/eth0 10.0.1.102/24/eth0 10.0.1.103/24/eth0 10.0.1.104/24/eth0 10.0.1.105/24/eth0 10.0.1.106/24/eth0
  10.0.1.107/24/eth0
"""

[groups.database]
line = "n1 10.0.2.101/24/eth0 10.0.2.102/24/eth0 10.0.2.103/24/eth0 10.0.2.104/24/eth0 10.0.2.105/24/eth0 db"
needs = ["proxy"]

[resources."10.0.0.100/24"]
failure_limit = 1

[resources.db]
agent = "ocf:local:database"
args = [
  "--the-first-argument-of-the-database=with-a-rather-long-value",
  "--the-second-argument-of-the-database=with-a-rather-long-value",
]

[resources.db.params]
configuration = "/srv/database/of/the/office/configuration/main.conf"
directory = "/srv/database/of/the/office/data"

[resources.nginx]
on_failure = "move"

[checks.proxy]
process = "haproxy"
`
	if d := cmp.Diff(text, Format(&mustParse(t, text).Cluster)); d != "" {
		t.Error(d)
	}
}

// An appended group does not inherit auto_failback from the file.
func TestFormatAdditionKeepsFailback(t *testing.T) {
	const nodes = "cluster = 'c'\n[nodes]\nn1 = ['10.0.0.11']\nn2 = ['10.0.0.12']\n"
	for _, top := range []bool{false, true} {
		for _, own := range []bool{false, true} {
			file := fmt.Sprintf("auto_failback = %t\n", top) + nodes
			added := mustParse(t, fmt.Sprintf("auto_failback = %t\n", own)+nodes+"[groups]\nweb = 'n1 10.0.0.100'\n")
			both := mustParse(t, file+FormatAddition(&added.Cluster, mustParse(t, file)))
			if both.Cluster.Groups[0].AutoFailback != own {
				t.Errorf("auto_failback = %t is lost in:\n%s", own, both.Source.Text)
			}
		}
	}
}

// TestDiffSeesEverything: Diff reports a change exactly when the digests differ.
func TestDiffSeesEverything(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var c [2]config.Cluster
		for i := range c {
			l, err := Parse("drawn.toml", []byte(clusterText(t)))
			if err != nil {
				t.Fatal(err)
			}
			c[i] = l.Cluster
		}
		same := c[0].Digest() == c[1].Digest()
		if d := Diff(&c[0], &c[1]); (len(d) == 0) != same {
			t.Fatalf("digests equal: %t, differences: %v\n%s", same, d, cmp.Diff(c[0], c[1], addresses))
		}
	})
}

// TestFormatOfCompleted: a configuration completed by the agents can still be printed and
// parsed. The added values appear where haven.toml has a key for them.
func TestFormatOfCompleted(t *testing.T) {
	c := mustParse(t, configtest.CompleteFile("[groups]\nweb = \"n1 10.0.0.100 drbddisk::r0 nginx\"\n")).Cluster
	for i := range c.Groups[0].Resources {
		r := &c.Groups[0].Resources[i]
		r.StartTimeout, r.StopTimeout, r.MonitorInterval = 20*time.Second, 30*time.Second, 10*time.Second
		r.Address, r.Exclusive = i == 0, i == 1
	}
	text := Format(&c)
	if !strings.Contains(text, "[resources.nginx]\nstart = { timeout = \"20s\" }") {
		t.Errorf("the times of nginx are missing:\n%s", text)
	}
	again := mustParse(t, text).Cluster
	if got := again.Groups[0].Resources[2]; got.StopTimeout != 30*time.Second || again.Groups[0].Text != c.Groups[0].Text {
		t.Errorf("read again: %+v", again.Groups[0])
	}
}

// TestFormatOfOwnTimeouts: a default that is written out would override the unit's own timeout.
func TestFormatOfOwnTimeouts(t *testing.T) {
	c := mustParse(t, configtest.CompleteFile("[groups]\nweb = \"n1 nginx\"\n")).Cluster
	r := &c.Groups[0].Resources[0]
	r.StartTimeout, r.StopTimeout, r.OwnStartTimeout = time.Minute, time.Minute, true
	again := mustParse(t, Format(&c)).Cluster.Groups[0].Resources[0]
	if again.StartTimeout != 0 || again.StopTimeout != time.Minute {
		t.Errorf("read again: %+v", again)
	}

	configured := *r
	configured.OwnStartTimeout = false
	if changes := diffResource(r, &configured); len(changes) != 1 {
		t.Errorf("setting start to the default is reported as %q", changes)
	}
}

func TestDiffOfATimeoutThatYieldsToTheUnit(t *testing.T) {
	a := config.Resource{StartTimeout: time.Minute}
	b := config.Resource{StartTimeout: time.Minute, OwnStartTimeout: true}
	if d := cmp.Diff([]string{"start timeout 1m0s → default"}, diffResource(&a, &b)); d != "" {
		t.Error(d)
	}
}

func TestDiff(t *testing.T) {
	const before = `
cluster = "office"
keepalive = "1s"
deadtime = "4s"
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
n3 = ["10.0.0.13"]
[groups]
web = "n1 10.0.0.100 nginx db"
dns = "n1 10.0.0.101"
ftp = "n1 10.0.0.102"
[resources.db]
agent = "systemd:mysql"
params = { a = "1", b = "2" }
stop = "1m"
`
	const after = `
cluster = "office"
keepalive = "500ms"
deadtime = "4s"
[quorum]
[nodes]
n2 = ["10.0.0.12"]
n1 = ["10.0.0.99"]
w1 = { addresses = ["10.0.0.14"], witness = true }
[groups]
ftp = "n1 10.0.0.102"
web = { line = "n2 10.0.0.100 db proxy", auto_failback = true }
ntp = "n1 10.0.0.103"
[resources.db]
agent = "systemd:mysql"
params = { a = "2", c = "3" }
stop = "90s"
failure_limit = 1
`
	old, new := mustParse(t, before).Cluster, mustParse(t, after).Cluster
	var got []string
	for _, c := range Diff(&old, &new) {
		got = append(got, fmt.Sprintf("%s %s: %s", c.Kind, c.Group, c.What))
	}
	want := []string{
		"settings : keepalive: 1s → 500ms",
		"settings : node n1: 10.0.0.11 → 10.0.0.99",
		"settings : node w1 added: 10.0.0.14, witness",
		"settings : node n3 removed",
		"settings : order of nodes: n1, n2 → n2, n1",
		"changed ftp: group ftp changed: nodes n1, n2, n3 → n1, n2",
		`changed web: group web changed: line "n1 10.0.0.100 nginx db" → "n2 10.0.0.100 db proxy"; ` +
			`nodes n1, n2, n3 → n2, n1; preferred nodes n1 → n2; auto_failback false → true; ` +
			`resource db: parameter a "1" → "2"; resource db: parameter b removed; resource db: ` +
			`parameter c added; resource db: stop timeout 1m0s → 1m30s; resource db: failure_limit 3 → 1; ` +
			"resource proxy added; resource nginx removed",
		"added ntp: group ntp added: n1 10.0.0.103",
		"removed dns: group dns removed",
		"settings : order of groups: web, ftp → ftp, web",
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	if d := Diff(&old, &old); d != nil {
		t.Errorf("a configuration differs from itself: %v", d)
	}
	moved := mustParse(t, strings.Replace(before, "[groups]", "\n\n[groups]", 1)).Cluster
	if d := Diff(&old, &moved); d != nil {
		t.Errorf("Diff depends on line numbers: %v", d)
	}
}

// FuzzParse: Parse never panics. Every mistake has a description, a fix and a valid line
// number. A file that loads passes Check and survives a round trip through Format.
func FuzzParse(f *testing.F) {
	f.Add("")
	f.Add(configtest.CompleteFile(""))
	f.Add("cluster = \"x\"\nprofile = 'fast'\n[nodes]\n\"a.b\" = [\n  '10.0.0.1', # one\n]\n[groups]\ng = \"\"\"\\\n a.b 10.0.0.2\"\"\"\n")
	f.Add("a.b = { c = [1, { d = 2 }], \"e\\u0041\" = '''x''' }\n[[x]]\n[[x]]\n")
	f.Add("[nodes]\nn1 = { addresses = ['fd00::1'], witness = true }\n[groups]\nx = 'n1 IPv6addr::2001:db8::1/64'\n[groups.x]\n")
	f.Add(configtest.CompleteFile("ping = ['10.0.0.1', 'fd00::1']\n[watchdog]\ntimeout = '10s'\n[quorum]\nboot_alone = 'wait'\n" +
		"boot_alone = 'fence'\nfence_delay = '20s'\n[fencing.a]\nagent = 'fence_apc'\ntargets = ['n1', 'n2']\nports = { n1 = '1' }\n" +
		"params = { password = 'x' }\nlevel = 2\naction = 'off'\ntimeout = '5s'\nretries = 0\nmonitor = { interval = '1m' }\n"))
	f.Add("[fencing.a.params]\nx = 1\n[fencing.a.ports]\n[fencing.b]\nagent = 'stonith:external/ipmi'\ntargets = 'n1'\n[watchdog]\nmode = 1\n")
	f.Add("[resources.\"ü\"]\nagent = 'x'\nargs = ['a']\nparams = { a = 'b' }\nmonitor = { interval = '1s' }\nstart = 1.5\n")
	f.Add(configtest.CompleteFile(samplePool))
	f.Add(configtest.CompleteFile("[groups]\nweb = { line = 'n1 10.0.0.100', needs = ['a', { check = 'b', weight = 5 }] }\n" +
		"dns = { line = 'n2 10.0.0.101', needs = 'a' }\n" +
		"[resources.haproxy]\neverywhere = true\n[checks.a]\ntype = 'http'\n[checks.b]\nroute = '10.1.0.0/16'\n"))
	f.Add("[checks.a]\nunit = 1\neverywhere = 'x'\nfile = 'x'\n[checks.b.c]\n[groups]\nx = { line = '', needs = [1, {}, { weight = -1 }] }\n")
	f.Add("[ipvs.a]\nvirtual = ['fwmark:1', '[2001:db8::1]:0/udp']\n" +
		"servers = ['local weight=2', { address = '10.0.0.1-10.0.0.9', check = { type = 'exec', command = '/x' } }]\n" +
		"sync = 'eth0'\npersistence_netmask = '255.0.0.0'\n[[ipvs.a.servers]]\n[ipvs.a.hooks]\nserver_up = []\n")
	f.Fuzz(func(t *testing.T, text string) {
		l, err := Parse("f", []byte(text))
		if err != nil {
			problems, ok := errors.AsType[problem.List](err)
			if !ok || len(problems) == 0 {
				t.Fatalf("%T %v", err, err)
			}
			for _, p := range problems {
				if p.Headline == "" || p.Fix == "" || p.Line > strings.Count(text, "\n")+1 || p.Line > 0 && p.Column > len(p.Excerpt)+1 {
					t.Fatalf("%+v", p)
				}
			}
			_ = err.Error()
			return
		}
		if m, _ := Validate(&l.Cluster, config.Nowhere); len(m) > 0 {
			t.Fatalf("loads but does not pass the checks: %v", m)
		}
		again, err := Parse("printed", []byte(Format(&l.Cluster)))
		if err != nil {
			t.Fatalf("%s\n%v", Format(&l.Cluster), err)
		}
		if again.Digest != l.Digest {
			t.Fatal(cmp.Diff(l.Cluster, again.Cluster, addresses))
		}
	})
}

// FuzzScan: scan never panics. In valid TOML it finds every key that the TOML library
// finds.
func FuzzScan(f *testing.F) {
	f.Add("a.b = { c = [1, { d = 2 }], \"e\\u0041\" = '''x'''}\n[[x]]\n y = 1979-05-27 07:32:00Z\n[[x]]\n[x.z]\n")
	f.Add("'a' = \"\"\"\"\" \\\"\"\"\"\"\nb=1#\n\"\\x41\\e\" = [[], [\n1,]]\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		d := newDocument("f", text)
		keys, err := decodedKeys(text)
		if err != nil {
			return
		}
		for _, k := range keys {
			found := slices.ContainsFunc(d.entries, func(e tomltext.Entry) bool {
				// Inside a list, the path from scan also includes the element's index.
				path := slices.DeleteFunc(slices.Clone(e.Path), func(p string) bool { return strings.HasPrefix(p, "[") })
				return len(path) >= len(k) && slices.Equal(path[:len(k)], k)
			})
			if !found && !slices.ContainsFunc(k, func(p string) bool { return strings.HasPrefix(p, "[") }) {
				t.Fatalf("the scan of %q misses %q: %+v", text, k, d.entries)
			}
		}
	})
}

func TestWitnessFile(t *testing.T) {
	whole, err := Parse("haven.toml", []byte(`cluster = "office"
deadtime = "3s"
[nodes]
n1 = ["10.0.0.1"]
n2 = ["10.0.0.2"]
w1 = { addresses = ["10.0.0.3"], witness = true }
[fencing.ipmi]
agent = "fence_ipmilan"
targets = ["n1", "n2"]
params = { password = "hunter2" }
[groups]
web = "n1 10.0.0.100 exec::/bin/serve::hunter2"
`))
	if err != nil {
		t.Fatal(err)
	}
	text := WitnessFile(&whole.Cluster)
	read, err := Parse("witness.toml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	if want := whole.Cluster.Public().Digest(); read.Digest != want || read.Cluster.Public().Digest() != want {
		t.Errorf("the file is not the public part:\n%s", text)
	}
	if strings.Contains(text, "hunter2") || len(read.Warnings) > 0 {
		t.Errorf("the file has a password, or warnings: %v\n%s", read.Warnings, text)
	}
}

// A long shell command is broken after each of its commands, and keeps its value.
func TestFormatBreaksShellCommands(t *testing.T) {
	script := strings.Repeat(`/etc/haven/role.sh "a b";  `, 6) + `echo "done"`
	loaded, err := Parse("", []byte("cluster = 'c'\n[nodes]\nn1 = ['10.0.0.1']\n[groups.web]\nline = 'n1 10.0.0.100'\n"+
		"hooks = { start = ['/bin/sh', '-c', '"+script+"'] }\n"))
	if err != nil {
		t.Fatal(err)
	}
	text := Format(&loaded.Cluster)
	again, err := Parse("", []byte(text))
	if err != nil || again.Cluster.Groups[0].Hooks.Start[2] != script || strings.Count(text, "\\\n") != 6 {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestFormatBreaksTheCommandOfAServer(t *testing.T) {
	loaded, err := Parse("", []byte("cluster = 'c'\n[nodes]\nn1 = ['10.0.0.1']\n[groups]\nweb = 'n1 10.0.0.100 ipvs::web'\n"+
		"[ipvs.web]\nvirtual = '10.0.0.100:80'\nservers = [{ address = '10.0.0.21:80', check = { type = 'exec', "+
		"command = ['/usr/local/lib/monitoring/check_application', '--host = [', '10.0.0.21'] } }]\n"))
	if err != nil {
		t.Fatal(err)
	}
	text := Format(&loaded.Cluster)
	again, err := Parse("", []byte(text))
	if err != nil || Format(&again.Cluster) != text || !strings.Contains(text, "command = [\n") {
		t.Errorf("%v\n%s", err, text)
	}
}
