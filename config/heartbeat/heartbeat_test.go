package heartbeat

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"haven/config"
	"haven/config/haventoml"
	"haven/problem"
	"haven/test/support/golden"
)

// fakeNetwork is a machine with interfaces and an /etc/hosts.
type fakeNetwork struct {
	resolve  func(ctx context.Context, name string) ([]netip.Addr, error)
	prefixes func(iface string) ([]netip.Prefix, error)
}

func (f fakeNetwork) Resolve(ctx context.Context, name string) ([]netip.Addr, error) {
	return f.resolve(ctx, name)
}

func (f fakeNetwork) Prefixes(iface string) ([]netip.Prefix, error) { return f.prefixes(iface) }

// machine builds a fakeNetwork from lines like "host 10.0.0.1" and "eth0 10.0.0.1/24".
func machine(hosts, interfaces string) fakeNetwork {
	find := func(table, key string) []string {
		var found []string
		for line := range strings.Lines(table) {
			if f := strings.Fields(line); len(f) > 1 && f[0] == key {
				found = append(found, f[1:]...)
			}
		}
		return found
	}
	return fakeNetwork{
		resolve: func(_ context.Context, name string) ([]netip.Addr, error) {
			var addrs []netip.Addr
			for _, a := range find(hosts, name) {
				addrs = append(addrs, netip.MustParseAddr(a))
			}
			if addrs == nil {
				return nil, fmt.Errorf("lookup %s: no such host", name)
			}
			return addrs, nil
		},
		prefixes: func(iface string) ([]netip.Prefix, error) {
			var prefixes []netip.Prefix
			for _, p := range find(interfaces, iface) {
				prefixes = append(prefixes, netip.MustParsePrefix(p))
			}
			if prefixes == nil {
				return nil, fmt.Errorf("interface %s: no such network interface", iface)
			}
			return prefixes, nil
		},
	}
}

// directory writes the three files, authkeys with mode 0600.
func directory(t testing.TB, hacf, haresources, authkeys string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"ha.cf": hacf, "haresources": haresources, "authkeys": authkeys} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

const goodKeys = "auth 1\n1 sha1 not-for-the-terminal\n"

// pair is n1 and n2 on eth0 and eth1, seen from n1.
var pair = machine("n1 10.0.0.11\nn1 10.1.0.11\nn2 10.0.0.12\nn2 10.1.0.12\nn1 fd00::11\nn2 fd00::12\n",
	"eth0 10.0.0.11/24 fe80::1/64 fd00::11/64\neth1 10.1.0.11/24")

func load(t testing.TB, hacf, haresources string) *haventoml.Loaded {
	t.Helper()
	l, err := Load(directory(t, hacf, haresources, goodKeys), Options{Node: "n1", Network: pair})
	if err != nil {
		t.Fatalf("%s\n%v", hacf, err)
	}
	return l
}

const base = "node n1 n2\nbcast eth0\nauto_failback on\n"

