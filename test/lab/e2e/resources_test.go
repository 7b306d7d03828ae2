package e2e

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// A killed service is restarted on the same node, and the group's address stays up.
func TestServiceKilled(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		probe := c.probe()
		c.answers(probe, "n1", time.Time{})
		killed := time.Now()
		old := c.pid("n1", "web")
		c.must(second(c.Lab.Node("n1").Run(5*time.Second, "/bin/sh", "-c", "kill -9 "+old)))
		c.soon("the service is restarted", func() error {
			if c.pid("n1", "web") == old {
				return fmt.Errorf("not yet")
			}
			return c.webIsOn("n1", shape.all()...)
		})
		if o := probe.Outage(killed); o > blink {
			t.Errorf("the address was down for %v", o)
		}
		c.soon("the failure is shown", func() error {
			for _, g := range c.report("n2").Groups {
				for _, f := range g.Failures {
					if f.Resource == "site" && f.Node == "n1" && f.Count == 1 {
						return nil
					}
				}
			}
			return fmt.Errorf("not in the status")
		})
		c.ok("n2", "resource", "cleanup", "web")
	})
}

// A service moves to another node when it reaches failure_limit.
func TestServiceKilledTooOften(t *testing.T) {
	t.Parallel()
	c := begin(t, andWitness, options{})
	c.formed()
	c.runsOn("n1")
	const limit = 3 // failure_limit's default
	for failures := range limit {
		pid := c.pid("n1", "web")
		c.must(second(c.Lab.Node("n1").Run(5*time.Second, "/bin/sh", "-c", "kill -9 "+pid)))
		if failures < limit-1 {
			c.soon("it is restarted", func() error {
				if c.pid("n1", "web") == pid {
					return fmt.Errorf("not yet")
				}
				return c.webIsOn("n1")
			})
		}
	}
	c.runsOn("n2", "n1", "n2", "w1")
	if n := c.count("n1", "web", "started"); n != limit {
		t.Errorf("it was started %d times on n1", n)
	}
}

// An address that another program removes is restored, without a restart of the service.
func TestAddressRemoved(t *testing.T) {
	t.Parallel()
	c := begin(t, andWitness, options{})
	c.formed()
	c.runsOn("n1")
	removed := time.Now()
	c.must(c.Lab.Node("n1").RemoveAddress(vip))
	c.soon("the address is restored", func() error {
		if !c.Lab.Node("n1").HasAddress(vip) {
			return fmt.Errorf("not yet")
		}
		return nil
	})
	if took := time.Since(removed); took > 5*time.Second { // tens of milliseconds on an idle machine
		t.Errorf("it took %v", took)
	}
	c.runsOn("n1", "n1", "n2", "w1")
	if n := c.count("", "web", "started"); n != 1 {
		t.Errorf("the service was started %d times", n)
	}
}

// A service that cannot start on its preferred node starts on another.
func TestStartsThereButNotHere(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{start: []string{}})
		fix := c.fault("n1", "web", "start")
		c.must(c.Start())
		c.formed()
		c.runsOn("n2", shape.all()...)
		refused := c.count("n1", "web", "refused")
		c.stays("the start is not retried on n1", func() error {
			if n := c.count("n1", "web", "refused"); n != refused {
				return fmt.Errorf("%d starts on n1 instead of %d", n, refused)
			}
			return c.only("n2", vip, "web")
		})
		fix()
		c.ok("n1", "resource", "cleanup", "web")
		c.ok("n1", "resource", "move", "web", "n1")
		c.runsOn("n1", shape.all()...)
	})
}

// A service fails to start on every node. The status reports it, the start is retried after
// pauses, and the service runs after the fix and a cleanup.
func TestFailsEverywhere(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{start: []string{}})
		var fixes []func()
		for _, n := range shape.nodes {
			fixes = append(fixes, c.fault(n, "web", "start"))
		}
		c.must(c.Start())
		c.formed()
		everywhere := len(shape.nodes)
		c.soon("one start on each node, then three retries", func() error {
			if n := c.count("", "web", "refused"); n < everywhere+3 {
				return fmt.Errorf("%d starts", n)
			}
			return nil
		})
		tries := c.times("", "web", "refused")[everywhere-1:]
		const pause = time.Second // the shortest one
		for i := 1; i < len(tries); i++ {
			if got := tries[i].Sub(tries[i-1]); got < pause-pause/10 {
				t.Errorf("try %d came after %s, not %s", i, got, pause)
			}
		}
		c.soon("web is stopped on all nodes", func() error { return c.only("", vip, "web") })
		c.ends(2, "n1", "status", "-s")
		for _, fix := range fixes {
			fix()
		}
		c.ok("n1", "resource", "cleanup", "web")
		c.soon("it runs", func() error {
			var failures []error
			for _, n := range shape.nodes {
				err := c.webIsOn(n, shape.all()...)
				if err == nil {
					return nil
				}
				failures = append(failures, err)
			}
			return errors.Join(failures...)
		})
	})
}

// A hanging stop never counts as successful: the group is blocked and starts nowhere else
// until a retry succeeds, or the operator runs cleanup.
func TestStopHangs(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{})
		c.formed()
		c.runsOn("n1", shape.all()...)
		fix := c.fault("n1", "web", "stop")
		if out, code, err := c.Haven("n1", "resource", "move", "web", "n2"); err != nil || code == 0 {
			t.Errorf("the move succeeded: %v\n%s", err, out)
		}
		c.soon("the group is blocked", func() error {
			for _, g := range c.report("n2").Groups {
				if g.Name == "web" && g.State == "blocked" {
					return nil
				}
			}
			return fmt.Errorf("not in the status")
		})
		c.stays("it does not start elsewhere", func() error {
			if c.count("n2", "web", "started") > 0 || c.Lab.Node("n2").HasAddress(vip) {
				return fmt.Errorf(twoOwners + "web started on n2")
			}
			return nil
		})
		fix()
		c.ok("n1", "resource", "cleanup", "web")
		c.runsOn("n2", shape.all()...)
	})
}
