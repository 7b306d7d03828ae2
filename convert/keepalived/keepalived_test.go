package keepalived

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/config"
	"haven/config/haventoml"
	"haven/convert/changeover"
	"haven/problem"
)

// load converts files of the nodes n1, n2, …
func load(t testing.TB, texts ...string) (*changeover.Conversion, error) {
	t.Helper()
	dir := t.TempDir()
	var sources []Source
	for i, text := range texts {
		name := fmt.Sprintf("n%d", i+1)
		path := filepath.Join(dir, name+".conf")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		sources = append(sources, Source{name, path})
	}
	c, err := Load(sources)
	if err == nil {
		verify(c)
	}
	return c, err
}

// verify adds a warning for each mistake in the output, as haven convert does.
func verify(c *changeover.Conversion) {
	text := "cluster = \"web\"\n[nodes]\n"
	for i, n := range c.Cluster.Nodes {
		text += fmt.Sprintf("%q = [\"198.18.255.%d\"]\n", n.Name, i+1)
	}
	_, err := haventoml.Parse("", []byte(text+haventoml.FormatFragment(&c.Cluster)))
	mistakes, _ := errors.AsType[problem.List](err)
	for _, p := range mistakes {
		c.Warnings = append(c.Warnings, problem.Problem{Headline: "the output must be corrected: " + p.Headline, Fix: p.Fix})
	}
}