// TestPublished loads the files of a real pair of LVS directors, byte for byte, as
// each of its two nodes does.
func TestPublished(t *testing.T) {
	var files [3]string
	for i, name := range []string{"ha.cf", "haresources", "authkeys"} {
		text, err := os.ReadFile(filepath.Join("testdata/directors", name))
		if err != nil {
			t.Fatal(err)
		}
		files[i] = string(text)
	}
	dir := directory(t, files[0], files[1], files[2])
	const hosts = "localhost 127.0.0.1\nlvsdr 172.16.3.75\nha01 10.1.1.3\nha02 10.1.1.2\nlvsdrbak 172.16.3.73\n"
	var loaded []*haventoml.Loaded
	for _, node := range []struct{ name, addresses string }{
		// The first director holds the service address and a second one of its own.
		{"LVSDR", "eth0 172.16.3.75/24 172.16.3.76/24 10.1.1.3/24"},
		{"lvsdrbak", "eth0 172.16.3.73/24"},
	} {
		l, err := Load(dir, Options{Node: node.name, Network: machine(hosts, node.addresses)})
		if err != nil {
			t.Fatalf("on %s: %v", node.name, err)
		}
		loaded = append(loaded, l)
	}
	want := config.Cluster{
		Name: "linux-ha", Profile: "classic",
		Keepalive: 2 * time.Second, Deadtime: 30 * time.Second, Warntime: 10 * time.Second, Initdead: 2 * time.Minute,
		Port: 694, Realtime: true, TwoNode: config.Takeover, BootAlone: config.BootTakeover,
		Nodes: []config.Node{
			{Name: "lvsdr", Addresses: []string{"172.16.3.75"}, Votes: 1},
			{Name: "lvsdrbak", Addresses: []string{"172.16.3.73"}, Votes: 1},
		},
		Groups: []config.Group{{
			Name: "IPaddr::172.16.3.76", Nodes: []string{"lvsdr", "lvsdrbak"}, Preferred: 1, AutoFailback: true, Requires: config.RequiresNothing,
			Text: "lvsdr IPaddr::172.16.3.76 ldirectord lvsDR",
			Resources: []config.Resource{
				{Name: "172.16.3.76", Agent: "IPaddr", Args: []string{"172.16.3.76"},
					OnFailure: "restart", FailureLimit: 3, FailureTimeout: 10 * time.Minute, Line: 1},
				{Name: "ldirectord", Agent: "ldirectord", OnFailure: "restart", FailureLimit: 3, FailureTimeout: 10 * time.Minute, Line: 1},
				{Name: "lvsDR", Agent: "lvsDR", OnFailure: "restart", FailureLimit: 3, FailureTimeout: 10 * time.Minute, Line: 1},
			},
		}},
	}
	if d := cmp.Diff(want, loaded[0].Cluster); d != "" {
		t.Error(d)
	}
	if loaded[0].Digest != loaded[1].Digest {
		t.Error("the two nodes load different configurations")
	}
	if keys, err := Keys(dir); err != nil || len(keys[0]) != 32 || loaded[0].Node != "lvsdr" {
		t.Errorf("keys %x, %v; node %q", keys, err, loaded[0].Node)
	}
	var warned []string
	for _, w := range loaded[0].Warnings {
		warned = append(warned, fmt.Sprintf("%s:%d", filepath.Base(w.File), w.Line))
	}
	if d := cmp.Diff([]string{"ha.cf:1", "ha.cf:2", "ha.cf:3", "ha.cf:13"}, warned); d != "" {
		t.Errorf("warnings: %s\n%v", d, loaded[0].Warnings)
	}
	again := haventoml.Format(&loaded[0].Cluster)
	l, err := haventoml.Parse("haven.toml", []byte(again))
	if err != nil {
		t.Fatalf("printed as haven.toml:\n%s\n%v", again, err)
	}
	if d := cmp.Diff(loaded[0].Cluster, l.Cluster, cmpopts.IgnoreFields(config.Resource{}, "Line")); d != "" {
		t.Error(d)
	}
}

// TestFiles: every mistake and every warning, as an operator sees it. A case's
// name begins with the file it is about.
func TestFiles(t *testing.T) {
	golden.Run(t, "testdata/files.txt", func(t *testing.T, name, input string) string {
		hacf, haresources, authkeys := base, "n1 10.0.0.100\n", goodKeys
		switch kind, _, _ := strings.Cut(name, ":"); kind {
		case "ha.cf":
			hacf = input
		case "ha.cf+": // appended to a valid ha.cf
			hacf = base + input
		case "haresources":
			haresources = input
		case "authkeys":
			authkeys = input
		default:
			t.Fatalf("a case is about ha.cf, ha.cf+, haresources or authkeys, not %q", kind)
		}
		dir := directory(t, hacf, haresources, authkeys)
		l, err := Load(dir, Options{Node: "n1", Network: pair})
		var out string
		if err != nil {
			if !errors.As(err, new(problem.List)) {
				t.Fatal(err)
			}
			out = "refused\n" + err.Error()
		} else {
			out = "accepted\n" + l.Warnings.Error()
			if strings.HasPrefix(name, "authkeys") {
				keys, _ := Keys(dir) // Load has accepted them
				out += fmt.Sprintf("\n%d keys", len(keys))
			}
		}
		if strings.Contains(out, "not-for-the-terminal") {
			t.Error("a secret is printed")
		}
		return strings.ReplaceAll(out, dir+"/", "")
	})
}

