package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestMoveBanStandbyOnline(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch, probe := c.watch(), c.probe()
		c.answers(probe, "n1", time.Time{})

		begin := time.Now()
		c.ok("n1", "resource", "move", "web", "n2")
		c.must(c.only("n2", vip, "web"))
		c.answers(probe, "n2", begin)
		c.ok("n2", "resource", "clear", "web")

		c.ok("n2", "resource", "ban", "web", "n2")
		c.soon("web leaves n2", func() error {
			if c.Lab.Node("n2").HasAddress(vip) || c.serves("n2", "web") {
				return fmt.Errorf("it is still there")
			}
			return nil
		})
		c.runsOn("n1", shape.all()...)
		// The ban holds even if n2 is the only node left.
		if shape.name != threeNodes.name {
			c.ok("n1", "node", "standby", "n1", "--force")
			c.soon("web stops", func() error { return c.only("", vip, "web") })
			c.ok("n1", "node", "online", "n1")
			c.runsOn("n1", shape.all()...)
		}
		c.ok("n1", "resource", "clear", "web")

		c.ok("n2", "node", "standby", "n1")
		c.runsOn("n2", shape.all()...)
		c.ok("n2", "node", "online", "n1")
		c.stays("it is not interrupted", func() error { return c.webIsOn("n2", shape.all()...) })

		c.ok("n1", "resource", "stop", "web")
		c.must(c.only("", vip, "web"))
		c.ok("n1", "resource", "start", "web")
		c.soon("web runs again", func() error {
			for _, owner := range shape.nodes {
				if err := c.webIsOn(owner); err == nil {
					return nil
				}
			}
			return fmt.Errorf("it runs nowhere")
		})
		c.atMostBoth(watch, 0)
		c.ends(105, "n1", "resource", "move", "nonsense", "n2")
		c.ends(105, "n1", "resource", "move", "web", "nobody")
	})
}

// Reload: a group is added, one changed, one removed, and one stays as it is.
func TestReload(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{groups: map[string]string{
			"web":  `"n1 10.77.1.100/24 site"`,
			"mail": `"n1 10.77.1.101/24"`,
			"db":   `"n1 db"`,
		}})
		c.formed()
		c.runsOn("n1", shape.all()...)
		for _, g := range []string{"mail", "db"} {
			c.soon(g+" runs", func() error { return c.Runs("n1", g, "n1") })
		}
		pid := c.pid("n1", "web")

		// The same file: nothing happens.
		reload := func() {
			for _, n := range shape.all() {
				c.must(c.Daemon(n).Signal(syscall.SIGHUP))
			}
		}
		digest := c.report("n1").Digest
		reload()
		for _, n := range shape.all() {
			c.soon(n+" has read the same file again", func() error {
				text, err := os.ReadFile(c.Daemon(n).Log)
				if err == nil && !strings.Contains(string(text), "nothing has changed") {
					err = fmt.Errorf("not in the log")
				}
				return err
			})
		}

		c.must(c.SetConfig(c.configuration(options{links: 1, groups: map[string]string{
			"web":  `"n1 10.77.1.100/24 site"`, // the same
			"mail": `"n1 10.77.1.101/24 mail"`, // changed
			"new":  `"n2 10.77.1.102/24"`,      // added; db is removed
		}})))
		reload()
		c.soon("mail has its service", func() error { return c.only("n1", mailAddress, "mail") })
		c.soon("the new group runs", func() error { return c.Runs("n1", "new", "n2") })
		c.soon("the removed group is stopped", func() error {
			if c.serves("n1", "db") {
				return fmt.Errorf("it runs")
			}
			for _, g := range c.report("n1").Groups {
				if g.Name == "db" {
					return fmt.Errorf("it is still shown, %s", g.State)
				}
			}
			return nil
		})
		c.runsOn("n1", shape.all()...)
		if c.pid("n1", "web") != pid {
			t.Error("a group that did not change was restarted")
		}
		c.soon("every node has the new configuration", func() error {
			for _, n := range shape.all() {
				r, err := c.Status(n)
				if err != nil {
					return err
				}
				if r.Digest == digest || r.FileDiffers() {
					return fmt.Errorf("%s: digest %s, file differs: %v", n, r.Digest, r.FileDiffers())
				}
			}
			return nil
		})

		// An invalid file is refused and changes nothing. Both the reload command and the
		// status report that.
		c.must(c.SetConfig("nonsense = 1\n"))
		reload()
		c.ends(78, "n1", "configure", "reload")
		if out, _, err := c.Haven("n1", "status"); err != nil || !strings.Contains(out, "the last reload on n1 failed") {
			t.Errorf("status does not report that the file was refused: %v\n%s", err, out)
		}
		c.stays("nothing changes", func() error {
			if err := c.only("n1", mailAddress, "mail"); err != nil {
				return err
			}
			return c.only("n1", vip, "web")
		})
	})
}

// Before the cluster has formed, a reload accepts any change. The log names the settings
// that need a restart.
func TestReloadBeforeThereIsACluster(t *testing.T) {
	t.Parallel()
	c := begin(t, twoNodes, options{start: []string{"n1"}})
	c.up("n1")
	c.must(c.SetConfig(strings.Replace(c.configuration(c.options), "keepalive = ", "port = 1694\nkeepalive = ", 1)))
	c.must(c.Daemon("n1").Signal(syscall.SIGHUP))
	c.soon("the log asks for a restart", func() error {
		text, err := os.ReadFile(c.Daemon("n1").Log)
		if err == nil && !strings.Contains(string(text), "the cluster has not formed yet; restart havend on this node to apply these settings: port") {
			err = fmt.Errorf("not in the log")
		}
		return err
	})
}