func convert(t testing.TB, texts ...string) *changeover.Conversion {
	t.Helper()
	c, err := load(t, texts...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// parse loads the converter's output as a haven.toml. nodes is the body of [nodes].
func parse(t testing.TB, c *changeover.Conversion, nodes string) *haventoml.Loaded {
	t.Helper()
	text := "cluster = \"web\"\n[nodes]\n" + nodes + haventoml.FormatFragment(&c.Cluster)
	loaded, err := haventoml.Parse("haven.toml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return loaded
}

// TestPublished converts published keepalived configurations.
func TestPublished(t *testing.T) {
	for _, test := range []struct {
		dir       string
		nodes     []string // with their addresses
		groups    []string
		checks    []string
		directors []string // service, scheduler, persistence, forward, check, servers
		mails     int
		warning   []string
	}{
		{
			dir: "lvs-pair", nodes: []string{"keepalived01 192.168.244.146", "keepalived02 192.168.244.147"},
			groups:    []string{"VI_1 failback=true keepalived01,keepalived02 192.168.244.10/32/eno16777736 ipvs::tcp-8066"},
			directors: []string{"192.168.244.10:8066 rr 50s dr tcp 6s 192.168.244.148:8066 192.168.244.149:8066"},
			mails:     3,
			warning:   []string{"nb_get_retry in TCP_CHECK"},
		},
		{
			dir: "haproxy-pair", nodes: []string{"lb1 192.168.110.11", "lb2 192.168.110.22"},
			groups:  []string{"lb_ha failback=true lb1,lb2 192.168.110.100/24/ens160"},
			warning: []string{"vrrp_strict"},
		},
		{
			dir: "mariadb-pair", nodes: []string{"hosta 192.168.10.11", "hostb 192.168.10.12"},
			groups:  []string{"VI_1 failback=false hosta,hostb 192.168.10.10/32/ens34 needs=[{chk_mysql_port 0 false}]"},
			checks:  []string{"chk_mysql_port exec interval=2s timeout=2s fall=2 rise=1"},
			warning: []string{"weight –5 has a minus", "ends up on hostb with keepalived, but on hosta with Haven"},
		},
		{
			dir: "lvs-two-addresses", nodes: []string{"n9 172.16.10.9", "n77 172.16.10.77"},
			groups: []string{
				"VI_1 failback=true n9,n77 172.16.10.68/32/eth0 ipvs::tcp-80",
				"VI_2 failback=true n77,n9 172.16.10.69/32/eth0 ipvs::tcp-80-2",
			},
			directors: []string{
				"172.16.10.68:80 rr 50s dr http [200] 6s 172.16.10.122:80 172.16.10.133:80 else 172.16.10.77:80",
				"172.16.10.69:80 rr 0s dr http [200] 6s 172.16.10.122:80 172.16.10.133:80 else 172.16.10.77:80",
			},
			mails:   1,
			warning: []string{`172.16.10.69:80 is not the same on n9 and n77: persistence = "50s" on n77 only`},
		},
	} {
		t.Run(test.dir, func(t *testing.T) {
			var sources []Source
			var nodes strings.Builder
			for _, n := range test.nodes {
				name, address, _ := strings.Cut(n, " ")
				sources = append(sources, Source{name, filepath.Join("testdata", test.dir, name+".conf")})
				fmt.Fprintf(&nodes, "%s = [%q]\n", name, address)
			}
			c, err := Load(sources)
			if err != nil {
				t.Fatal(err)
			}
			cluster := parse(t, c, nodes.String()).Cluster
			var groups, checks, directors []string
			for _, g := range cluster.Groups {
				text := fmt.Sprintf("%s failback=%t %s", g.Name, g.AutoFailback, g.Text)
				if len(g.Needs) > 0 {
					text += fmt.Sprintf(" needs=%v", g.Needs)
				}
				groups = append(groups, text)
			}
			for _, s := range cluster.Checks {
				checks = append(checks, fmt.Sprintf("%s %s interval=%s timeout=%s fall=%d rise=%d", s.Name, s.Type, s.Interval, s.Timeout, s.Fall, s.Rise))
			}
			for _, d := range cluster.Directors {
				words := []string{d.Virtual[0].Text(), d.Scheduler, config.FormatDuration(d.Persistence), string(d.Servers[0].Forward), string(d.Check.Type)}
				if len(d.Check.Status) > 0 {
					words = append(words, fmt.Sprint(d.Check.Status))
				}
				words = append(words, config.FormatDuration(d.Check.Interval))
				for _, s := range d.Servers {
					words = append(words, s.String())
				}
				if d.Fallback != nil {
					words = append(words, "else", d.Fallback.String())
				}
				directors = append(directors, strings.Join(words, " "))
			}
			if d := cmp.Diff(test.groups, groups) + cmp.Diff(test.checks, checks) + cmp.Diff(test.directors, directors); d != "" {
				t.Error(d)
			}
			mails := 0
			for _, a := range cluster.Alerts {
				mails += len(a.Email)
			}
			if mails != test.mails {
				t.Errorf("%d mails", mails)
			}
			warning := c.Warnings.Error() + "\n" + strings.Join(c.Unsupported, "\n")
			for _, want := range test.warning {
				if !strings.Contains(warning, want) {
					t.Errorf("%q is missing in:\n%s", want, warning)
				}
			}
			if strings.Contains(warning, "the output must be corrected") || strings.Contains(warning, "1111") || strings.Contains(warning, "MasBac") {
				t.Error(warning)
			}
		})
	}
}

const small = "vrrp_instance web {\n  virtual_router_id 1\n  virtual_ipaddress {\n    10.0.0.100/24\n  }\n}\n"

// TestGrammar writes the same instance in each syntax that keepalived accepts.
func TestGrammar(t *testing.T) {
	const want = "n1 10.0.0.100/24"
	for name, text := range map[string]string{
		"plain":          small,
		"line ends":      strings.ReplaceAll(small, "\n", "\r\n"),
		"comments":       "! one\n# two\n" + strings.ReplaceAll(small, " {", " { ! three"),
		"glued comment":  strings.ReplaceAll(small, "/24", "/24#eth0"),
		"brace below":    strings.ReplaceAll(small, " {", "\n{"),
		"one line":       "vrrp_instance web { virtual_ipaddress { 10.0.0.100/24 } }",
		"glued braces":   "vrrp_instance web{virtual_ipaddress{10.0.0.100/24}}",
		"quotes":         `"vrrp_instance" "web" { virtual_ipaddress { "10.0.0.100/24" } }`,
		"variable":       "$VIP=10.0.0.100\n" + strings.ReplaceAll(small, "10.0.0.100", "${VIP}"),
		"late variable":  "$A=$B\n$B=10.0.0.100/24\n" + strings.ReplaceAll(small, "10.0.0.100/24", "$A"),
		"long variable":  "$VIPS= \\\n  virtual_ipaddress { \\\n  10.0.0.100/24 \\\n  }\nvrrp_instance web {\n$VIPS\n}\n",
		"condition":      strings.ReplaceAll(small, "    10.0.0.100/24", "@n1 10.0.0.100/24\n@n2 10.0.0.101/24\n@^n1 10.0.0.102"),
		"unknown block":  "future thing {\n  a { b }\n}\n" + small,
		"extra brace":    small + "}\n",
		"lost keyword":   "# vrrp_script a\n{\nscript a\n}\n" + small,
		"byte order":     "\ufeff" + small,
		"extra in value": strings.ReplaceAll(small, "virtual_router_id 1", "virtual_router_id 1 // the one"),
	} {
		c, err := load(t, text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := c.Cluster.Groups; len(got) != 1 || got[0].Name != "web" || got[0].Text != want {
			t.Errorf("%s: %+v\n%v", name, got, c.Warnings)
		}
	}
}

func TestInclude(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"n1.conf": "include d/*.conf\ninclude none.conf\n", "d/a.conf": "vrrp_instance web {\n include ../vip\n}\n",
		"vip": "virtual_ipaddress { 10.0.0.100/24 }\n", "loop.conf": "include loop.conf\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Load([]Source{{"n1", filepath.Join(dir, "n1.conf")}})
	if err != nil || len(c.Cluster.Groups) != 1 || c.Cluster.Groups[0].Text != "n1 10.0.0.100/24" {
		t.Fatal(err, c)
	}
	var paths []string
	for _, f := range c.Old.Files {
		paths = append(paths, f.Node+" "+f.Path)
	}
	if d := cmp.Diff([]string{"n1 /etc/keepalived/keepalived.conf", "n1 /etc/keepalived/d/a.conf", "n1 /etc/keepalived/vip"}, paths); d != "" {
		t.Error(d)
	}
	if !strings.Contains(c.Warnings.Error(), "none.conf: its settings are missing") {
		t.Error(c.Warnings)
	}
	if _, err := Load([]Source{{"n1", filepath.Join(dir, "loop.conf")}}); err == nil || !strings.Contains(err.Error(), "include each other in a loop") {
		t.Error(err)
	}
}

// TestLeniency: a mistake that keepalived runs with is a warning.
func TestLeniency(t *testing.T) {
	edit := func(old, with string) string { return strings.Replace(small, old, with, 1) }
	for text, want := range map[string]string{
		strings.TrimSuffix(small, "}\n"):                        "n1.conf:1: the block of vrrp_instance is not closed",
		strings.TrimSuffix(small, "  }\n}\n"):                   "the block of virtual_ipaddress is not closed",
		"global_defs {\n" + small:                               "it ends at the next vrrp_instance",
		edit("web {", "web"):                                    "vrrp_instance has no {",
		edit("ipaddress {", "ipaddress"):                        "virtual_ipaddress has no {",
		"router_id \"x\n" + small:                               "n1.conf:1: there is no closing quotation mark",
		small + small:                                           `"web" has no name, or the same name as another instance`,
		small + "virtual_server lb 80 {\n}\n":                   `"lb 80" is not an address and a port`,
		small + "virtual_server group web {\n}\n":               "virtual_server group web has no address",
		edit("/24", "/24\n10.0.0.300"):                          `"10.0.0.300" is not an IP address`,
		edit("/24", "/24;"):                                     "",
		edit("10.0.0.100", "~SEQ(i, 100, 100) 10.0.0.${i}"):     "",
		edit("router_id 1", "router_id 1\nnotify ${_PWD}/n.sh"): "",
	} {
		c := convert(t, text)
		if g := c.Cluster.Groups; len(c.Errors) > 0 || len(g) != 1 || g[0].Text != "n1 10.0.0.100/24" || !strings.Contains(c.Warnings.Error(), want) {
			t.Errorf("%q\nwant %s\ngot  %v %v\n%v", text, want, g, c.Errors, c.Warnings)
		}
	}
}

// TestMistakes: invalid files are refused, and syntax errors include the line number.
func TestMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"":                              "has nothing to convert",
		"! global_defs { router_id x }": "has nothing to convert",
		"server {\nlisten 80\n}\n":      "has nothing to convert",
		"$A=${B}\n$B=${A}\nx ${A}\n":    "n1.conf:3: the variables in this line expand recursively without end",
		"vrrp_instance ${NAME} {\n}\n":  "n1.conf:1: ${NAME} has no value",
	} {
		_, err := load(t, text)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q\nwant %s\ngot  %v", text, want, err)
		}
	}
	if _, err := Load([]Source{{"n1", "testdata/none.conf"}}); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	twice := Source{"lb1", "testdata/haproxy-pair/lb1.conf"}
	if _, err := Load([]Source{twice, twice}); err == nil || !strings.Contains(err.Error(), "two files for the node lb1") {
		t.Error(err)
	}
}

// vrrp returns a vrrp_instance block. more holds additional lines.
func vrrp(name string, router, priority int, more string) string {
	return fmt.Sprintf("vrrp_instance %s {\n interface eth0\n virtual_router_id %d\n priority %d\n %s\n}\n", name, router, priority, more)
}

// TestGroups: how the instances of several files become groups.
func TestGroups(t *testing.T) {
	const vip = "virtual_ipaddress {\n 10.0.0.100/24\n}\n"
	const stays = `web = "n1,n2 10.0.0.100/24/eth0"`
	for _, test := range []struct {
		name, first, second string
		want                string // the groups
		warning             string
	}{
		{"order", vrrp("web", 1, 90, vip), vrrp("web", 1, 100, vip), `web = { line = "n2,n1 10.0.0.100/24/eth0", auto_failback = true }`, ""},
		{"names differ", vrrp("web", 1, 100, vip), vrrp("VI_1", 1, 90, vip), `web = { line = "n1,n2 10.0.0.100/24/eth0", auto_failback = true }`, ""},
		{"nopreempt", vrrp("web", 1, 100, "nopreempt\n"+vip), vrrp("web", 1, 90, vip), stays, ""},
		{"nopreempt on the backup", vrrp("web", 1, 100, vip), vrrp("web", 1, 90, "nopreempt\n"+vip),
			`web = { line = "n1,n2 10.0.0.100/24/eth0", auto_failback = true }`, ""},
		{"owner", vrrp("web", 1, 100, "state MASTER\nnopreempt\n"+vip), vrrp("web", 1, 90, vip),
			`web = { line = "n1,n2 10.0.0.100/24/eth0", auto_failback = true }`, "nopreempt has no effect with state MASTER"},
		{"contradiction", vrrp("web", 1, 100, vip), vrrp("web", 1, 90, "state MASTER\n"+vip),
			`web = { line = "n1,n2 10.0.0.100/24/eth0", auto_failback = true }`, "and so becomes the preferred node"},
		{"equal", vrrp("web", 1, 100, vip), vrrp("web", 1, 100, vip), stays, ""},
		{"interfaces", vrrp("web", 1, 100, vip), strings.Replace(vrrp("web", 1, 90, vip), "eth0", "ens3", 1),
			`web = { line = "n1,n2 10.0.0.100/24", auto_failback = true }`, "the interface is omitted"},
		{"addresses", vrrp("web", 1, 100, vip),
			vrrp("web", 1, 90, "virtual_ipaddress {\n10.0.0.100/24\n10.0.0.101/24 brd 10.0.0.255 label eth0:b\n}"),
			`web = { line = "n1,n2 10.0.0.100/24/eth0 10.0.0.101/24/eth0:b/10.0.0.255", auto_failback = true }`,
			"has the address 10.0.0.101 on n2 and not on n1"},
		{"secrets", vrrp("web", 1, 100, "authentication {\nauth_pass a\n}\n"+vip), vrrp("web", 1, 90, "authentication {\nauth_pass b\n}\n"+vip),
			`web = { line = "n1,n2 10.0.0.100/24/eth0", auto_failback = true }`, "both nodes held the virtual IPs"},
		{"one node", vrrp("web", 1, 100, vip), "global_defs {\n}\n",
			`web = { line = "n1 10.0.0.100/24/eth0", auto_failback = true, nodes = ["n1"] }`, "not in the file of every node"},
		{"address twice", vrrp("web", 1, 100, vip) + vrrp("b", 2, 100, "virtual_ipaddress {\n10.0.0.100\n10.0.0.101\n}"), "global_defs {\n}\n",
			`web = { line = "n1 10.0.0.100/24/eth0", auto_failback = true, nodes = ["n1"] }` + "\n" +
				`b = { line = "n1 10.0.0.101/32/eth0", auto_failback = true, nodes = ["n1"] }`, "already an address of web"},
		{"two families", vrrp("four", 1, 100, vip) + vrrp("six", 1, 90, "virtual_ipaddress {\n2001:db8::100/64\n}"),
			vrrp("six", 1, 100, "virtual_ipaddress {\n2001:db8::100/64\n}") + vrrp("four", 1, 90, vip),
			`four = { line = "n1,n2 10.0.0.100/24/eth0", auto_failback = true }` + "\n" +
				`six = { line = "n2,n1 2001:db8::100/64/eth0", auto_failback = true }`, ""},
		{"together", "vrrp_sync_group both {\n group {\n four\n six\n }\n}\n" +
			vrrp("four", 1, 100, vip) + vrrp("six", 1, 100, "virtual_ipaddress {\n2001:db8::100/64\n}"),
			"vrrp_sync_group both {\n group { four six }\n}\n" + vrrp("four", 1, 90, vip) + vrrp("six", 1, 90, "virtual_ipaddress {\n2001:db8::100/64\n}"),
			`both = { line = "n1,n2 10.0.0.100/24/eth0 2001:db8::100/64/eth0", auto_failback = true }`, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := convert(t, test.first, test.second)
			got, _, _ := strings.Cut(strings.TrimSpace(strings.TrimPrefix(haventoml.FormatFragment(&c.Cluster), "[groups]\n")), "\n\n[checks.")
			if d := cmp.Diff(test.want, got); d != "" {
				t.Error(d)
			}
			if test.want != "" {
				parse(t, c, "n1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\n")
			}
			if warning := c.Warnings.Error(); !strings.Contains(warning, test.warning) || strings.Contains(warning, "the output must be corrected") {
				t.Error(warning)
			}
		})
	}
}

