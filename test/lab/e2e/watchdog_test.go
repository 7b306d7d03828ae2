package e2e

import (
	"fmt"
	"testing"
	"time"
)

// guarded starts a cluster with a storage group on n1, protected by 2 s watchdogs.
func guarded(t *testing.T, shape topology) *cluster {
	c := begin(t, shape, options{
		groups:   map[string]string{"disk": `"n1 Raid1"`},
		rest:     "\n[resources.Raid1]\nagent = \"Raid1\"\nstop = { timeout = \"2s\" }\nmonitor = { interval = \"300ms\", timeout = \"5s\" }\n",
		watchdog: 2 * time.Second,
	})
	c.formed()
	c.soon("the storage runs on n1", func() error { return c.diskIsOn("n1", c.shape.all()...) })
	for _, name := range c.shape.nodes {
		if counting, fed := c.Lab.Node(name).WatchdogState(); !counting || fed == 0 {
			t.Errorf("%s: its watchdog is counting: %v, and was fed %d times", name, counting, fed)
		}
	}
	return c
}

// diskIsOn checks that only owner has the storage, and that the asked nodes report it.
// Two owners end the test at once, because soon would wait for that error to go away.
func (c *cluster) diskIsOn(owner string, asked ...string) error {
	var on []string
	for _, n := range c.shape.nodes {
		if c.serves(n, "Raid1") {
			on = append(on, n)
		}
	}
	// Look at the first again: the storage may have moved during the loop.
	if len(on) > 1 && c.serves(on[0], "Raid1") {
		c.Fatalf(twoOwners+"storage on %v", on)
	}
	if len(on) != 1 || on[0] != owner {
		return fmt.Errorf("storage on %v, wanted on %s", on, owner)
	}
	for _, n := range asked {
		if err := c.Runs(n, "disk", owner); err != nil {
			return err
		}
	}
	return nil
}

// takesOverAfter waits until n2 has the storage, and fails if it started it before n1's reset. It
// compares recorded times: the test itself may learn of the reset only after a correct takeover.
func (c *cluster) takesOverAfter(reset time.Time) {
	c.Helper()
	c.soon("n2 takes over", func() error { return c.diskIsOn("n2", c.others("n1")...) })
	if early := reset.Sub(c.times("n2", "Raid1", "started")[0]); early > 0 {
		c.Errorf(twoOwners+"n2 had the storage %v before n1 was reset", early)
	}
}

// noResets fails if a watchdog has reset any node so far.
func (c *cluster) noResets() {
	c.Helper()
	for _, n := range c.Lab.Nodes() {
		select {
		case <-n.Resets():
			c.Errorf("the watchdog of %s has reset it", n.Name())
		default:
		}
	}
}

var withMajority = []topology{andWitness, threeNodes}

// The owner's daemon is killed and does not come back: the watchdog resets the
// node, and only then the storage starts elsewhere.
func TestWatchdogResetsANodeWithoutDaemon(t *testing.T) {
	inShapes(t, withMajority, func(t *testing.T, shape topology) {
		c := guarded(t, shape)
		c.Daemon("n1").Kill()
		killed := time.Now()
		var reset time.Time
		select {
		case reset = <-c.Lab.Node("n1").Resets():
		case <-time.After(soon):
			t.Fatal("the node was not reset")
		}
		if took := reset.Sub(killed); took > 6*time.Second {
			t.Errorf("reset %v after the daemon's death; its watchdog has 2 s", took)
		}
		c.takesOverAfter(reset)
		c.reboot("n1")
		c.formed()
		c.stays("the owner does not change", func() error { return c.diskIsOn("n2") })
		c.noResets()
	})
}

// The owner's daemon is killed and restarted: the new daemon takes over the watchdog, and
// the node is not reset.
func TestWatchdogIsTakenOver(t *testing.T) {
	inShapes(t, withMajority, func(t *testing.T, shape topology) {
		c := guarded(t, shape)
		pid := c.pid("n1", "Raid1")
		for range 2 {
			c.Daemon("n1").Kill()
			c.must(c.Start("n1"))
			c.stays("the storage stays", func() error { return c.diskIsOn("n1") })
		}
		c.formed()
		if c.pid("n1", "Raid1") != pid {
			t.Error("the storage was restarted")
		}
		c.noResets()
	})
}

// The owner is cut off: it stops its storage cleanly and is not reset.
func TestCutOffOwnerIsNotReset(t *testing.T) {
	inShapes(t, withMajority, func(t *testing.T, shape topology) {
		c := guarded(t, shape)
		c.must(c.Lab.Node("n1").Cut(0))
		c.soon("n2 takes over", func() error { return c.diskIsOn("n2", c.others("n1")...) })
		c.stays("the owner does not change", func() error { return c.diskIsOn("n2") })
		c.noResets()
		c.must(c.Lab.Node("n1").Join(0))
		c.formed()
		c.noResets()
	})
}

// The owner is cut off and its stop hangs: the watchdog resets the node.
func TestWatchdogEndsAStopThatHangs(t *testing.T) {
	inShapes(t, withMajority, func(t *testing.T, shape topology) {
		c := guarded(t, shape)
		c.fault("n1", "Raid1", "stop")
		c.must(c.Lab.Node("n1").Cut(0))
		var reset time.Time
		select {
		case reset = <-c.Lab.Node("n1").Resets():
		case <-time.After(soon):
			t.Fatal("the node was not reset")
		}
		c.takesOverAfter(reset)
	})
}

// A graceful stop of the daemon disarms the watchdog, so the node is not reset.
func TestGracefulStopDisarms(t *testing.T) {
	inShapes(t, withMajority, func(t *testing.T, shape topology) {
		c := guarded(t, shape)
		c.must(c.Stop("n1", soon))
		c.soon("n2 takes over", func() error { return c.diskIsOn("n2", c.others("n1")...) })
		c.must(c.Lab.Node("n1").AwaitDisarmed())
		c.stays("the owner does not change", func() error { return c.diskIsOn("n2") })
		c.noResets()
		c.must(c.Start("n1"))
		c.formed()
		c.soon("the watchdog is armed again", func() error {
			if counting, _ := c.Lab.Node("n1").WatchdogState(); !counting {
				return fmt.Errorf("not armed")
			}
			return nil
		})
	})
}