// TestTimes covers the syntax of durations in ha.cf.
func TestTimes(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"2": 2 * time.Second, "0.5": 500 * time.Millisecond, ".25": 250 * time.Millisecond, "500ms": 500 * time.Millisecond,
		"500msec": 500 * time.Millisecond, "1500000us": 1500 * time.Millisecond,
		"1499us": time.Millisecond, "1500us": 2 * time.Millisecond, "2.": 2 * time.Second,
	} {
		if got, err := parseTime(text); err != nil || got != want {
			t.Errorf("%s: %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "s", "2s", "2sec", "2min", "2m", "2h", "-1", "1.2.3", "1e3", "ms", "99999999999", "1 ms", "NaN", "Inf"} {
		if got, err := parseTime(text); err == nil {
			t.Errorf("%q is treated as %v", text, got)
		}
	}
}

// TestCluster checks how ha.cf directives map to config.Cluster.
func TestCluster(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name, hacf string
		want       func(*config.Cluster)
	}{
		{"defaults", base, func(c *config.Cluster) {}},
		{"times", base + "keepalive 500ms\ndeadtime 5\nwarntime 3\ninitdead 60\n", func(c *config.Cluster) {
			c.Keepalive, c.Deadtime, c.Warntime, c.Initdead = 500*ms, 5000*ms, 3000*ms, 60000*ms
		}},
		{"warntime and initdead follow deadtime", base + "deadtime 8\n", func(c *config.Cluster) {
			c.Deadtime, c.Warntime, c.Initdead = 8000*ms, 4000*ms, 16000*ms
		}},
		{"initdead of a short deadtime", base + "deadtime 4\n", func(c *config.Cluster) {
			c.Deadtime, c.Warntime, c.Initdead = 4000*ms, 2000*ms, 12000*ms
		}},
		{"the last value of a line counts", base + "deadtime 30 60\n", func(c *config.Cluster) {
			c.Deadtime, c.Warntime, c.Initdead = 60000*ms, 30000*ms, 60000*ms
		}},
		{"the last line counts", base + "deadtime 40\ndeadtime 60\n", func(c *config.Cluster) {
			c.Deadtime, c.Warntime, c.Initdead = 60000*ms, 30000*ms, 60000*ms
		}},
		{"deadtime between two and three keepalives", base + "keepalive 2\ndeadtime 5\n", func(c *config.Cluster) {
			c.Keepalive, c.Deadtime, c.Warntime, c.Initdead = 1666*ms, 5000*ms, 2500*ms, 12000*ms
		}},
		{"warntime beyond deadtime", base + "warntime 60\n", func(c *config.Cluster) { c.Warntime = 30000 * ms }},
		{"commas, tabs, CRLF, comments", "\tnode N1,n2 # both\r\n\f bcast eth0,eth1\r\n#udpport 1\n auto_failback OFF#on\n", func(c *config.Cluster) {
			c.Nodes[0].Addresses = []string{"10.0.0.11", "10.1.0.11"}
			c.Nodes[1].Addresses = []string{"10.0.0.12", "10.1.0.12"}
			c.Groups[0].AutoFailback = false
		}},
		{"a comment is no value", base + "auto_failback#on\n", nil},
		{"several node lines", "node n1\nnode n2\nbcast eth0\nauto_failback on\n", func(c *config.Cluster) {}},
		{"port, name, realtime", "udpport 1694\ncluster office\nrealtime off\n" + base, func(c *config.Cluster) {
			c.Port, c.Name, c.Realtime = 1694, "office", false
		}},
		{"failback off", "node n1 n2\nbcast eth0\nauto_failback off\n", func(c *config.Cluster) { c.Groups[0].AutoFailback = false }},
		{"failback legacy", "node n1 n2\nbcast eth0\nauto_failback legacy\n", func(c *config.Cluster) {}},
		{"failback unset", "node n1 n2\nbcast eth0\n", func(c *config.Cluster) {}},
		{"nice_failback on", "node n1 n2\nbcast eth0\nnice_failback on\n", func(c *config.Cluster) { c.Groups[0].AutoFailback = false }},
		{"nice_failback off", "node n1 n2\nbcast eth0\nnice_failback off\n", func(c *config.Cluster) {}},
		{"crm off, autojoin none", base + "crm off\nautojoin none\n", func(c *config.Cluster) {}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.want == nil {
				_, err := Load(directory(t, c.hacf, "n1 10.0.0.100\n", goodKeys), Options{Node: "n1", Network: pair})
				if err == nil || !strings.Contains(err.Error(), "auto_failback has no value") || strings.Count(err.Error(), "fix:") != 1 {
					t.Errorf("%v", err)
				}
				return
			}
			want := config.Cluster{
				Name: "linux-ha", Profile: "classic", Keepalive: time.Second,
				Deadtime: 30 * time.Second, Warntime: 15 * time.Second, Initdead: 30 * time.Second,
				Port: 694, Realtime: true, TwoNode: config.Takeover, BootAlone: config.BootTakeover,
				Nodes: []config.Node{{Name: "n1", Addresses: []string{"10.0.0.11"}, Votes: 1}, {Name: "n2", Addresses: []string{"10.0.0.12"}, Votes: 1}},
			}
			got := load(t, c.hacf, "n1 10.0.0.100\n").Cluster
			want.Groups = []config.Group{got.Groups[0]}
			want.Groups[0].AutoFailback = true
			c.want(&want)
			if d := cmp.Diff(want, got); d != "" {
				t.Error(d)
			}
		})
	}
}

