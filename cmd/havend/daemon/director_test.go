package daemon

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents/ipvs/director"
	"haven/agents/ipvs/director/ipvs"
	"haven/agents/ipvs/director/ipvs/ipvstest"
	"haven/agents/standard"
	"haven/checks"
	"haven/config"
)

// idle checks nothing.
type idle struct{}

func (idle) Set([]checks.Target) {}

func (idle) Health(string) (checks.Health, bool) { return checks.Health{}, false }

// An ldirectord.cf was deleted while the daemon was down. If the previous daemon recorded
// an IPVS table for it, the node keeps that table until the probe.
func TestUnitOfAFileThatHasGone(t *testing.T) {
	dir := t.TempDir()
	ha := filepath.Join(dir, "ha.d")
	restart := func() *directorSet {
		dirs, err := director.New(director.Options{Checker: idle{}, Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		return &directorSet{
			node:      "n1",
			registry:  standard.New(standard.Options{HeartbeatDir: ha}),
			Directors: dirs,
			files:     map[config.ResourceID]string{},
		}
	}
	c := &config.Cluster{Groups: []config.Group{{Name: "web", Nodes: []string{"n1"}, Resources: []config.Resource{
		{Name: "ldirectord", Agent: "ldirectord", Args: []string{"www.cf"}},
	}}}}
	if units := restart().units(c); len(units) != 0 {
		t.Fatal("units for a file that never existed: ", units)
	}
	if err := os.MkdirAll(filepath.Join(dir, "ipvs"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "ipvs", "table.json"),
		[]byte(`{"services":[],"units":[{"group":"web","resource":"ldirectord"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if units := restart().units(c); len(units) != 1 || units[0].File != filepath.Join(ha, "www.cf") {
		t.Fatalf("%+v", units)
	}
}

// With the haven.toml from docs/how-to/ipvs.md and an ldirectord.cf, a single machine works
// like a standalone ldirectord.
func TestDocsOneMachineWithItsLdirectordFile(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	text, err := os.ReadFile("../../../docs/how-to/ipvs.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n### One machine alone\n")
	_, toml, _ := strings.Cut(section, "```toml\n")
	toml, _, _ = strings.Cut(toml, "```")
	dir := t.TempDir()
	file, haven := filepath.Join(dir, "ldirectord.cf"), filepath.Join(dir, "haven.toml")
	for path, text := range map[string]string{
		file:  fmt.Sprintf("checkinterval=1\nquiescent=no\nvirtual=10.0.0.11:80\n    real=%s masq\n    checktype=connect\n", server.Addr()),
		haven: strings.Replace(toml, "/etc/ldirectord.cf", file, 1),
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	reading, err := standard.Source{File: haven, Node: "director", RunDir: dir}.Read()
	if err != nil {
		t.Fatal(err)
	}

	serves := make(chan struct{}, 1)
	kernel := &ipvstest.Kernel{After: func(call string, v config.Virtual, s netip.AddrPort) {
		if call == "add server" && v.String() == "tcp 10.0.0.11:80" && s.String() == server.Addr().String() {
			select {
			case serves <- struct{}{}:
			default:
			}
		}
	}}
	d := &directorSet{
		node:          reading.Node,
		registry:      reading.Registry,
		setFileAlerts: func(string, []config.Alert) {},
		files:         map[config.ResourceID]string{},
	}
	d.engine = checks.New(checks.Options{Changed: func(string, checks.Health) { d.Changed() }})
	d.Directors, err = director.New(director.Options{Table: ipvs.New(kernel), Checker: d.engine, Dir: dir, Open: d.openLdirectord})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); d.run(ctx) }()
	defer func() { cancel(); <-ended }()

	c := &reading.Loaded.Cluster
	d.Configure(d.units(c))
	group := c.Groups[0]
	if _, err := d.Start(ctx, group.Resources[0].IDIn(group.Name)); err != nil {
		t.Fatal(err)
	}
	select {
	case <-serves:
	case <-time.After(30 * time.Second):
		t.Fatalf("the server is not in the table: %+v", d.Status())
	}
	if err := d.Stop(ctx, group.Resources[0].IDIn(group.Name)); err != nil || len(kernel.Services()) > 0 {
		t.Fatal(err, kernel.Services())
	}
}