// TestDirectors: the settings of a virtual_server are converted to keys of [ipvs.NAME].
func TestDirectors(t *testing.T) {
	for _, test := range []struct {
		name, head, options, server string
		want                        []string // lines
		warning                     string
	}{
		{"defaults", "10.0.0.100 80", "protocol TCP", "TCP_CHECK {\n}", []string{`forward = "nat"`,
			`check = { type = "tcp", interval = "1m", timeout = "5s", retry = 1, retry_delay = "1s" }`}, ""},
		{"no protocol", "10.0.0.100 80", "", "HTTP_GET {\n}", []string{`virtual = "10.0.0.100:80"`,
			`check = { type = "http", interval = "1m", timeout = "5s", retry = 1, retry_delay = "3s" }`}, "Haven assumes TCP"},
		{"udp", "10.0.0.100 53", "protocol UDP", "DNS_CHECK {\n type A\n name www.example.com.\n}", []string{`virtual = "10.0.0.100:53/udp"`,
			`check = { type = "dns", interval = "1m", timeout = "5s", retry = 3, send = "www.example.com", record = "A" }`}, ""},
		{"web", "10.0.0.100 443", "protocol TCP\nvirtualhost www.example.com\nretry 2\ndelay_loop 1.5",
			"SSL_GET {\n url {\n path /a\n digest 0123456789ABCDEF0123456789abcdef\n }\n url {\n path /b\n }\n connect_port 8443\n}",
			[]string{`type = "https", interval = "1.5s", timeout = "5s", retry = 2, retry_delay = "3s", ` +
				`port = 8443, path = "/a", host = "www.example.com", digest = "md5:0123456789abcdef0123456789abcdef", also = [{ path = "/b" }]`}, ""},
		{"program", "10.0.0.100 80", "protocol TCP",
			"MISC_CHECK {\n misc_path \"/etc/haven/alive.sh 10.0.0.21\"\n misc_timeout 2\n misc_dynamic\n user root\n}",
			[]string{`type = "exec", interval = "1m", timeout = "2s", convention = "keepalived", ` +
				`user = "root", command = ["/etc/haven/alive.sh", "10.0.0.21"], daemonizes = true`}, ""},
		{"shell", "10.0.0.100 80", "protocol TCP", "MISC_CHECK {\n misc_path \"pidof nginx | grep .\"\n}",
			[]string{`command = ["/bin/sh", "-c", "pidof nginx | grep ."]`}, "needs a shell"},
		{"mail", "10.0.0.100 25", "protocol TCP", "SMTP_CHECK {\n helo_name haven.example.org\n host {\n connect_port 2525\n }\n}",
			[]string{`port = 2525, host = "haven.example.org"`}, ""},
		{"quorum", "10.0.0.100 80", "protocol TCP\nquorum 9\nhysteresis 1\ninhibit_on_failure\npersistence_timeout", "weight 2\nTCP_CHECK {\n}",
			[]string{"quorum = 2", "quiescent = true", `persistence = "6m"`, `"10.0.0.21:80 weight=2"`}, "2 and 0 are used"},
		{"port", "10.0.0.100 8080", "protocol TCP\nlb_kind DR\nsorry_server 10.0.0.77 80", "TCP_CHECK {\n}",
			[]string{`"10.0.0.21:8080"`, `fallback = "10.0.0.77:8080"`}, "unchanged, so the virtual service's port 8080"},
		{"scheduler", "10.0.0.100 80", "protocol TCP\nlvs_sched mh\nmh-port\nlvs_method TUN\npersistence_timeout 0",
			"TCP_CHECK {\n}", []string{`scheduler = "mh"`, `flags = ["port"]`, `forward = "tun"`}, ""},
		{"misspelt", "10.0.0.100 80", "protocol TCP\nlb_algo loadbalance\nlb_knd DR",
			"TCP_CHECK {\n connetc_port 81\n}", []string{`:80", forward = "nat"`}, "did you mean connect_port?"},
		{"mark", "fwmark 7", "protocol TCP", "TCP_CHECK {\n}", []string{"[ipvs.fwmark-7]", `virtual = "fwmark:7"`}, ""},
		{"unchecked", "10.0.0.100 80", "protocol TCP", "", []string{`check = "on"`}, "is not checked"},
		{"several addresses", "group www", "protocol TCP", "TCP_CHECK {\n}",
			[]string{"[ipvs.www]", `virtual = ["10.0.0.100:80", "10.0.0.101:80", "10.0.0.100:443"]`}, ""},
		{"address in no instance", "10.0.0.200 80", "protocol TCP", "TCP_CHECK {\n}",
			[]string{`virtual = "10.0.0.200:80"`, "everywhere = true"}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			text := small + "virtual_server_group www {\n 10.0.0.100-101 80\n 10.0.0.100 443\n}\n" +
				fmt.Sprintf("virtual_server %s {\n%s\nreal_server 10.0.0.21 80 {\n%s\n}\n}\n", test.head, test.options, test.server)
			c := convert(t, text)
			got := strings.ReplaceAll(haventoml.FormatFragment(&c.Cluster), "\n", ", ") // a long check has its own table
			for _, line := range test.want {
				if !strings.Contains(got, line) {
					t.Errorf("%s is missing in:\n%s", line, got)
				}
			}
			parse(t, c, "n1 = [\"10.0.0.11\"]\n")
			if warning := c.Warnings.Error(); !strings.Contains(warning, test.warning) || strings.Contains(warning, "the output must be corrected") {
				t.Error(warning)
			}
			if owned := strings.Contains(c.Cluster.Groups[0].Text, "ipvs::"); owned == (test.head == "10.0.0.200 80") {
				t.Error(c.Cluster.Groups[0].Text)
			}
		})
	}
}