// TestLinks: where the nodes' addresses come from.
func TestLinks(t *testing.T) {
	for _, c := range []struct{ name, media, hosts, interfaces, want string }{
		{"bcast, both names in hosts", "bcast eth0", "n1 10.0.0.11\nn2 10.0.0.12", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"bcast, own name is 127.0.1.1", "bcast eth0", "n1 127.0.1.1\nn2 10.0.0.12", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"bcast, own name unknown", "bcast eth0", "n2 10.0.0.12", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"bcast, the service address comes first", "bcast eth0", "n2 10.0.0.12", "eth0 10.0.0.100/24 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"two interfaces", "bcast eth0 eth1", "n1 10.0.0.11 10.1.0.11\nn2 10.1.0.12\nn2 10.0.0.12",
			"eth0 10.0.0.11/24\neth1 10.1.0.11/24", "n1 10.0.0.11,10.1.0.11 n2 10.0.0.12,10.1.0.12"},
		{"the same interface twice is one link", "bcast eth0\nmcast eth0 225.0.0.1 694 1 0", "n2 10.0.0.12", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"mcast", "mcast eth0 225.0.0.1 694 1 0", "n2 10.0.0.12", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"mcast6", "mcast6 eth0 ff05::1 694 1 0", "n2 10.0.0.12 fd00::12", "eth0 10.0.0.11/24 fe80::1/64 fd00::11/64", "n1 fd00::11 n2 fd00::12"},
		{"ucast, the peer's line only, no names", "ucast eth0 10.0.0.12", "", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"ucast, both lines, no names", "ucast eth0 10.0.0.11\nucast eth0 10.0.0.12", "", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"ucast by name", "ucast eth0 N2", "n2 10.0.0.12", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"ucast by another name", "ucast eth0 n2-private", "n2-private 10.0.0.12", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
		{"ucast, the own address in the peer's network", "ucast eth0 10.1.0.12", "", "eth0 10.0.0.11/24 10.1.0.11/24", "n1 10.1.0.11 n2 10.1.0.12"},
		{"ucast through a router", "ucast eth0 192.168.7.12", "", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 192.168.7.12"},
		{"ucast6", "ucast6 eth0 fd00::12%eth0", "", "eth0 fd00::11/64", "n1 fd00::11 n2 fd00::12"},
		{"bcast on a dedicated cable, with the lines that the error asks for", "bcast eth1\nucast eth1 10.1.0.11\nucast eth1 10.1.0.12",
			"n2 10.0.0.12", "eth1 10.1.0.11/24", "n1 10.1.0.11 n2 10.1.0.12"},
		{"ucast and serial", "serial /dev/ttyS0\nucast eth0 10.0.0.12", "", "eth0 10.0.0.11/24", "n1 10.0.0.11 n2 10.0.0.12"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := directory(t, "node n1 n2\n"+c.media+"\nauto_failback on\n", "n1 10.0.0.100\n", goodKeys)
			l, err := Load(dir, Options{Node: "n1", Network: machine(c.hosts, c.interfaces)})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, n := range l.Cluster.Nodes {
				got = append(got, n.Name+" "+strings.Join(n.Addresses, ","))
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("%v, want %s", got, c.want)
			}
		})
	}
}

// TestUnresolved: if a node's address cannot be determined, the error explains why or how
// to fix it.
func TestUnresolved(t *testing.T) {
	for _, c := range []struct{ name, media, hosts, interfaces, want string }{
		{"no such interface", "bcast eth7", "n2 10.0.0.12", "eth0 10.0.0.11/24", "bcast eth7: interface eth7: no such network interface"},
		{"no address", "bcast eth0", "n2 10.0.0.12", "eth0 fe80::1/64", "the interface has no IPv4 address of this node"},
		{"peer not in hosts", "bcast eth0", "n1 10.0.0.11", "eth0 10.0.0.11/24",
			"fix: on every node, add the line ucast eth0 ADDRESS to ha.cf for each node, with its address in 10.0.0.0/24"},
		{"peer on another network", "bcast eth0", "n2 10.9.0.12", "eth0 10.0.0.11/24",
			`node "n2" has the address 10.9.0.12, which is not in the interface's network 10.0.0.0/24`},
		{"second link unknown", "bcast eth0 eth1", "n2 10.0.0.12", "eth0 10.0.0.11/24\neth1 10.1.0.11/24", "ucast eth1 ADDRESS"},
		{"ucast to an unknown name", "ucast eth0 n9", "", "eth0 10.0.0.11/24", "ucast eth0: the name n9 has no IPv4 address"},
		{"ucast for ourselves only", "ucast eth0 10.0.0.11", "", "eth0 10.0.0.11/24", `node "n2" has no known address`},
		{"ucast to two unknown hosts", "ucast eth0 10.0.0.12\nucast eth0 10.0.0.13", "", "eth0 10.0.0.11/24", "which node has the address 10.0.0.12"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := directory(t, "node n1 n2\n"+c.media+"\nauto_failback on\n", "n1 10.0.0.100\n", goodKeys)
			_, err := Load(dir, Options{Node: "n1", Network: machine(c.hosts, c.interfaces)})
			if !errors.As(err, new(problem.List)) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v\nwant %s", err, c.want)
			}
		})
	}
}

