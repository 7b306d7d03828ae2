package haventoml

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"haven/config"
	"haven/config/configtest"
	"haven/config/consistency"
	"haven/problem"
	"haven/test/support/golden"
)

func mustParse(t testing.TB, text string) *Loaded {
	t.Helper()
	l, err := Parse("haven.toml", []byte(text))
	if err != nil {
		t.Fatalf("parse:\n%s\n%v", text, err)
	}
	return l
}

func TestMistakes(t *testing.T) {
	mistakesIn(t, "testdata/mistakes.txt")
}

func TestRelations(t *testing.T) { mistakesIn(t, "testdata/relations.txt") }

func mistakesIn(t *testing.T, file string) {
	golden.Run(t, file, func(t *testing.T, name, input string) string {
		l, err := Parse("haven.toml", []byte(configtest.CompleteFile(input)))
		if strings.HasPrefix(name, "warnings: ") {
			if err != nil {
				t.Fatalf("want only warnings, got: %v", err)
			}
			return l.Warnings.Error()
		}
		var problems problem.List
		if !errors.As(err, &problems) || len(problems) == 0 {
			t.Fatalf("no mistake found: %v", err)
		}
		for _, p := range problems {
			if p.File != "haven.toml" || p.Headline == "" || p.Fix == "" {
				t.Errorf("problem without file, description or fix: %+v", p)
			}
			if p.Line == 0 && p.Excerpt != "" || p.Line > 0 && p.Excerpt == "" {
				t.Errorf("problem has only one of line and excerpt: %+v", p)
			}
		}
		return err.Error()
	})
}

func TestManyGroups(t *testing.T) {
	text := "[groups]\n"
	for i := range maxGroups {
		text += fmt.Sprintf("g%d = \"n1 10.1.%d.%d\"\n", i, i/250, i%250)
	}
	mustParse(t, configtest.CompleteFile(text))
	if _, err := Parse("haven.toml", []byte(configtest.CompleteFile(text+"more = \"n1 10.2.9.9\"\n"))); err == nil ||
		!strings.Contains(err.Error(), fmt.Sprintf("there are %d groups; only up to %d", maxGroups+1, maxGroups)) {
		t.Errorf("got %v", err)
	}
}