// TestLeftOut: no keyword is both translated and left out. A keyword that is left out is
// reported once, and only if it matters.
func TestLeftOut(t *testing.T) {
	seen := map[string]bool{}
	for _, each := range unsupportedKeywords {
		for keyword := range strings.FieldsSeq(each.keywords) {
			if seen[keyword] {
				t.Errorf("%s appears twice", keyword)
			}
			seen[keyword] = true
		}
	}
	for _, keyword := range supportedKeywords {
		if adviceIndex(keyword) >= 0 || matchesAny(harmlessKeywords, keyword) {
			t.Errorf("%s is translated and left out", keyword)
		}
	}
	text := "vrrp_instance a {\n garp_master_delay 3\n use_vmac\n use_vmac\n vmac_xmit_base\n interface eth1\n" +
		" track_interface {\n eth1\n }\n virtual_ipaddress {\n 10.0.0.100\n }\n authentication { auth_type PASS auth_pass x }\n}\n"
	c := convert(t, text, text)
	var names []string
	for _, line := range c.Unsupported {
		name, _, _ := strings.Cut(line, ": ")
		names = append(names, name)
	}
	if d := cmp.Diff([]string{"use_vmac"}, names); d != "" {
		t.Error(d)
	}
	if warning := c.Warnings.Error(); !strings.Contains(warning, "auth_pass follows auth_type") {
		t.Error(warning)
	}
}