// TestResolveTimeout: Load times out if the name server never answers.
func TestResolveTimeout(t *testing.T) {
	slow := machine("", "eth0 10.0.0.11/24")
	slow.resolve = func(ctx context.Context, _ string) ([]netip.Addr, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	dir := directory(t, base, "n1 10.0.0.100\n", goodKeys)
	if _, err := Load(dir, Options{Node: "n1", Network: slow, Timeout: time.Millisecond}); err == nil || !strings.Contains(err.Error(), "no known address") {
		t.Errorf("%v", err)
	}
}

// TestMachine runs the real Machine against loopback, which exists on every host.
func TestMachine(t *testing.T) {
	prefixes, err := systemNetwork{}.Prefixes("lo")
	if err != nil {
		t.Fatal(err)
	}
	if len(prefixes) > 0 && !slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr().IsLoopback() }) {
		t.Errorf("lo has %v", prefixes)
	}
	if _, err := (systemNetwork{}).Prefixes("no-such-iface"); err == nil {
		t.Error("no error for a missing interface")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if addrs, err := (systemNetwork{}).Resolve(ctx, "localhost"); err == nil && !addrs[0].IsLoopback() {
		t.Errorf("localhost is %v", addrs)
	}
}

// TestHaresources covers the syntax of haresources.
func TestHaresources(t *testing.T) {
	type line struct{ group, text string }
	for _, c := range []struct {
		name, text string
		want       []line
	}{
		{"spaces, tabs, comments", "# head\n\n  \t n1 \t 10.0.0.3   web # the web\n", []line{{"10.0.0.3", "n1 10.0.0.3 web"}}},
		{"only node names ignore case", "N1 MailTo::Root\n", []line{{"MailTo::Root", "n1 MailTo::Root"}}},
		{"continued line", "n1 10.0.0.3 \\\n  web \\\n  mail\nn2 10.0.0.4\n", []line{{"10.0.0.3", "n1 10.0.0.3 web mail"}, {"10.0.0.4", "n2 10.0.0.4"}}},
		{"no blank at the join", "n1 my\\\nsql\n", []line{{"mysql", "n1 mysql"}}},
		{"comment in a continued line", "n1 10.0.0.3 \\\n  web # web\n  n2 10.0.0.4\n", []line{{"10.0.0.3", "n1 10.0.0.3 web"}, {"10.0.0.4", "n2 10.0.0.4"}}},
		{"CRLF", "n1 10.0.0.3 \\\r\n web\r\n", []line{{"10.0.0.3", "n1 10.0.0.3 web"}}},
		{"first resource verbatim", "n1 10.0.0.3/24/eth0 web\nn2 IPaddr2::10.0.0.4/24 web\nn1,n2 Filesystem::/dev/x::/mnt\n", []line{
			{"10.0.0.3/24/eth0", "n1 10.0.0.3/24/eth0 web"}, {"IPaddr2::10.0.0.4/24", "n2 IPaddr2::10.0.0.4/24 web"},
			{"Filesystem::/dev/x::/mnt", "n1,n2 Filesystem::/dev/x::/mnt"}}},
		{"several lines of a node", "n1 10.0.0.3 web\nn2 10.0.0.4\nN1 10.0.0.5 mail web\n",
			[]line{{"10.0.0.3", "n1 10.0.0.3 web 10.0.0.5 mail"}, {"10.0.0.4", "n2 10.0.0.4"}}},
		{"a key with regular expression characters", "n1 script::a+b\n", []line{{"script::a+b", "n1 script::a+b"}}},
		{"node without resources", "n1\nn1 10.0.0.3\n", []line{{"10.0.0.3", "n1 10.0.0.3"}}},
		{"last line continued", "n1 10.0.0.3 \\", []line{{"10.0.0.3", "n1 10.0.0.3"}}},
		{"no line at all", "# nothing\n", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got []line
			for _, g := range load(t, base, c.text).Cluster.Groups {
				got = append(got, line{g.Name, g.Text})
			}
			if d := cmp.Diff(c.want, got, cmp.AllowUnexported(line{})); d != "" {
				t.Error(d)
			}
		})
	}
}

