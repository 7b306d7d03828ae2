package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/test/lab"
)

// fencedGroup is "web" with fencing required, so that it never runs on two nodes.
var fencedGroup = map[string]string{"web": `{ line = "n1 10.77.1.100/24 site", requires = "fencing" }`}

// delay is the fence_delay, which decides a fence race between two nodes.
const delay = 2 * time.Second

// withFencing returns the options for a cluster with fencing.
func withFencing(shape topology) options {
	o := options{fencing: true, groups: fencedGroup}
	if shape.name == twoNodes.name {
		o.rest = fmt.Sprintf("\n[quorum]\ntwo_node = \"fence\"\nfence_delay = %q\n", delay)
	}
	return o
}

// fenceTimes returns the times at which the fence device powered a node off.
func (c *cluster) fenceTimes(target string) (times []time.Time) {
	for _, s := range c.Lab.Power().Requests() {
		if s.Target == target && s.Action == "off" && !s.Done.IsZero() {
			times = append(times, s.Done)
		}
	}
	return times
}

// fencedOnce checks that target was fenced once, that no other node was fenced, and that
// starter started the service only afterwards. An empty starter skips the last check.
func (c *cluster) fencedOnce(target, starter string) {
	c.Helper()
	for _, n := range c.shape.nodes {
		if fenced := c.fenceTimes(n); n == target && len(fenced) != 1 || n != target && len(fenced) > 0 {
			c.Errorf("%s was fenced %d times", n, len(fenced))
		}
	}
	if fenced, starts := c.fenceTimes(target), c.times(starter, "web", "started"); starter != "" &&
		len(fenced) > 0 && len(starts) > 0 && starts[0].Before(fenced[0]) {
		c.Errorf(twoOwners+"%s started the service %v before %s was off", starter, fenced[0].Sub(starts[0]), target)
	}
}

// The owner of a group that requires fencing loses power. It is fenced before the group
// starts elsewhere, then boots and rejoins.
func TestPowerCutWithFencing(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, withFencing(shape))
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch, probe := c.watch(), c.probe()
		c.answers(probe, "n1", time.Time{})
		off := c.Lab.Node("n1").PowerCut()
		c.runsOn("n2", c.others("n1")...)
		c.answers(probe, "n2", off)
		c.formed() // the fence device has powered n1 on
		c.stays("the group stays", func() error { return c.webIsOn("n2", shape.all()...) })
		c.fencedOnce("n1", "n2")
		c.atMostBoth(watch, 0)
	})
}

// The owner is cut off from the other nodes: the group starts elsewhere only after the
// owner is fenced.
func TestOwnerCutOffWithFencing(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := begin(t, shape, withFencing(shape))
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch := c.watch()
		c.holder(watch, "n1", time.Time{})
		fix := c.cutOff("n1")
		c.runsOn("n2", c.others("n1")...)
		c.fencedOnce("n1", "n2")
		fix()
		c.formed()
		c.stays("the group stays", func() error { return c.webIsOn("n2", shape.all()...) })
		c.fencedOnce("n1", "n2")
		c.atMostBoth(watch, 0)
	})
}

// cutOff cuts a node off from the other nodes, but not from the client. A reboot removes
// that node's side of the cut.
func (c *cluster) cutOff(node string) (fix func()) {
	c.Helper()
	n := c.Lab.Node(node)
	for _, name := range c.others(node) {
		c.must(n.CutPath(c.Lab.Node(name), 0))
		c.must(c.Lab.Node(name).CutPath(n, 0))
	}
	return func() {
		for _, name := range c.others(node) {
			_ = n.JoinPath(c.Lab.Node(name), 0)
			_ = c.Lab.Node(name).JoinPath(n, 0)
		}
	}
}