func TestDefaults(t *testing.T) {
	got := mustParse(t, `
cluster = "office"
[nodes]
n2 = ["10.0.0.12"]
n1 = ["10.0.0.11"]
[groups]
web = "n1 10.0.0.100/24"
`).Cluster
	want := config.Cluster{
		Name: "office", Profile: "normal",
		Keepalive: 500 * time.Millisecond, Deadtime: 2 * time.Second, Warntime: time.Second, Initdead: 12 * time.Second,
		Port: 694, Realtime: true,
		TwoNode: config.Takeover, BootAlone: config.BootWait,
		Nodes: []config.Node{{Name: "n2", Addresses: []string{"10.0.0.12"}, Votes: 1}, {Name: "n1", Addresses: []string{"10.0.0.11"}, Votes: 1}},
		Groups: []config.Group{{
			Name: "web", Nodes: []string{"n1", "n2"}, Preferred: 1, Requires: config.RequiresNothing, Text: "n1 10.0.0.100/24",
			Resources: []config.Resource{{Name: "10.0.0.100", Agent: "IPaddr2", Args: []string{"10.0.0.100/24"},
				OnFailure: config.FailRestart, FailureLimit: 3, FailureTimeout: 10 * time.Minute, Line: 7}},
		}},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

// TestTiming: explicit values override the profile, and the defaults of warntime and
// initdead are derived from deadtime.
func TestTiming(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		text                                    string
		keepalive, deadtime, warntime, initdead time.Duration
	}{
		{``, 500 * ms, 2000 * ms, 1000 * ms, 12000 * ms},
		{`profile = "normal"`, 500 * ms, 2000 * ms, 1000 * ms, 12000 * ms},
		{`profile = "fast"`, 50 * ms, 200 * ms, 100 * ms, 12000 * ms},
		{`profile = "classic"`, 2000 * ms, 30000 * ms, 15000 * ms, 30000 * ms},
		{"profile = \"fast\"\ndeadtime = \"150ms\"", 50 * ms, 150 * ms, 75 * ms, 12000 * ms},
		{"profile = \"classic\"\nkeepalive = \"1s\"", 1000 * ms, 30000 * ms, 15000 * ms, 30000 * ms},
		{`deadtime = "5.999s"`, 500 * ms, 5999 * ms, 2999500 * time.Microsecond, 12000 * ms},
		{`deadtime = "6s"`, 500 * ms, 6000 * ms, 3000 * ms, 12000 * ms},
		{`deadtime = "8s"`, 500 * ms, 8000 * ms, 4000 * ms, 16000 * ms},
		{`deadtime = "10s"`, 500 * ms, 10000 * ms, 5000 * ms, 20000 * ms},
		{`deadtime = "11s"`, 500 * ms, 11000 * ms, 5500 * ms, 11000 * ms},
		{"keepalive = \"10ms\"\ndeadtime = \"30ms\"\nwarntime = \"30ms\"\ninitdead = \"30ms\"", 10 * ms, 30 * ms, 30 * ms, 30 * ms},
	} {
		got := mustParse(t, configtest.CompleteFile(c.text+"\n")).Cluster
		want := [4]time.Duration{c.keepalive, c.deadtime, c.warntime, c.initdead}
		if have := [4]time.Duration{got.Keepalive, got.Deadtime, got.Warntime, got.Initdead}; have != want {
			t.Errorf("%s: keepalive, deadtime, warntime, initdead are %v, want %v", c.text, have, want)
		}
	}
}

func TestGroupSettings(t *testing.T) {
	c := mustParse(t, `
cluster = "office"
auto_failback = true
failback_delay = "5s"
[quorum]
boot_alone = "wait"
[nodes]
n1 = ["10.0.0.11"]
w1 = { addresses = ["10.0.0.10"], witness = true }
n2 = ["10.0.0.12"]
n3 = { addresses = ["10.0.0.13"], votes = 0 }
[groups]
a = "n3,n1 10.0.0.100"
b = { line = "n2 10.0.0.101", auto_failback = false, requires = "quorum", nodes = ["n1", "n2"], split_brain = "accepted" }
[groups.c]
line = """
n1
  10.0.0.102   nginx
"""
[groups."IPaddr::172.16.3.76"]
line = "n2 IPaddr::172.16.3.76"
`).Cluster
	type view struct {
		Name         string
		Nodes        []string
		Preferred    int
		AutoFailback bool
		Requires     config.Requires
		SplitBrain   bool
		Text         string
	}
	var got []view
	for _, g := range c.Groups {
		got = append(got, view{g.Name, g.Nodes, g.Preferred, g.AutoFailback, g.Requires, g.SplitBrain, g.Text})
	}
	want := []view{
		{"a", []string{"n3", "n1", "n2"}, 2, true, "nothing", false, "n3,n1 10.0.0.100"},
		{"b", []string{"n2", "n1"}, 1, false, "quorum", true, "n2 10.0.0.101"},
		{"c", []string{"n1", "n2", "n3"}, 1, true, "nothing", false, "n1 10.0.0.102 nginx"},
		{"IPaddr::172.16.3.76", []string{"n2", "n1", "n3"}, 1, true, "nothing", false, "n2 IPaddr::172.16.3.76"},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	if c.FailbackDelay != 5*time.Second || c.TwoNode != "" {
		t.Errorf("failback_delay %v, two_node %v", c.FailbackDelay, c.TwoNode)
	}
}

func TestResourceLongForm(t *testing.T) {
	c := mustParse(t, `
cluster = "office"
[nodes]
n1 = ["10.0.0.11"]
[groups]
db = "n1 vip db data"
[resources.vip]
agent = "IPaddr2"
params = { ip = "10.0.0.100", cidr_netmask = "24" }
[resources.db]
agent = "ocf:heartbeat:mysql"
params = { binary = "/usr/sbin/mysqld" }
start = "2m"
stop = { timeout = "90s" }
monitor = { interval = "10s", timeout = "30s" }
on_failure = "move"
failure_limit = 5
failure_timeout = "0s"
[resources.data]
agent = "Filesystem"
args = ["/dev/drbd0", "", "/export"]
monitor = "20s"
`).Cluster
	want := []config.Resource{
		{Name: "vip", Agent: "IPaddr2", Params: map[string]string{"ip": "10.0.0.100", "cidr_netmask": "24"},
			OnFailure: config.FailRestart, FailureLimit: 3, FailureTimeout: 10 * time.Minute, Line: 7},
		{Name: "db", Agent: "ocf:heartbeat:mysql", Params: map[string]string{"binary": "/usr/sbin/mysqld"},
			StartTimeout: 2 * time.Minute, StopTimeout: 90 * time.Second, MonitorInterval: 10 * time.Second, MonitorTimeout: 30 * time.Second,
			OnFailure: config.FailMove, FailureLimit: 5, Line: 10},
		{Name: "data", Agent: "Filesystem", Args: []string{"/dev/drbd0", "/export"}, MonitorTimeout: 20 * time.Second,
			OnFailure: config.FailRestart, FailureLimit: 3, FailureTimeout: 10 * time.Minute, Line: 19},
	}
	if d := cmp.Diff(want, c.Groups[0].Resources); d != "" {
		t.Error(d)
	}
}

// TestWords: every form a resource can have in a line.
func TestWords(t *testing.T) {
	for _, c := range []struct {
		line string
		want []string // name, agent, arguments
	}{
		{"n1 10.0.0.100", []string{"10.0.0.100 IPaddr2 [10.0.0.100]"}},
		{"n1 10.0.0.100/24/eth0:web/10.0.0.255", []string{"10.0.0.100 IPaddr2 [10.0.0.100/24/eth0:web/10.0.0.255]"}},
		{"n1 10.0.0.100/24/10.0.0.255", []string{"10.0.0.100 IPaddr2 [10.0.0.100/24/10.0.0.255]"}},
		{"n1 2001:db8::1/64/eth0", []string{"2001:db8::1 IPv6addr [2001:db8::1/64/eth0]"}},
		{"n1 ::1:2", []string{"::1:2 IPv6addr [::1:2]"}},
		{"n1 2001:db8::", []string{"2001:db8:: IPv6addr [2001:db8::]"}},
		{"n1 IPaddr::172.16.3.76 ldirectord lvsDR", []string{"172.16.3.76 IPaddr [172.16.3.76]", "ldirectord ldirectord []", "lvsDR lvsDR []"}},
		{"n1 IPv6addr::2001:db8::1/64", []string{"2001:db8::1 IPv6addr [2001:db8::1/64]"}},
		{"n1 IPv6addr::2001:db8:0:0:0:0:0:1", []string{"2001:db8::1 IPv6addr [2001:db8:0:0:0:0:0:1]"}},
		{"n1 IPaddr2::2001:db8::1", []string{"2001:db8::1 IPaddr2 [2001:db8::1]"}},
		{"n1 IPaddr::10.0.0.1::", []string{"10.0.0.1 IPaddr [10.0.0.1]"}},
		{"n1 drbddisk::r0 Filesystem::/dev/drbd0::/export::xfs", []string{"drbddisk drbddisk [r0]", "Filesystem Filesystem [/dev/drbd0 /export xfs]"}},
		{"n1 Filesystem::/dev/x::/mnt::::ro", []string{"Filesystem Filesystem [/dev/x /mnt ro]"}},
		{"n1 drbddisk::r0 drbddisk::r1", []string{"drbddisk drbddisk [r0]", "drbddisk-2 drbddisk [r1]"}},
		{"n1 drbddisk::r0 drbddisk::r1 drbddisk", []string{"drbddisk-2 drbddisk [r0]", "drbddisk-3 drbddisk [r1]", "drbddisk drbddisk []"}},
		{"n1 systemd:nfs-server lsb:apache2 ocf:heartbeat:mysql::binary=/usr/sbin/mysqld", []string{"systemd:nfs-server systemd:nfs-server []",
			"lsb:apache2 lsb:apache2 []", "ocf:heartbeat:mysql ocf:heartbeat:mysql [binary=/usr/sbin/mysqld]"}},
		{"n1 script::a::b", []string{"script script [a b]"}},
		{"n1 ipvs::www", []string{"ipvs ipvs [www]"}},
		{"n1 x x::1 x-2", []string{"x x []", "x-3 x [1]", "x-2 x-2 []"}},
		{"n1 x::1 x-2 x::3", []string{"x x [1]", "x-2 x-2 []", "x-3 x [3]"}},
	} {
		g, mistakes := config.NewGroup("g", c.line, 1, []config.Node{{Name: "n1"}}, nil)
		if len(mistakes) > 0 {
			t.Errorf("%s: %v", c.line, mistakes)
			continue
		}
		var got []string
		for _, r := range g.Resources {
			got = append(got, r.Name+" "+r.Agent+" ["+strings.Join(r.Args, " ")+"]")
		}
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("%s: %s", c.line, d)
		}
	}
}

// TestDefinedNameWins: a [resources.NAME] keeps its name, whatever else is in the line.
func TestDefinedNameWins(t *testing.T) {
	defined := map[string]config.Resource{"drbddisk": {Name: "drbddisk", Agent: "exec"}}
	g, _ := config.NewGroup("g", "n1 Delay::1 drbddisk", 1, []config.Node{{Name: "n1"}}, defined)
	if g.Resources[1].Agent != "exec" || g.Resources[1].Name != "drbddisk" {
		t.Errorf("%+v", g.Resources[1])
	}
	g, mistakes := config.NewGroup("g", "n1 drbddisk::r0 drbddisk", 1, []config.Node{{Name: "n1"}}, defined)
	if len(mistakes) != 1 || g.Resources[0].Name != "drbddisk-2" || g.Resources[1].Name != "drbddisk" {
		t.Errorf("%v %+v", mistakes, g.Resources)
	}
}

// TestDefaultRequires covers the default of requires for groups with storage, and the settings that
// are refused for them.
func TestDefaultRequires(t *testing.T) {
	golden.Run(t, "testdata/requires.txt", func(t *testing.T, name, input string) string {
		l := mustParse(t, configtest.CompleteFile(input))
		before := l.Cluster
		before.Groups = slices.Clone(before.Groups)
		if m, w := consistency.DefaultRequires(&before, l.At); len(m)+len(w) > 0 && !strings.Contains(input, "ignore") &&
			!strings.Contains(input, "quorum") && len(before.Fencing) == 0 {
			t.Errorf("problems reported before the traits are known: %v %v", m, w)
		}
		configtest.SetTraits(&l.Cluster)
		mistakes, warnings := consistency.DefaultRequires(&l.Cluster, l.At)
		var b strings.Builder
		for _, g := range l.Cluster.Groups {
			fmt.Fprintf(&b, "%s requires %s\n", g.Name, g.Requires)
		}
		for _, p := range mistakes {
			fmt.Fprintf(&b, "%s\n", p)
		}
		for _, p := range warnings {
			fmt.Fprintf(&b, "warning: %s\n", p)
		}
		again, _ := consistency.DefaultRequires(&l.Cluster, l.At)
		if d := cmp.Diff(mistakes, again); d != "" {
			t.Errorf("a second Settle finds different mistakes: %s", d)
		}
		if len(mistakes) == 0 {
			printed := Format(&l.Cluster)
			back := mustParse(t, printed)
			configtest.SetTraits(&back.Cluster)
			_, _ = consistency.DefaultRequires(&back.Cluster, back.At)
			if d := Diff(&l.Cluster, &back.Cluster); len(d) > 0 {
				t.Errorf("the printed configuration differs from the original:\n%s\n%v", printed, d)
			}
		}
		return b.String()
	})
}

// TestWrittenRequires: an explicit requires changes the file's digest even if it equals the
// default, because DefaultRequires treats the two differently.
func TestWrittenRequires(t *testing.T) {
	a := mustParse(t, configtest.CompleteFile("[groups]\nweb = \"n1 10.0.0.100\"\n"))
	b := mustParse(t, configtest.CompleteFile("[groups]\nweb = { line = \"n1 10.0.0.100\", requires = \"nothing\" }\n"))
	if a.Digest == b.Digest {
		t.Error("an explicit requires does not change the digest")
	}
	if again := mustParse(t, Format(&b.Cluster)); again.Digest != b.Digest {
		t.Errorf("Format dropped the explicit requires:\n%s", Format(&b.Cluster))
	}
	if a.Cluster.Digest() != b.Cluster.Digest() {
		t.Error("the values differ")
	}
}

func TestLoadFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "haven.toml")
	if _, err := Load(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("missing file: %v", err)
	}
	if _, err := Load(filepath.Dir(path)); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("a directory: %v", err)
	}
	if err := os.WriteFile(path, []byte(configtest.CompleteFile("")), 0o644); err != nil {
		t.Fatal(err)
	}
	l, err := Load(path)
	if err != nil {
		t.Fatal(err)
	}
	want := &Loaded{Cluster: l.Cluster, Digest: l.Cluster.Digest(), Source: Source{Files: []string{path}, Text: configtest.CompleteFile("")}}
	if d := cmp.Diff(want, l, cmpopts.EquateEmpty(), cmpopts.IgnoreFields(Loaded{}, "At")); d != "" {
		t.Error(d)
	}
	if err := os.WriteFile(path, make([]byte, config.MaxFileSize+1), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path); err == nil || !strings.Contains(err.Error(), "the limit for a configuration file") {
		t.Errorf("a huge file: %v", err)
	}
}