func TestHaresourcesArguments(t *testing.T) {
	l := load(t, base, "n1 Filesystem::/dev/x::/mnt::::ro IPv6addr::2001:db8::1/64 10.0.0.3\n")
	var got []string
	for _, r := range l.Cluster.Groups[0].Resources {
		got = append(got, fmt.Sprintf("%s %s %q", r.Name, r.Agent, r.Args))
	}
	want := []string{`Filesystem Filesystem ["/dev/x" "/mnt" "ro"]`, `2001:db8::1 IPv6addr ["2001:db8::1/64"]`, `10.0.0.3 IPaddr2 ["10.0.0.3"]`}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

func TestSplitBrainAccepted(t *testing.T) {
	dir := directory(t, base, "n1 drbddisk::r0\nn2 10.0.0.100\n", goodKeys)
	for _, accepted := range []bool{false, true} {
		l, err := Load(dir, Options{Node: "n1", Network: pair, SplitBrainAccepted: accepted})
		if err != nil {
			t.Fatal(err)
		}
		for _, g := range l.Cluster.Groups {
			if g.SplitBrain != accepted {
				t.Errorf("accepted %t: group %s has %t", accepted, g.Name, g.SplitBrain)
			}
		}
	}
}

func TestManyNodes(t *testing.T) {
	hosts, names := "", ""
	for i := 1; i <= 9; i++ {
		hosts += fmt.Sprintf("n%d 10.0.0.%d\n", i, i)
		names += fmt.Sprintf(" n%d", i)
	}
	dir := directory(t, "node"+names+"\nbcast eth0\nauto_failback on\n", "n9 10.0.0.100\n", goodKeys)
	l, err := Load(dir, Options{Node: "n9", Network: machine(hosts, "eth0 10.0.0.9/24")})
	if err != nil {
		t.Fatal(err)
	}
	if v := l.Cluster.Voters(); len(v) != 7 || v[6] != "n7" || len(l.Cluster.Groups[0].Nodes) != 9 {
		t.Errorf("voters %v, nodes of the group %v", v, l.Cluster.Groups[0].Nodes)
	}
}

// TestAuthkeys checks which keys are derived from authkeys, and their order.
func TestAuthkeys(t *testing.T) {
	keys := func(text string) [][]byte {
		ak := parseAuthkeys("authkeys", text)
		if len(ak.errors) > 0 {
			t.Fatalf("%q: %v", text, ak.errors)
		}
		return ak.keys
	}
	a, b := keys("auth 1\n1 sha1 aaa\n"), keys("auth 2\n2 md5 bbb\n")
	if len(a) != 1 || len(a[0]) != 32 || bytes.Equal(a[0], b[0]) {
		t.Fatalf("%x %x", a, b)
	}
	for _, c := range []struct {
		text string
		want [][]byte
	}{
		{"auth 7\n7 sha1 aaa the rest is ignored\n", a}, // the number does not matter
		{"# c\n\n  auth 1\n\t1 sha1 aaa\r\n", a},
		{"auth 1\n2 md5 bbb\n1 sha1 aaa\n", [][]byte{a[0], b[0]}},
		{"2 md5 bbb\nauth 1\n1 sha1 aaa\n", [][]byte{a[0], b[0]}},
		{"auth 1\n1 sha1 aaa\nauth 2\n2 md5 bbb\n", [][]byte{b[0], a[0]}}, // the last auth line followed by its key wins
		{"auth 1\n1 sha1 aaa\nauth 2\n", a},
		{"auth 1\n1 sha1 aaa\n3 crc\n", a}, // crc is ignored if there is a real key
		{"a 1\n1 sha1 aaa\n", a},           // any line starting with "a" is an auth line
		{"auth 0\n0 sha1 aaa\n15 md5 bbb\n", [][]byte{a[0], b[0]}},
		{"auth 1\n1 crc\n2 sha1 HI!\n", nil}, // the spare key is often that of the sample file
		{"auth 1\n1 sha1 old\n1 sha1 aaa\n", a},
	} {
		if got := keys(c.text); !slices.EqualFunc(got, c.want, bytes.Equal) {
			t.Errorf("%q: %x, want %x", c.text, got, c.want)
		}
	}
	if s := keys("auth 1\n1 sha1 bbb\n"); bytes.Equal(s[0], b[0]) {
		t.Error("sha1 and md5 derive the same key")
	}
}

func TestAuthkeysMode(t *testing.T) {
	dir := directory(t, base, "n1 10.0.0.100\n", goodKeys)
	for mode, ok := range map[os.FileMode]bool{0o600: true, 0o400: true, 0o700: true, 0o640: false, 0o604: false, 0o644: false, 0o660: false} {
		if err := os.Chmod(filepath.Join(dir, "authkeys"), mode); err != nil {
			t.Fatal(err)
		}
		_, err := Load(dir, Options{Node: "n1", Network: pair})
		if ok != (err == nil) || !ok && !strings.Contains(err.Error(), "fix: run chmod 600 "+dir+"/authkeys") {
			t.Errorf("mode %04o: %v", mode, err)
		}
	}
}

func TestLocalName(t *testing.T) {
	dir := directory(t, base, "n1 10.0.0.100\n", goodKeys)
	if name, err := LocalName(dir, "N1.Example"); err != nil || name != "n1.example" {
		t.Errorf("given: %q, %v", name, err)
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	if name, err := LocalName(dir, ""); err != nil || name != strings.ToLower(host) {
		t.Errorf("of the host: %q, %v", name, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "nodeinfo"), []byte("N2\nother\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if name, err := LocalName(dir, ""); err != nil || name != "n2" {
		t.Errorf("of nodeinfo: %q, %v", name, err)
	}
}

func TestMissingFiles(t *testing.T) {
	for _, name := range []string{"ha.cf", "haresources", "authkeys"} {
		dir := directory(t, base, "n1 10.0.0.100\n", goodKeys)
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(dir, Options{Node: "n1", Network: pair}); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), name) {
			t.Errorf("without %s: %v", name, err)
		}
	}
}

// TestAllMistakesTogether: one Load reports the mistakes of all three files.
func TestAllMistakesTogether(t *testing.T) {
	dir := directory(t, "node n1 n2\nbcast eth0\nkeepalive 0.001\nhbaping x\ncluster our,office\ncluster a/b\n", "n3 10.0.0.100\nn2 10.0.0.100\n", "auth 1\n")
	_, err := Load(dir, Options{Node: "n9", Network: pair})
	if _, ok := errors.AsType[problem.List](err); !ok {
		t.Fatal(err)
	}
	for _, want := range []string{"ha.cf:4: hbaping:", `"n9" is not in the configuration`,
		"ha.cf:3: keepalive", `"a/b" is not a valid name for a cluster`,
		`haresources:1: group "10.0.0.100" lists "n3"`, "haresources:2: the first resource", "authkeys:1: key 1 of the auth line"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("missing: %s\n%v", want, err)
		}
	}
}

