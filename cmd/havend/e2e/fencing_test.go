package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/scripts/lab"
)

// fencedGroup is "web" with what it takes that it is never in two places.
var fencedGroup = map[string]string{"web": `{ line = "n1 10.77.1.100/24 site", requires = "fencing" }`}

// delay is the unit of the wait before one of two nodes shoots the other.
const delay = 2 * time.Second

// withFencing are the options of a cluster that fences.
func withFencing(shape topology) options {
	o := options{fencing: true, groups: fencedGroup}
	if shape.name == twoNodes.name {
		o.rest = fmt.Sprintf("\n[quorum]\ntwo_node = \"fence\"\nfence_delay = %q\n", delay)
	}
	return o
}

// shots are the times at which a node's power was cut by the fence device.
func (c *cluster) shots(target string) (times []time.Time) {
	for _, s := range c.Lab.Power().Requests() {
		if s.Target == target && s.Action == "off" && !s.Done.IsZero() {
			times = append(times, s.Done)
		}
	}
	return times
}

// shotOnce fails unless exactly one node was shot, once, and the service was
// started on another only after that; "" for one that ran it before.
func (c *cluster) shotOnce(target, starter string) {
	c.Helper()
	for _, n := range c.shape.nodes {
		if shots := c.shots(n); n == target && len(shots) != 1 || n != target && len(shots) > 0 {
			c.Errorf("%s was shot %d times", n, len(shots))
		}
	}
	if shots, starts := c.shots(target), c.times(starter, "web", "started"); starter != "" && len(shots) > 0 && len(starts) > 0 && starts[0].Before(shots[0]) {
		c.Errorf(twoOwners+"%s started the service %v before %s was off", starter, shots[0].Sub(starts[0]), target)
	}
}

// The owner of a group that requires fencing loses its power: it is shot before
// the group starts elsewhere, is turned on again, and comes back.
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
		c.formed() // the device has turned it on
		c.stays("the group stays", func() error { return c.webIsOn("n2", shape.all()...) })
		c.shotOnce("n1", "n2")
		c.atMostBoth(watch, 0)
	})
}

// The owner is cut off from the others: it is kept running until it is shot, and
// the group starts elsewhere after that.
func TestOwnerCutOffWithFencing(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := begin(t, shape, withFencing(shape))
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch := c.watch()
		c.holder(watch, "n1", time.Time{})
		mend := c.cutOff("n1")
		c.runsOn("n2", c.others("n1")...)
		c.shotOnce("n1", "n2")
		mend()
		c.formed()
		c.stays("the group stays", func() error { return c.webIsOn("n2", shape.all()...) })
		c.shotOnce("n1", "n2")
		c.atMostBoth(watch, 0)
	})
}

// cutOff cuts a node off from the other nodes, not from the client. A node
// that boots forgets its half of the cut.
func (c *cluster) cutOff(node string) (mend func()) {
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

// Two nodes lose sight of each other: one is shot, the one with the group
// survives, and nothing ever runs twice.
func TestTwoNodesFenceEachOther(t *testing.T) {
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
			mend := c.cutOff("n1")
			c.soon(other+" is shot", func() error {
				if len(c.shots(other)) == 0 {
					return fmt.Errorf("not yet")
				}
				return nil
			})
			c.stays("the owner goes on", func() error { return c.only(owner, vip, "web") })
			if o := probe.Outage(cut); o > blink {
				t.Errorf("the client waited %v", o)
			}
			mend()
			c.formed()
			c.runsOn(owner, "n1", "n2")
			c.shotOnce(other, "")
			if n := c.count("", "web", "started"); n != 1 {
				t.Errorf("the service was started %d times", n)
			}
			c.atMostBoth(watch, 0)
		})
	}
}

// Fencing never works: the cut-off owner goes on, nothing starts elsewhere, and
// the status says what to do. When the operator has turned the owner off and
// says so, the group starts.
func TestFencingNeverWorks(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, withFencing(shape))
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch := c.watch()
		c.holder(watch, "n1", time.Time{})
		c.Lab.Power().Behave("lab", lab.Behaviour{Fail: true})
		mend := c.cutOff("n1")
		c.soon("the status says what to do", func() error {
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
		c.stays("the owner goes on and nobody else starts", func() error { return c.only("n1", vip, "web") })
		c.Lab.Node("n1").PowerCut()
		c.stays("a dead node is not known to be dead", func() error {
			if c.serves("n2", "web") {
				return fmt.Errorf(twoOwners + "web runs on n2, and n1 may be alive for all that n2 knows")
			}
			return nil
		})
		if out, code, err := c.Haven("n2", "node", "confirm-fenced", "n1"); err != nil || code == 0 {
			t.Errorf("it was confirmed without a word: %v\n%s", err, out)
		}
		c.ok("n2", "node", "confirm-fenced", "n1", "--force")
		c.runsOn("n2", c.others("n1")...)
		for _, n := range shape.nodes {
			if len(c.shots(n)) > 0 {
				t.Errorf("%s was shot by a device that does not work", n)
			}
		}
		c.Lab.Power().Behave("lab", lab.Behaviour{})
		mend()
		c.boot("n1")
		c.formed()
		c.runsOn("n2", shape.all()...)
		c.atMostBoth(watch, 0)
	})
}

// A stop that fails of a group that requires fencing: its node is shot.
func TestFailedStopIsFenced(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := begin(t, shape, withFencing(shape))
		c.formed()
		c.runsOn("n1", shape.all()...)
		watch := c.watch()
		mend := c.fault("n1", "web", "stop")
		c.ok("n2", "resource", "move", "web", "n2")
		c.soon("n1 is shot", func() error {
			if len(c.shots("n1")) == 0 {
				return fmt.Errorf("not yet")
			}
			return nil
		})
		mend()
		c.runsOn("n2", c.others("n1")...)
		c.shotOnce("n1", "n2")
		c.formed()
		c.runsOn("n2", shape.all()...)
		c.atMostBoth(watch, 0)
	})
}

// An operator has a healthy node fenced.
func TestNodeFence(t *testing.T) {
	t.Parallel()
	o := withFencing(threeNodes)
	o.groups = map[string]string{"web": `{ line = "n3,n2 10.77.1.100/24 site", requires = "fencing" }`}
	c := begin(t, threeNodes, o)
	c.formed()
	c.runsOn("n3", "n1", "n2", "n3")
	watch := c.watch()
	c.ok("n1", "node", "fence", "n3", "--force", "--wait")
	c.runsOn("n2", "n1", "n2")
	c.formed()
	c.shotOnce("n3", "n2")
	c.atMostBoth(watch, 0)
}
