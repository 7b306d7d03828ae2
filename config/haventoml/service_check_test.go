package haventoml

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"haven/config"
	"haven/config/configtest"
)

// TestServiceChecks: every form of a check and of a need.
func TestServiceChecks(t *testing.T) {
	l := mustParse(t, configtest.CompleteFile(`
[checks.haproxy]
type = "http"
port = 8080
path = "/alive"
interval = "1s"
timeout = "1s"
fall = 2
rise = 3
[checks.mysqld]
type = "unit"
unit = "mariadb"
[checks.nginx]
port = 80
type = "tcp"
[checks.worker]
process = "/usr/bin/worker"
[checks.uplink]
interface = "eth1"
[checks.out]
route = "default"
[checks.ready]
file = "/run/ready"
[checks]
port = { port = 25 }
[groups]
web = { line = "n1 10.0.0.100/24", needs = ["haproxy", "nginx", "port"], auto_failback = true }
db = { line = "n1 10.0.0.101/24", needs = ["mysqld", { check = "worker", weight = 5 }, { check = "out" }] }
dns = { line = "n2 10.0.0.102/24", needs = "ready" }
[groups.ftp]
line = "n2 10.0.0.103/24"
needs = ["uplink"]
`))
	check := func(kind config.CheckType) config.HealthCheck {
		return config.HealthCheck{Type: kind, Interval: 2 * time.Second, Timeout: 3 * time.Second, Fall: 1, Rise: 1}
	}
	tcp := func(port int) config.HealthCheck { c := check("tcp"); c.Port = port; return c }
	want := []config.ServiceCheck{
		{Name: "haproxy", Type: "http", Interval: time.Second,
			Timeout: time.Second, Fall: 2, Rise: 3, Port: 8080, Path: "/alive", Method: "GET"},
		{Name: "mysqld", HealthCheck: check("unit"), Subject: "mariadb"},
		{Name: "nginx", HealthCheck: tcp(80)},
		{Name: "worker", HealthCheck: check("process"), Subject: "/usr/bin/worker"},
		{Name: "uplink", HealthCheck: check("interface"), Subject: "eth1"},
		{Name: "out", HealthCheck: check("route"), Subject: "default"},
		{Name: "ready", HealthCheck: check("file"), Subject: "/run/ready"},
		{Name: "port", HealthCheck: tcp(25)},
	}
	if d := cmp.Diff(want, l.Cluster.Checks, addresses, cmpopts.IgnoreFields(config.ServiceCheck{}, "Line")); d != "" {
		t.Error(d)
	}
	var needs [][]config.Need
	for _, g := range l.Cluster.Groups {
		needs = append(needs, g.Needs)
	}
	if d := cmp.Diff([][]config.Need{{{Check: "haproxy", Weight: 0}, {Check: "nginx", Weight: 0}, {Check: "port", Weight: 0}},
		{{Check: "mysqld", Weight: 0}, {Check: "worker", Weight: 5}, {Check: "out", Weight: 0}}, {{Check: "ready", Weight: 0}},
		{{Check: "uplink", Weight: 0}}}, needs); d != "" {
		t.Error(d)
	}
	if line := l.Cluster.Checks[1].Line; line != 11 {
		t.Errorf("mysqld is reported at line %d", line)
	}
	if p := l.At("groups", "db", "needs", "[1]"); !strings.HasPrefix(p.Excerpt[p.Column-1:], `{ check = "worker"`) {
		t.Errorf("%+v", p)
	}
}

// TestServiceCheckMistakes covers the mistakes and warnings for [checks.NAME] and needs.
func TestServiceCheckMistakes(t *testing.T) { testMistakes(t, "testdata/checks.txt") }

// TestStoredWithoutChecks: unused check fields stay out of the JSON, so a configuration
// stored by a version without checks keeps its digest.
func TestStoredWithoutChecks(t *testing.T) {
	text, err := json.Marshal(&mustParse(t, configtest.CompleteFile("")).Cluster)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "checks") || strings.Contains(string(text), "needs") {
		t.Errorf("%s", text)
	}
}

func TestDiffServiceChecks(t *testing.T) {
	const before = `
[checks.haproxy]
type = "http"
password_file = "/x"
[checks.db]
type = "mysql"
login = "haven"
password = "a"
[checks.gone]
unit = "x"
[groups]
web = { line = "n1 10.0.0.100/24", needs = ["haproxy", "db", "gone"] }
`
	after := strings.NewReplacer("password_file = \"/x\"\n", "port = 8080\n", `"a"`, `"b"`,
		"gone]\nunit", "new]\nprocess", `"db", "gone"]`, `{ check = "new", weight = 5 }, "db"]`).Replace(before)
	old := mustParse(t, configtest.CompleteFile(strings.Replace(before, "password_file = \"/x\"\n", "", 1))).Cluster
	new := mustParse(t, configtest.CompleteFile(after)).Cluster
	var got []string
	for _, c := range Diff(&old, &new) {
		got = append(got, c.What)
	}
	want := []string{
		"check haproxy: port none → 8080",
		"check db: password changed",
		"check new added: process",
		"check gone removed",
		`group web changed: needs ["haproxy", "db", "gone"] → ["haproxy", { check = "new", weight = 5 }, "db"]`,
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

const serviceOnAllNodes = `
[groups]
web = "n1 10.0.0.100/24 nginx 10.0.0.101/24"
[resources.nginx]
check = { type = "http" }
everywhere = true
`

func TestServiceOnAllNodes(t *testing.T) {
	c := mustParse(t, configtest.CompleteFile(serviceOnAllNodes)).Cluster
	g := c.Groups[0]
	if d := cmp.Diff([]string{"10.0.0.100/24", "10.0.0.101/24"}, g.ResourceWords()); d != "" || len(g.Resources) != 2 {
		t.Errorf("the resources that move: %v\n%s", g.Resources, d)
	}
	check, _ := c.ServiceCheck("nginx")
	if check.Everywhere != "nginx" || check.Type != config.CheckHTTP || !cmp.Equal(g.Needs, []config.Need{{Check: "nginx"}}) {
		t.Errorf("the group needs %v, and the check is %+v", g.Needs, check)
	}
	if text := Format(&c); !strings.HasSuffix(strings.ReplaceAll(text, "\n\n", "\n"), serviceOnAllNodes) {
		t.Errorf("it is written as:\n%s", text)
	}

	onOneNode := mustParse(t, configtest.CompleteFile(strings.TrimSuffix(serviceOnAllNodes, "everywhere = true\n"))).Cluster
	var got []string
	for _, change := range Diff(&onOneNode, &c) {
		got = append(got, change.What)
	}
	want := []string{"service nginx added: it runs on all nodes", "group web changed: resource nginx runs on all nodes of the group"}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}