func FuzzHaCF(f *testing.F) {
	f.Add(base)
	f.Add("node n1\nbcast eth0 # Linux\nkeepalive 500ms\ndeadtime 1,2\nserial /dev/ttyS0\nmcast eth0 225.0.0.1 694 1 0\n" +
		"ucast eth1 n2\nrespawn hacluster /usr/lib/heartbeat/ipfail\nstonith a b\nping a,10.0.0.1\nping6 fd00::1\n" +
		"ping_group g h\nwatchdog /dev/watchdog\nstonith_host * external/ipmi n1 10.0.9.1 a b lan\nstonith_host n1 meatware n1\n")
	f.Fuzz(func(t *testing.T, text string) {
		cf := parseHaCF("ha.cf", text, false)
		checkProblems(t, cf.errors, text)
		checkProblems(t, cf.warnings, text)
		if len(cf.errors) > 0 {
			return
		}
		c := cf.baseCluster()
		mistakes, _ := haventoml.Validate(&c, func(path ...string) problem.Place { return cf.firstPlace(path[0]) })
		checkProblems(t, mistakes, text)
	})
}

func FuzzHaresources(f *testing.F) {
	f.Add("n1 IPaddr::172.16.3.76 ldirectord lvsDR\n")
	f.Add("N1 10.0.0.3/24/eth0 \\\n IPv6addr::2001:db8::1/64 # c\nn2 a::b::::c \\ \nn1,n2 a::b")
	nodes := []config.Node{{Name: "n1", Addresses: []string{"100::1"}, Votes: 1}, {Name: "n2", Addresses: []string{"100::2"}, Votes: 1}}
	f.Fuzz(func(t *testing.T, text string) {
		rs := parseHaresources("haresources", text, nodes, false)
		checkProblems(t, rs.errors, text)
		checkProblems(t, rs.warnings, text)
		if len(rs.errors) > 0 {
			return
		}
		c := parseHaCF("ha.cf", base, false).baseCluster()
		c.Nodes, c.Groups = nodes, rs.groups
		mistakes, _ := haventoml.Validate(&c, config.Nowhere)
		for _, m := range mistakes {
			if !strings.Contains(m.Headline, "address") && !strings.Contains(m.Headline, "name for a group") &&
				!strings.Contains(m.Headline, "differ only in case") {
				t.Fatalf("%q: %s", text, m.Headline)
			}
		}
	})
}

func FuzzAuthkeys(f *testing.F) {
	f.Add("auth 1\n1 sha1 key-for-sha1-any-text-you-want\n")
	f.Add("# c\nauth 2\n1 crc\n2 md5 x\n 15 sha1 y z\na 3\n")
	f.Fuzz(func(t *testing.T, text string) {
		ak := parseAuthkeys("authkeys", text)
		checkProblems(t, ak.errors, text)
		if len(ak.errors) > 0 && len(ak.keys) > 0 {
			t.Fatalf("%d keys and mistakes %v", len(ak.keys), ak.errors)
		}
		for _, k := range ak.keys {
			if len(k) != 32 {
				t.Fatalf("key of %d bytes", len(k))
			}
		}
	})
}

func checkProblems(t *testing.T, ps problem.List, text string) {
	for _, p := range ps {
		if p.Headline == "" || p.Line > strings.Count(text, "\n")+1 || p.Column > len(p.Excerpt)+1 {
			t.Fatalf("%+v", p)
		}
	}
	_ = ps.Error()
}

