package e2e

import (
	"fmt"
	"testing"
	"time"
)

func TestPowerCutOfTheOwner(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch, probe := c.watch(), c.probe()
		c.answers(probe, "n1", time.Time{})

		off := c.Lab.Node("n1").PowerCut()
		c.runsOn("n2", c.others("n1")...)
		c.answers(probe, "n2", off)
		c.announced(watch, "n2", off)

		c.reboot("n1")
		c.formed()
		c.stays("without failback the group stays", func() error { return c.webIsOn("n2", shape.all()...) })
		c.atMostBoth(watch, 0)
		if n := c.count("n2", "web", "started"); n != 1 {
			t.Errorf("the service was started %d times on n2", n)
		}
	})
}

func TestPowerCutOfTheCoordinator(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{groups: map[string]string{"web": `"n2 10.77.1.100/24 site"`}})
		c.formed()
		c.runsOn("n2", shape.all()...)
		owner := "n2"
		if c.coordinator(shape.all()...) == "n2" {
			owner = "n1"
			c.ok("n1", "resource", "move", "web", "n1")
			c.runsOn("n1", shape.all()...)
		}
		coordinator := c.coordinator(shape.all()...)
		if coordinator == owner {
			t.Fatalf("coordinator and owner are both %s", owner)
		}
		watch, probe := c.watch(), c.probe()
		c.answers(probe, owner, time.Time{})
		starts := c.count(owner, "web", "started")

		off := c.Lab.Node(coordinator).PowerCut()
		c.stays("the group stays where it runs", func() error { return c.only(owner, vip, "web") })
		if next := c.coordinator(c.others(coordinator)...); next == coordinator {
			t.Errorf("%s is still the coordinator", next)
		}
		c.runsOn(owner, c.others(coordinator)...)
		if o := probe.Outage(off); o > blink {
			t.Errorf("the client waited %v", o)
		}
		if n := c.count(owner, "web", "started"); n != starts {
			t.Error("the service was restarted")
		}

		c.reboot(coordinator)
		c.formed()
		c.runsOn(owner, shape.all()...)
		c.atMostBoth(watch, 0)
	})
}

func TestPowerCutOfTheStandby(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		probe := c.probe()
		c.answers(probe, "n1", time.Time{})
		off := c.Lab.Node("n2").PowerCut()
		c.stays("the group stays where it runs", func() error { return c.only("n1", vip, "web") })
		c.runsOn("n1", c.others("n2")...)
		if o := probe.Outage(off); o > blink {
			t.Errorf("the client waited %v", o)
		}
	})
}

func TestFailback(t *testing.T) {
	t.Parallel()
	for _, on := range []bool{true, false} {
		t.Run(fmt.Sprintf("auto_failback=%v", on), func(t *testing.T) {
			inEveryShape(t, func(t *testing.T, shape topology) {
				c := begin(t, shape, options{more: fmt.Sprintf("auto_failback = %v", on)})
				c.formed()
				c.runsOn("n1", shape.all()...)
				watch := c.watch()
				c.Lab.Node("n1").PowerCut()
				c.runsOn("n2", c.others("n1")...)
				c.reboot("n1")
				c.formed()
				if on {
					c.runsOn("n1", shape.all()...)
				} else {
					c.stays("the group stays", func() error { return c.webIsOn("n2", shape.all()...) })
				}
				c.atMostBoth(watch, 0)
			})
		})
	}
}

// All nodes lose power at once: earlier requests still apply after the reboot.
func TestAllNodesRebootedAtOnce(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{groups: map[string]string{
			"web": `"n1 10.77.1.100/24 site"`,
			"db":  `"n1 db"`,
		}})
		c.formed()
		c.runsOn("n1", shape.all()...)
		c.soon("db runs", func() error { return c.Runs("n1", "db", "n1") })
		c.ok("n1", "resource", "stop", "db")
		c.ok("n2", "resource", "ban", "web", "n1")
		c.runsOn("n2", shape.all()...)
		watch := c.watch()

		for _, n := range c.Lab.Nodes() {
			n.PowerCut()
		}
		for _, n := range c.Lab.Nodes() {
			c.must(n.PowerOn())
		}
		c.must(c.Start())
		c.formed()
		c.runsOn("n2", shape.all()...)
		c.stays("db stays stopped, web stays off n1", func() error {
			for _, n := range shape.nodes {
				if c.serves(n, "db") {
					return fmt.Errorf("db runs on %s", n)
				}
			}
			return c.only("n2", vip, "web")
		})
		c.atMostBoth(watch, 0)
	})
}

// An IPv6 address fails over and is announced.
func TestPowerCutIPv6(t *testing.T) {
	t.Parallel()
	c := begin(t, andWitness, options{groups: map[string]string{"six": `"n1 IPv6addr::fd77:1::100/64"`}})
	c.formed()
	address := c.Lab.Address6(0, 0x100)
	watch, err := c.Lab.Client().WatchAddress(address, 5*time.Millisecond)
	c.must(err)
	defer watch.Stop()
	probe, err := c.Lab.Client().Probe(address, 5*time.Millisecond)
	c.must(err)
	defer probe.Stop()
	c.answers(probe, "n1", time.Time{})
	off := c.Lab.Node("n1").PowerCut()
	c.answers(probe, "n2", off)
	c.announced(watch, "n2", off)
	c.atMostBoth(watch, 0)
	c.soon("six runs on n2", func() error { return c.Runs("n2", "six", "n2") })
}