// A fence race between two nodes: the owner wins, and the group never runs on both.
func TestTwoNodesFenceEachOther(t *testing.T) {
	t.Parallel()
	for _, owner := range twoNodes.nodes {
		t.Run("owner "+owner, func(t *testing.T) {
			t.Parallel()
			o := withFencing(twoNodes)
			o.groups = map[string]string{"web": fmt.Sprintf(`{ line = "%s 10.77.1.100/24 site", requires = "fencing" }`, owner)}
			c := begin(t, twoNodes, o)
			c.formed()
			c.runsOn(owner, "n1", "n2")
			watch, probe := c.watch(), c.probe()
			c.answers(probe, owner, time.Time{})
			other := c.others(owner)[0]
			cut := time.Now()
			fix := c.cutOff("n1")
			c.soon(other+" is fenced", func() error {
				if len(c.fenceTimes(other)) == 0 {
					return fmt.Errorf("not yet")
				}
				return nil
			})
			c.stays("the owner keeps the group", func() error { return c.only(owner, vip, "web") })
			if o := probe.Outage(cut); o > blink {
				t.Errorf("the client waited %v", o)
			}
			fix()
			c.formed()
			c.runsOn(owner, "n1", "n2")
			c.fencedOnce(other, "")
			if n := c.count("", "web", "started"); n != 1 {
				t.Errorf("the service was started %d times", n)
			}
			c.atMostBoth(watch, 0)
		})
	}
}

// Fencing always fails. The cut-off owner keeps the group, and the status shows what to
// do. The group fails over once the operator has powered the owner off and confirmed it.
func TestFencingNeverWorks(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, withFencing(shape))
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch := c.watch()
		c.holder(watch, "n1", time.Time{})
		c.Lab.Power().SetFaults("lab", lab.Faults{Fail: true})
		fix := c.cutOff("n1")
		c.soon("the status shows what to do", func() error {
			out, code, err := c.Haven("n2", "status")
			if err != nil {
				return err
			}
			if code != 0 || !strings.Contains(out, "haven node confirm-fenced n1") {
				return fmt.Errorf("code %d: %s", code, out)
			}
			return nil
		})
		c.ends(2, "n2", "status", "-s")
		c.stays("web runs only on n1", func() error { return c.only("n1", vip, "web") })
		c.Lab.Node("n1").PowerCut()
		c.stays("no failover without confirmation", func() error {
			if c.serves("n2", "web") {
				return fmt.Errorf(twoOwners + "web runs on n2, but n1 is not confirmed as fenced")
			}
			return nil
		})
		if out, code, err := c.Haven("n2", "node", "confirm-fenced", "n1"); err != nil || code == 0 {
			t.Errorf("confirm-fenced without --force was not refused: %v\n%s", err, out)
		}
		c.ok("n2", "node", "confirm-fenced", "n1", "--force")
		c.runsOn("n2", c.others("n1")...)
		for _, n := range shape.nodes {
			if len(c.fenceTimes(n)) > 0 {
				t.Errorf("%s was fenced by a device that does not work", n)
			}
		}
		c.Lab.Power().SetFaults("lab", lab.Faults{})
		fix()
		c.boot("n1")
		c.formed()
		c.runsOn("n2", shape.all()...)
		c.atMostBoth(watch, 0)
	})
}

// A node is fenced if it fails to stop a group that requires fencing.
func TestFailedStopIsFenced(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := begin(t, shape, withFencing(shape))
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch := c.watch()
		fix := c.fault("n1", "web", "stop")
		c.ok("n2", "resource", "move", "web", "n2", "--no-wait")
		c.soon("n1 is fenced", func() error {
			if len(c.fenceTimes("n1")) == 0 {
				return fmt.Errorf("not yet")
			}
			return nil
		})
		fix()
		c.runsOn("n2", c.others("n1")...)
		c.fencedOnce("n1", "n2")
		c.formed()
		c.runsOn("n2", shape.all()...)
		c.atMostBoth(watch, 0)
	})
}

// An operator fences a healthy node.
func TestNodeFence(t *testing.T) {
	t.Parallel()
	o := withFencing(threeNodes)
	o.groups = map[string]string{"web": `{ line = "n3,n2 10.77.1.100/24 site", requires = "fencing" }`}
	c := begin(t, threeNodes, o)
	c.formed()
	c.runsOn("n3", "n1", "n2", "n3")
	watch := c.watch()
	c.ok("n1", "node", "fence", "n3", "--force")
	c.runsOn("n2", "n1", "n2")
	c.formed()
	c.fencedOnce("n3", "n2")
	c.atMostBoth(watch, 0)
}
