package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The owner's daemon is paused past the end of its lease. The kernel removes the address and another
// node takes over. After the daemon resumes, only one owner remains.
func TestDaemonPausedAndResumed(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch := c.watch()
		c.holder(watch, "n1", time.Time{})
		paused := time.Now()
		c.must(c.Daemon("n1").Pause())
		c.soon("n2 takes over, the address expires on n1, and the lease has expired", func() error {
			if c.Lab.Node("n1").HasAddress(vip) || !c.Lab.Node("n2").HasAddress(vip) || time.Since(paused) < leaseExpiry {
				return fmt.Errorf("not yet")
			}
			return c.Runs("n2", "web", "n2")
		})
		c.holder(watch, "n2", time.Now())
		resumed := time.Now()
		c.must(c.Daemon("n1").Resume())
		c.formed()
		var owner string
		c.soon("one owner is left", func() error {
			for _, owner = range []string{"n1", "n2"} {
				if err := c.webIsOn(owner, shape.all()...); err == nil {
					return nil
				}
			}
			return c.webIsOn("n2", shape.all()...)
		})
		c.stays("the owner does not change", func() error { return c.only(owner, vip, "web") })
		c.atMostBoth(watch, overlap)
		if shape.name != twoNodes.name {
			if owner != "n2" {
				t.Errorf("%s is the owner at the end", owner)
			}
			for _, both := range watch.Overlaps(maxARPGap) {
				if both.To.After(resumed) {
					t.Errorf(twoOwners+"both answered after n1 resumed, for %v", both.Length())
				}
			}
		}
	})
}

// The owner's daemon is killed and restarted at once: the group keeps running.
func TestDaemonKilledAndRestarted(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		// The address lifetime is in whole seconds: three with this deadtime, one with the
		// default. A busy machine needs more than one second to start the daemon.
		c := begin(t, shape, options{deadtime: 3 * time.Second})
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch, probe := c.watch(), c.probe()
		c.answers(probe, "n1", time.Time{})
		pid := c.pid("n1", "web")
		killed := time.Now()
		c.Daemon("n1").Kill()
		c.must(c.Start("n1"))
		c.stays("the group stays", func() error { return c.only("n1", vip, "web") })
		c.formed()
		c.runsOn("n1", shape.all()...)
		if c.pid("n1", "web") != pid {
			t.Error("the service was restarted")
		}
		if o := probe.Outage(killed); o > 1500*time.Millisecond {
			t.Errorf("the client waited %v", o)
		}
		c.atMostBoth(watch, 0)
	})
}

// The owner's daemon is killed and stays down: the kernel removes the address and another
// node takes over.
func TestDaemonKilled(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{groups: map[string]string{"web": `"n1 10.77.1.100/24"`}})
		c.formed()
		c.soon("web runs", func() error { return c.Runs("n1", "web", "n1") })
		watch := c.watch()
		c.holder(watch, "n1", time.Time{})
		c.Daemon("n1").Kill()
		c.soon("n2 takes over and the address expires on n1", func() error {
			if c.Lab.Node("n1").HasAddress(vip) || !c.Lab.Node("n2").HasAddress(vip) {
				return fmt.Errorf("not yet")
			}
			return nil
		})
		c.holder(watch, "n2", time.Now())
		c.atMostBoth(watch, overlap)
	})
}

// The owner's daemon is stopped gracefully: it hands its groups over at once.
func TestGracefulStop(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch, probe := c.watch(), c.probe()
		c.answers(probe, "n1", time.Time{})
		stopped := time.Now()
		c.must(c.Stop("n1", soon))
		c.runsOn("n2", c.others("n1")...)
		c.answers(probe, "n2", stopped)
		if o := probe.Outage(stopped); o >= deadtime {
			t.Errorf("the client waited %v: too long for a handover", o)
		}
		c.atMostBoth(watch, 0)
		for _, n := range c.report("n2").Nodes {
			if n.Name == "n1" && n.State != "left" {
				t.Errorf("n1 is shown as %s", n.State)
			}
		}
		c.must(c.Start("n1"))
		c.formed()
		c.runsOn("n2", shape.all()...)
	})
}

// All daemons get SIGTERM at the same time: the group stops. It runs again after the
// daemons start.
func TestGracefulStopOfAll(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		for _, n := range shape.all() {
			c.must(c.Daemon(n).Signal(syscall.SIGTERM))
		}
		for _, n := range shape.all() {
			if err := c.Daemon(n).Wait(soon); err != nil {
				t.Errorf("havend on %s: %v", n, err)
			}
		}
		c.must(c.only("", vip, "web"))
		c.must(c.Start())
		c.formed()
		c.soon("web runs again", func() error {
			for _, owner := range shape.nodes {
				if err := c.webIsOn(owner, shape.all()...); err == nil {
					return nil
				}
			}
			return fmt.Errorf("it runs nowhere")
		})
	})
}

// A second daemon on the same state directory refuses to start. The first is unaffected.
func TestSecondDaemonRefuses(t *testing.T) {
	t.Parallel()
	c := begin(t, twoNodes, options{})
	c.formed()
	c.runsOn("n1")
	first := c.Daemon("n1")
	c.must(c.Start("n1"))
	second := c.Daemon("n1")
	if err := second.Wait(soon); err == nil {
		t.Error("a second daemon ended without an error")
	}
	if !first.Running() {
		t.Error("the first daemon has ended")
	}
	c.runsOn("n1", "n1", "n2")
}

// A node with another key, or of another cluster, is named in the log and kept out.
func TestForeignHostsAreKeptOut(t *testing.T) {
	t.Parallel()
	for _, wrong := range []string{"key", "cluster"} {
		t.Run(wrong, func(t *testing.T) {
			t.Parallel()
			c := begin(t, threeNodes, options{start: []string{"n1", "n2"}})
			c.up("n1", "n2")
			own := c.configuration(c.options)
			if wrong == "cluster" {
				c.must(c.SetConfig(strings.Replace(own, `"e2e"`, `"another"`, 1)))
			} else {
				c.must(os.Rename(filepath.Join(c.dir, "key"), filepath.Join(c.dir, "own-key")))
				c.ok("n1", "key", "generate", filepath.Join(c.dir, "key"))
			}
			c.must(c.Start("n3"))
			c.soon("the foreign host is named in the log", func() error {
				for _, n := range []string{"n1", "n2"} {
					text, err := os.ReadFile(c.Daemon(n).Log)
					if err != nil {
						return err
					}
					if !strings.Contains(string(text), "n3") && !strings.Contains(string(text), "10.77.1.13") || !strings.Contains(string(text), wrong) {
						return fmt.Errorf("not in the log of %s", n)
					}
				}
				return nil
			})
			c.stays("no node forms a cluster with n3", func() error {
				for _, n := range []string{"n1", "n2"} {
					var waiting string
					c.soon(n+" answers", func() error {
						r, err := c.Status(n)
						waiting = r.Waiting
						return err
					})
					if waiting == "" {
						return fmt.Errorf("%s is in a cluster", n)
					}
				}
				return nil
			})
		})
	}
}