// TestSameFileSameDigest: whitespace, comments and the order of tables do not affect the
// digest. The order of nodes does, because it sets their rank.
func TestSameFileSameDigest(t *testing.T) {
	a := mustParse(t, "cluster = \"x\"\n[nodes]\nn1 = [\"10.0.0.1\"]\nn2 = [\"10.0.0.2\"]\n[groups]\ng = \"n1  10.0.0.100\"\n")
	b := mustParse(t,
		"# a comment\r\ncluster = 'x'\r\n\r\n[groups]\r\ng = { line = \"n1 10.0.0.100\" }\r\n[nodes]\r\nn1 = [ \"10.0.0.1\", ]\r\nn2 = [\"10.0.0.2\"]\r\n")
	c := mustParse(t, "cluster = \"x\"\n[nodes]\nn2 = [\"10.0.0.2\"]\nn1 = [\"10.0.0.1\"]\n[groups]\ng = \"n1  10.0.0.100\"\n")
	if a.Digest != b.Digest {
		t.Error(cmp.Diff(a.Cluster, b.Cluster))
	}
	if a.Digest == c.Digest {
		t.Error("the order of nodes does not affect the digest")
	}
}

// decodedKeys returns the keys that the TOML library finds in text.
func decodedKeys(text string) ([][]string, error) {
	var v map[string]any
	meta, err := toml.Decode(text, &v)
	if err != nil {
		return nil, err
	}
	var keys [][]string
	for _, k := range meta.Keys() {
		keys = append(keys, k)
	}
	return keys, nil
}

func TestPlaceholderIsNoInterface(t *testing.T) {
	for _, name := range []string{"<NIC>", "${NIC}", "{{nic}}"} {
		_, err := Parse("haven.toml", []byte("cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.11\"]\n[groups]\nweb = \"n1 10.0.0.100/24/"+name+"\"\n"))
		if err == nil || !strings.Contains(err.Error(), `"`+name+`" is not an interface`) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