// TestSafety checks the conversion of stonith_host, watchdog and ping lines.
func TestSafety(t *testing.T) {
	hosts := fakeNetwork{prefixes: pair.prefixes, resolve: func(ctx context.Context, name string) ([]netip.Addr, error) {
		if name == "router" {
			return []netip.Addr{netip.MustParseAddr("10.0.0.254"), netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::fe")}, nil
		}
		return pair.resolve(ctx, name)
	}}
	l, err := Load(directory(t, base+`deadtime 10
watchdog /dev/watchdog1
ping router 10.0.0.2
ping6 router
ping_group both 10.0.0.2 10.0.0.3
respawn hacluster /usr/lib/heartbeat/ipfail
stonith_host n1 external/ipmi N2 10.0.9.2 admin secret lanplus
stonith_host n2 external/ipmi n1 10.0.9.1 admin secret
stonith_host n1 meatware n1 n2
stonith_host n2 meatware n1 n2
stonith_host n1 ipmilan n1 10.0.9.1 623 straight operator root secret
`, "n1 10.0.0.100\n", goodKeys), Options{Node: "n1", Network: hosts})
	if err != nil {
		t.Fatal(err)
	}
	device := func(name, agent string, level int, targets []string, params map[string]string) config.FenceDevice {
		return config.FenceDevice{Name: name, Agent: agent, Level: level, Targets: targets, Params: params,
			Action: "reboot", Timeout: time.Minute, Retries: 2, MonitorInterval: time.Minute}
	}
	c := l.Cluster
	for i := range c.Fencing {
		c.Fencing[i].Line = 0
	}
	want := []config.FenceDevice{
		device("external-ipmi-n2", "fence_ipmilan", 1, []string{"n2"},
			map[string]string{"ip": "10.0.9.2", "username": "admin", "password": "secret", "lanplus": "1"}),
		device("external-ipmi-n1", "fence_ipmilan", 1, []string{"n1"}, map[string]string{"ip": "10.0.9.1", "username": "admin", "password": "secret"}),
		device("meatware", "manual", 2, []string{"n1", "n2"}, nil),
		device("ipmilan-n1", "fence_ipmilan", 3, []string{"n1"}, map[string]string{
			"ip": "10.0.9.1", "ipport": "623", "username": "root", "password": "secret", "auth": "password",
			"privlvl": "operator",
		}),
	}
	if d := cmp.Diff(want, c.Fencing); d != "" {
		t.Error(d)
	}
	if got := pings(&c); got != "10.0.0.1 10.0.0.2 fd00::fe [10.0.0.2 10.0.0.3]" {
		t.Error(got)
	}
	if w := (config.Watchdog{Device: "/dev/watchdog1", Mode: config.WatchdogAutomatic, Timeout: 20 * time.Second}); c.Watchdog != w {
		t.Errorf("watchdog %+v", c.Watchdog)
	}
	got := fmt.Sprint(c.TwoNode, c.BootAlone, c.FenceDelay, c.Groups[0].Requires)
	if got != fmt.Sprint(config.TwoNodeFence, config.BootFence, 20*time.Second, config.RequiresFencing) {
		t.Errorf("two_node, boot_alone, fence_delay, requires are %s", got)
	}
	again, err := haventoml.Parse("haven.toml", []byte(haventoml.Format(&c)))
	if err != nil || len(haventoml.Diff(&c, &again.Cluster)) > 0 {
		t.Errorf("as a haven.toml: %v %v", err, again)
	}
}

// TestNoPasswordIsPrinted: an error about a stonith_host line hides its password.
func TestNoPasswordIsPrinted(t *testing.T) {
	_, err := Load(directory(t, base+"stonith_host * external/ipmi n1 10.0.9.1 admin not-for-the-terminal lan\n", "n1 10.0.0.100\n", goodKeys),
		Options{Node: "n1", Network: pair})
	if err == nil || !strings.Contains(err.Error(), "ha.cf:4: stonith_host") || strings.Contains(err.Error(), "not-for-the-terminal") {
		t.Errorf("%v", err)
	}
}

// TestLastOfThree: with three nodes the parser warns about quorum. Heartbeat's last node
// always runs everything; Haven's stops if two nodes fail at once.
func TestLastOfThree(t *testing.T) {
	for nodes, want := range map[string]bool{"node a b\n": false, "node a b c\n": true} {
		cf := parseHaCF("ha.cf", nodes, false)
		if warned := slices.ContainsFunc(cf.warnings,
			func(p problem.Problem) bool { return strings.HasPrefix(p.Headline, "with three or more nodes") }); warned != want {
			t.Errorf("%q: warned is %t: %v", nodes, warned, cf.warnings)
		}
	}
}
