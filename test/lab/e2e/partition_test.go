package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"haven/test/lab"
	"haven/test/support/machine"
)

// One of two links is cut: nothing moves, and the link shows down.
func TestOneOfTwoLinksCut(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{links: 2})
		c.formed()
		c.runsOn("n1", shape.all()...)
		probe := c.probe()
		c.answers(probe, "n1", time.Time{})
		cut := time.Now()
		c.must(c.Lab.Node("n1").Cut(1))
		c.soon("the link shows down", func() error { return c.link("n2", "n1", 1, false) })
		c.stays("nothing moves", func() error { return c.webIsOn("n1", shape.all()...) })
		if o := probe.Outage(cut); o > blink {
			t.Errorf("the client waited %v", o)
		}
		if n := c.count("", "web", "started"); n != 1 {
			t.Errorf("the service was started %d times", n)
		}
		c.must(c.Lab.Node("n1").Join(1))
		c.soon("the link shows up", func() error { return c.link("n2", "n1", 1, true) })
		c.runsOn("n1", shape.all()...)
	})
}

// link checks that the asked node reports one link to peer in the given state, and all
// other links as up.
func (c *cluster) link(asked, peer string, number int, up bool) error {
	r, err := c.Status(asked)
	if err != nil {
		return err
	}
	found := false
	for _, l := range r.Links {
		want := true
		if l.Peer == peer && l.Link == number {
			found, want = true, up
		}
		if l.Up != want {
			return fmt.Errorf("%s: link %d to %s: up is %v", asked, l.Link, l.Peer, l.Up)
		}
	}
	if !found {
		return fmt.Errorf("%s knows no link %d to %s", asked, number, peer)
	}
	return nil
}

// A link is restored, either the cable or the network behind the switch (no carrier
// change). The nodes regain contact at once, without waiting for the kernel's ARP retry.
func TestCableIsBack(t *testing.T) {
	machine.Need(t, "ip")
	t.Parallel()
	for _, what := range []struct {
		name     string
		cut, fix func(*lab.Node, int) error
	}{
		{"cable", (*lab.Node).Cut, (*lab.Node).Join},
		{"network behind the switch", (*lab.Node).CutUplink, (*lab.Node).JoinUplink},
	} {
		t.Run(what.name, func(t *testing.T) {
			t.Parallel()
			c := begin(t, twoNodes, options{links: 2})
			c.formed()
			var took []time.Duration
			for range 5 {
				c.must(what.cut(c.Lab.Node("n1"), 1))
				for _, n := range c.Lab.Nodes() { // as after a long outage
					// ip fails if the kernel or the daemon's next packet changes an entry under it.
					c.soon("the neighbours are forgotten", func() error { return second(n.Run(10*time.Second, "/bin/sh", "-c", "ip neigh flush dev eth1")) })
				}
				for _, n := range [][2]string{{"n1", "n2"}, {"n2", "n1"}} {
					c.soon("the link shows down", func() error { return c.link(n[0], n[1], 1, false) })
				}
				c.must(what.fix(c.Lab.Node("n1"), 1)) // may be slow, so it is not timed
				fixed := time.Now()
				for _, n := range [][2]string{{"n1", "n2"}, {"n2", "n1"}} {
					c.soon("the link shows up", func() error { return c.link(n[0], n[1], 1, true) })
				}
				took = append(took, time.Since(fixed))
			}
			slices.Sort(took)
			t.Log("heard after ", took)
			if took[1] > 400*time.Millisecond { // allows for a busy machine; without a new ARP request most take 0.8 s
				t.Errorf("it took %v", took)
			}
		})
	}
}

// All links of the owner are cut and restored. One owner remains. It announces the
// address, and does not restart the service.
func TestAllLinksCutAndHealed(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{links: 2})
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch := c.watch()
		n1 := c.Lab.Node("n1")
		for i := range 2 {
			c.must(n1.Cut(i))
		}
		c.soon("n2 takes over", func() error {
			if !c.Lab.Node("n2").HasAddress(vip) || !c.serves("n2", "web") {
				return fmt.Errorf("not yet")
			}
			return c.Runs("n2", "web", "n2")
		})
		if shape.name != twoNodes.name {
			// The node without quorum drops the address when its lease expires. Its service reaches nobody, and keeps
			// running until the node learns of the takeover.
			c.soon("n1 drops the address", func() error {
				if n1.HasAddress(vip) {
					return fmt.Errorf("n1 still has it")
				}
				return nil
			})
			if !c.serves("n1", "web") {
				t.Error("n1 has stopped its service, although it has no carrier")
			}
		}
		before := map[string]int{"n1": c.count("n1", "web", "started"), "n2": c.count("n2", "web", "started")}
		healed := time.Now()
		for i := range 2 {
			c.must(n1.Join(i))
		}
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
		if shape.name != twoNodes.name && owner != "n2" {
			t.Errorf("%s is the owner at the end", owner)
		}
		c.stays("the owner does not change", func() error { return c.only(owner, vip, "web") })
		if n := c.count(owner, "web", "started"); n != before[owner] {
			t.Errorf("%s was restarted", owner)
		}
		announced := watch.Announcements(healed)
		if len(announced) == 0 {
			t.Fatal("no node announced the address after the heal")
		}
		if last := c.Lab.NodeOf(announced[len(announced)-1].MAC); last != owner {
			t.Errorf("the last announcement is %s's, the owner is %s", last, owner)
		}
		c.holder(watch, owner, healed)
	})
}

// The owner is cut off from the other nodes, but not from its clients. The previous and
// the new owner both answer only for a limited time.
func TestOwnerCutOffFromItsPeersOnly(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch := c.watch()
		n1 := c.Lab.Node("n1")
		for _, name := range c.others("n1") {
			c.must(n1.CutPath(c.Lab.Node(name), 0))
			c.must(c.Lab.Node(name).CutPath(n1, 0))
		}
		c.runsOn("n2", c.others("n1")...) // and nowhere else
		c.holder(watch, "n2", time.Now())
		c.atMostBoth(watch, overlap)
		healed := time.Now()
		for _, name := range c.others("n1") {
			c.must(n1.JoinPath(c.Lab.Node(name), 0))
			c.must(c.Lab.Node(name).JoinPath(n1, 0))
		}
		c.formed()
		c.runsOn("n2", shape.all()...)
		for _, both := range watch.Overlaps(maxARPGap) {
			if both.To.After(healed) {
				t.Errorf(twoOwners+"both answered after the heal, for %v", both.Length())
			}
		}
	})
}

// The path between two of three nodes is cut, one way or both ways. Both still reach the
// third node, so nothing moves.
func TestPathBetweenTwoNodesCut(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		for _, ways := range []string{"one way", "both ways"} {
			t.Run(ways, func(t *testing.T) {
				t.Parallel()
				c := begin(t, shape, options{})
				c.formed()
				c.runsOn("n1", shape.all()...)
				probe := c.probe()
				c.answers(probe, "n1", time.Time{})
				cut := time.Now()
				c.must(c.Lab.Node("n1").CutPath(c.Lab.Node("n2"), 0))
				if ways == "both ways" {
					c.must(c.Lab.Node("n2").CutPath(c.Lab.Node("n1"), 0))
				}
				c.stays("nothing moves", func() error { return c.only("n1", vip, "web") })
				c.runsOn("n1", shape.all()...)
				if o := probe.Outage(cut); o > blink {
					t.Errorf("the client waited %v", o)
				}
			})
		}
	})
}
