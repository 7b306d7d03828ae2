package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/config/haventoml"
	"haven/test/lab"
	"haven/test/lab/testcluster"
	"haven/test/support/machine"
)

// A pair of LVS directors whose ha.cf, haresources and authkeys must work unchanged:
// keepalive 2, deadtime 30, initdead 120, auto_failback on.
const (
	heartbeatFiles = "../../../config/heartbeat/testdata/directors"
	heartbeatHosts = "127.0.0.1 localhost\n172.16.3.75 lvsdr\n172.16.3.73 lvsdrbak\n"
	// The original lvsDR script has start and stop, but no status.
	heartbeatScript = `#!/bin/sh
case $1 in
start) echo "$(uname -n) %[2]s started" >>%[1]s/journal; touch /run/%[2]s ;;
stop) [ ! -e /run/%[2]s ] || echo "$(uname -n) %[2]s stopped" >>%[1]s/journal; rm -f /run/%[2]s ;;
%[3]s*) echo "Usage: $0 {start|stop}"; exit 1 ;;
esac
`
	heartbeatStatus = `status) if [ -e /run/%s ]; then echo running; else echo stopped; exit 3; fi ;;
`
	// heartbeatTimeout covers the deadtime and the failover.
	heartbeatTimeout = 90 * time.Second
)

func TestHeartbeatFilesOfTheDirectors(t *testing.T) {
	t.Parallel()
	slowUnlessListed(t)
	machine.Require(t, machine.Namespaces)
	dir := memoryDir(t)
	etc := map[string]string{
		"hosts":                      heartbeatHosts,
		"ha.d/resource.d/ldirectord": fmt.Sprintf(heartbeatScript, dir, "ldirectord", fmt.Sprintf(heartbeatStatus, "ldirectord")),
		"ha.d/resource.d/lvsDR":      fmt.Sprintf(heartbeatScript, dir, "lvsDR", ""),
	}
	for _, name := range []string{"ha.cf", "haresources", "authkeys"} {
		text, err := os.ReadFile(filepath.Join(heartbeatFiles, name))
		if err != nil {
			t.Fatal(err)
		}
		etc["ha.d/"+name] = string(text)
	}
	l, c := heartbeatLab(t, lab.Topology{
		Nodes: []lab.NodeSpec{{Name: "lvsdr", Host: 75, Etc: etc}, {Name: "lvsdrbak", Host: 73, Etc: etc}},
		Links: []lab.LinkSpec{{IPv4: netip.MustParsePrefix("172.16.3.0/24")}},
		Dir:   dir,
	})
	virtual := netip.MustParseAddr("172.16.3.76")
	for _, n := range l.Nodes() {
		if _, err := n.StartEcho(); err != nil {
			t.Fatal(err)
		}
	}
	watch, err := l.Client().WatchAddress(virtual, 5*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Stop()
	runs := func(owner string) error {
		for _, n := range l.Nodes() {
			if has := n.HasAddress(virtual); has != (n.Name() == owner) {
				return fmt.Errorf("%s has the address: %v", n.Name(), has)
			}
			for _, script := range []string{"ldirectord", "lvsDR"} {
				_, err := os.Stat(fmt.Sprintf("/proc/%d/root/run/%s", n.PID(), script))
				if runs := n.PID() != 0 && err == nil; runs != (n.Name() == owner) {
					return fmt.Errorf("%s runs on %s: %v", script, n.Name(), runs)
				}
			}
		}
		report, err := c.Status(owner)
		if err != nil {
			return err
		}
		if len(report.Groups) != 1 || report.Groups[0].State != "running" || report.Groups[0].Owner != owner {
			return fmt.Errorf("%s reports: %+v", owner, report.Groups)
		}
		return nil
	}
	within := func(limit time.Duration, owner string) {
		t.Helper()
		if err := lab.Eventually(limit, func() error { return runs(owner) }); err != nil {
			t.Fatalf("the directors on %s: %v", owner, err)
		}
	}

	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	within(heartbeatTimeout, "lvsdr")
	probe, err := l.Client().Probe(virtual, 10*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer probe.Stop()
	if err := lab.Eventually(soon, func() error {
		if _, ok := probe.Last(); !ok {
			return fmt.Errorf("no answer")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}

	off := l.Node("lvsdr").PowerCut()
	within(heartbeatTimeout, "lvsdrbak")
	t.Logf("the backup had taken over %v after the power cut", time.Since(off).Round(100*time.Millisecond))

	if err := c.Reboot("lvsdr"); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Node("lvsdr").StartEcho(); err != nil {
		t.Fatal(err)
	}
	within(heartbeatTimeout, "lvsdr") // auto_failback on
	if err := lab.Eventually(soon, func() error {
		if r, ok := probe.Last(); !ok || r.Node != "lvsdr" {
			return fmt.Errorf("the client is answered by %s", r.Node)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}

	// lvsDR has no status action. Haven must still know that it runs, after a daemon
	// restart and after maintenance.
	journal := func() string {
		text, err := os.ReadFile(filepath.Join(dir, "journal"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	report, err := c.Status("lvsdr")
	if err != nil {
		t.Fatal(err)
	}
	before, killed := journal(), time.Now()
	c.Daemon("lvsdr").Kill()
	if err := c.Start("lvsdr"); err != nil {
		t.Fatal(err)
	}
	if err := lab.Eventually(heartbeatTimeout, func() error { return c.Online("lvsdr", "lvsdr", "lvsdrbak") }); err != nil {
		t.Fatal(err)
	}
	within(heartbeatTimeout, "lvsdr")
	for _, now := range []string{"on", "off"} {
		if out, code, err := c.Haven("lvsdr", "resource", "maintenance", report.Groups[0].Name, now); err != nil || code != 0 {
			t.Fatalf("maintenance %s: code %d, %v\n%s", now, code, err, out)
		}
	}
	within(heartbeatTimeout, "lvsdr")
	if now := journal(); now != before {
		t.Errorf("the scripts were called again:\n%s", strings.TrimPrefix(now, before))
	}

	// Converting the files to haven.toml gives the same configuration.
	text, err := l.Node("lvsdr").Run(soon, "/bin/sh", "-c", programs.Haven+" convert heartbeat 2>/run/warnings")
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	converted, err := haventoml.Parse("haven.toml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	if g := converted.Cluster.Groups; len(g) != 1 || g[0].Text != string(report.Groups[0].Line) ||
		!g[0].AutoFailback || converted.Cluster.Deadtime != 30*time.Second {
		t.Errorf("the converted configuration differs:\n%s", text)
	}
	if o := probe.Outage(killed); o > 5*time.Second {
		t.Errorf("the client waited %v for a restart of the daemon", o)
	}
	for _, both := range watch.Overlaps(maxARPGap) {
		t.Errorf(twoOwners+"both answered for %v", both.Length())
	}
}

// heartbeatLab builds a lab whose daemons read Heartbeat's files directly.
func heartbeatLab(t *testing.T, topology lab.Topology) (*lab.Lab, *testcluster.Cluster) {
	t.Helper()
	l, err := lab.New(topology)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	c := testcluster.NewHeartbeat(l, programs, "/etc/ha.d")
	t.Cleanup(func() { checkLogs(t, c.Logs(), topology.Dir) })
	return l, c
}