// FuzzLoad: the converter never panics, nor does the check of its output, and every problem has a valid position.
func FuzzLoad(f *testing.F) {
	files, err := filepath.Glob("testdata/*/*.conf")
	if err != nil || len(files) == 0 {
		f.Fatal(files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	for _, command := range []string{"pidof a || kill $(cat /run/keepalived.pid) &", "case $1 in a) sh -c 'ps | grep keepalived | xargs kill';; esac"} {
		f.Add("vrrp_script a {\nscript \"" + command + "\"\nweight 5\n}\n" + watched("track_script {\na\n}\nnotify \""+command+"\"\n"+
			"notify_master \"service a start\"\nnotify_backup \"service a stop\""))
	}
	f.Add(fmt.Sprintf(everything, "1", "2"))
	f.Add(strings.Replace(rarer, "include ", "!", 1))
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "include") {
			t.Skip("include would read other files")
		}
		r := newReader()
		c, err := r.convert([]*node{r.readNode(Source{"n1", "n1.conf"}, text)})
		if two := newReader(); err == nil { // the same file must also work on two nodes
			if _, err := two.convert([]*node{two.readNode(Source{"n1", "n1.conf"}, text), two.readNode(Source{"n2", "n2.conf"}, text)}); err != nil &&
				!strings.Contains(text, "@") {
				t.Fatal(err)
			}
		}
		var problems problem.List
		if err != nil && (!errors.As(err, &problems) || len(problems) == 0 || c != nil) {
			t.Fatalf("%T %v", err, err)
		}
		if c != nil {
			verify(c)
			problems = c.Warnings
		}
		for _, p := range problems {
			if p.Headline == "" || p.Line > strings.Count(text, "\n")+1 || p.Column > len(p.Excerpt)+1 {
				t.Fatalf("%+v", p)
			}
		}
	})
}

