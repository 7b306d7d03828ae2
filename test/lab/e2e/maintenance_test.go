package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"haven/test/lab/testcluster"
)

// A group in maintenance keeps running without a daemon, including its address. The next
// daemon adopts it without an outage.
func TestMaintenanceOutlivesTheDaemon(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		pid := c.pid("n1", "web")
		c.ok("n2", "resource", "maintenance", "web", "--no-wait")
		watch, probe := c.watch(), c.probe()
		c.answers(probe, "n1", time.Time{})
		c.Daemon("n1").Kill() // at once: an acknowledged request must already apply
		killed := time.Now()
		c.stays("web stays on n1, without a daemon", func() error { return c.only("n1", vip, "web") })
		c.stays("web is still on n1", func() error { return c.only("n1", vip, "web") })
		c.must(c.Start("n1"))
		c.formed()
		c.ok("n2", "resource", "maintenance", "web", "off")
		c.runsOn("n1", shape.all()...)
		c.stays("web stays on n1 after maintenance", func() error { return c.only("n1", vip, "web") })
		if c.pid("n1", "web") != pid {
			t.Error("the service was restarted")
		}
		if o := probe.Outage(killed); o > 1500*time.Millisecond {
			t.Errorf("the client waited %v", o)
		}
		c.atMostBoth(watch, 0)
		// After maintenance, the address expires again when the daemon dies.
		c.Daemon("n1").Kill()
		c.soon("the kernel takes the address away", func() error {
			if c.Lab.Node("n1").HasAddress(vip) {
				return fmt.Errorf("not yet")
			}
			return nil
		})
	})
}

// A configuration applied on one node is written to every node's file, even if a node was
// down at the time.
func TestAppliedConfigurationReachesTheFiles(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		away := shape.all()[len(shape.all())-1]
		if away != "n2" { // two nodes without a witness need both
			c.Daemon(away).Kill()
		} else {
			away = ""
		}
		before := c.configuration(c.options)
		after := strings.Replace(before, "[groups]\n", "[groups]\nmail = \"n2 10.77.1.101/24 mail\"\n", 1)
		file := c.dir + "/new.toml"
		c.must(os.WriteFile(file, []byte(after), 0o644))
		c.ok("n1", "configure", "apply", file)
		written := func(node string) error {
			path := testcluster.ConfigFile(c.Lab.Node(node))
			now, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			if node == shape.witness { // it learns of the group, but its file has no lines
				if strings.Contains(string(now), "10.77.1.101/24 mail") {
					t.Fatalf("the witness has been given the whole file:\n%s", now)
				}
				return c.Runs(node, "mail", "n2")
			}
			if string(now) != after {
				return fmt.Errorf("the file of %s is not the new one", node)
			}
			if first := c.ok(node, "configure", "show", "1"); strings.TrimSpace(first) != strings.TrimSpace(before) {
				return fmt.Errorf("version 1 on %s is not the old file:\n%s", node, first)
			}
			return nil
		}
		for _, name := range shape.all() {
			if name != away {
				c.soon("the files are replaced", func() error { return written(name) })
			}
		}
		c.soon("the new group runs", func() error { return c.Runs("n1", "mail", "n2") })
		if away != "" {
			c.must(c.Start(away))
			c.formed()
			c.soon("the file of the restarted node is replaced", func() error { return written(away) })
		}
		c.runsOn("n1", shape.all()...)
	})
}
