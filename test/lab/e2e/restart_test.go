package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/control"
)

// The whole cluster is in maintenance and every daemon is stopped and started,
// as for an update: no service stops, and its clients notice nothing.
func TestAllDaemonsRestartedInMaintenance(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{groups: map[string]string{
			"web": `"n1 10.77.1.100/24 site"`,
			"db":  `"n2 db"`,
		}})
		c.formed()
		c.runsOn("n1", shape.all()...)
		c.soon("db runs", func() error { return c.Runs("n2", "db", "n2") })
		pids := []string{c.pid("n1", "web"), c.pid("n2", "db")}
		watch, probe := c.watch(), c.probe()
		c.answers(probe, "n1", time.Time{})
		begin := time.Now()
		c.ok("n1", "node", "maintenance", "--all")
		for _, n := range shape.all() {
			c.must(c.Stop(n, soon))
		}
		same := func() error {
			if now := []string{c.pid("n1", "web"), c.pid("n2", "db")}; now[0] != pids[0] || now[1] != pids[1] {
				return fmt.Errorf("processes %v, before %v", now, pids)
			}
			if !c.serves("n2", "db") {
				return fmt.Errorf("db does not run")
			}
			return c.only("n1", vip, "web")
		}
		c.stays("everything runs without a daemon", same)
		c.must(c.Start())
		c.formed()
		c.must(same())
		c.ok("n2", "node", "ready", "--all")
		c.runsOn("n1", shape.all()...)
		c.stays("everything is as it was", same)
		if o := probe.Outage(begin); o > blink {
			t.Errorf("the client waited %v", o)
		}
		c.atMostBoth(watch, 0)
	})
}

// A new configuration adds a group, changes one and removes one. The unchanged group is
// not restarted.
func TestApplyGroups(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		groups := map[string]string{
			"web":  `"n1 10.77.1.100/24 site"`,
			"mail": `"n1 10.77.1.101/24"`,
			"db":   `"n1 db"`,
		}
		c := begin(t, shape, options{groups: groups})
		c.formed()
		c.runsOn("n1", shape.all()...)
		for _, g := range []string{"mail", "db"} {
			c.soon(g+" runs", func() error { return c.Runs("n1", g, "n1") })
		}
		pid := c.pid("n1", "web")
		file := filepath.Join(c.dir, "new.toml")
		c.must(os.WriteFile(file, []byte(c.configuration(options{links: 1, groups: map[string]string{
			"web":  `"n1 10.77.1.100/24 site"`, // the same
			"mail": `"n1 10.77.1.101/24 mail"`, // changed
			"new":  `"n2 10.77.1.102/24"`,      // added; db is removed
		}})), 0o644))
		out := c.ok("n2", "configure", "apply", "--dry-run", file)
		c.must(c.only("n1", vip, "web"))
		for _, g := range []string{"mail", "new", "db"} {
			if !strings.Contains(out, g) {
				t.Errorf("the dry run does not mention %s:\n%s", g, out)
			}
		}
		c.ok("n2", "configure", "apply", "--force", file)
		c.soon("mail has its service", func() error { return c.only("n1", mailAddress, "mail") })
		c.soon("the new group runs", func() error { return c.Runs("n1", "new", "n2") })
		c.soon("the removed group is stopped", func() error {
			if c.serves("n1", "db") {
				return fmt.Errorf("it runs")
			}
			return nil
		})
		c.runsOn("n1", shape.all()...)
		if c.pid("n1", "web") != pid {
			t.Error("a group that did not change was restarted")
		}
		var again control.Applied
		if c.decode(c.ok("n1", "--json", "configure", "apply", "--force", file), &again); !again.Unchanged {
			t.Errorf("the same file again: %+v", again)
		}
	})
}