// TestLastOfThree: with three nodes the converter warns about quorum. keepalived's last
// node always keeps its addresses; Haven's stops if two nodes fail at once.
func TestLastOfThree(t *testing.T) {
	file := vrrp("web", 1, 100, "virtual_ipaddress {\n 10.0.0.100/24\n}\n")
	for nodes, want := range map[int]bool{2: false, 3: true} {
		c := convert(t, []string{file, file, file}[:nodes]...)
		if warned := slices.ContainsFunc(c.Warnings,
			func(p problem.Problem) bool { return strings.HasPrefix(p.Headline, "with three or more nodes") }); warned != want {
			t.Errorf("%d nodes: warned is %t: %v", nodes, warned, c.Warnings)
		}
	}
}

// TestLinkLocal: fe80::1 on another interface is another address, in one instance and in two.
func TestLinkLocal(t *testing.T) {
	text := "vrrp_instance a {\n interface lan\n virtual_router_id 1\n virtual_ipaddress {\n fe80::1/64\n fe80::1/64 dev dmz\n }\n}\n" +
		"vrrp_instance b {\n interface guests\n virtual_router_id 2\n virtual_ipaddress {\n fe80::1/64\n }\n}\n"
	var names []string
	for _, g := range parse(t, convert(t, text, text), "n1 = [\"10.0.0.1\"]\nn2 = [\"10.0.0.2\"]\n").Cluster.Groups {
		for _, r := range g.Resources {
			names = append(names, r.Name)
		}
	}
	if d := cmp.Diff([]string{"fe80::1%lan", "fe80::1%dmz", "fe80::1%guests"}, names); d != "" {
		t.Error(d)
	}
}
