package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/test/chaos/ledger"
	"haven/test/chaos/remedy"
)

// operator helps a cluster that does not converge by itself. The zero value does nothing.
type operator struct {
	patience time.Duration // how long the operator watches before each attempt
	help     func(c *cluster, v view, attempt int)
}

// attend returns the function to call with each view of a cluster that has not converged yet.
func (o operator) attend(c *cluster) func(view) {
	watched := c.observer.Stopwatch()
	attempts := 0
	return func(v view) {
		if o.help != nil && watched() > o.patience {
			attempts++
			o.help(c, v, attempts)
			watched = c.observer.Stopwatch()
		}
	}
}

// cleanUpOnce is an operator who does the least. A fenced node stays off if the fencing node could not power it on
// again.
func (c *cluster) cleanUpOnce(_ view, attempt int) {
	if attempt > 1 {
		return
	}
	if err := c.site.BootAll(c.newRandom(partBoot)); err != nil {
		c.Abort(err)
	}
	c.cleanUp()
}

// cleanUp requests a cleanup of every failed group.
func (c *cluster) cleanUp() {
	asked := c.coordinator()
	if asked == nil {
		return
	}
	status, _ := asked.Status(c.ctx) // without an answer there are no groups
	for _, g := range status.Groups {
		if len(g.Failures) == 0 && g.State != api.GroupBlocked && g.State != api.GroupFailed {
			continue
		}
		c.Stats.Count("cleanups of failed groups")
		for _, f := range g.Failures {
			c.logf("%s is %s: %s failed %d times on %s: %s", g.Name, g.State, f.Resource, f.Count, f.Node, f.Reason)
		}
		c.request(asked, api.Request{Verb: api.RequestCleanup, Group: g.Name})
		// The cleanup of hangStop may have come before the stop had timed out. The hang has then lasted until now.
		for i, h := range c.hangs {
			if g.State == api.GroupBlocked && h.group.Name() == g.Name && time.Since(h.To) < c.mix.timeout {
				c.hangs[i].To = time.Now()
			}
		}
	}
}

// followAdvice is an operator who repairs the damage, of which no command can know, and runs the commands after `fix:`.
// When all nodes say OK, this operator cancels the orders that an interrupted action has left behind.
func (c *cluster) followAdvice(v view, _ int) {
	if v.isOK() {
		for _, line := range c.undoCommands(&v.reports[0].Status) {
			c.runFix(remedy.Command{Node: c.commandNode(v.reports[0].machine).Name(), Line: line})
		}
		return
	}

	first, _, _ := strings.Cut(v.String(), "\n")
	c.logf("not OK: %s", first)
	c.repair()
	var done []remedy.Command
	for _, r := range v.reports {
		for _, p := range r.problems() {
			for _, fix := range remedy.Commands(c.commandNode(r.machine).Name(), p.OneLine(), p.Fix) {
				if !slices.Contains(done, fix) {
					done = append(done, fix)
					c.Stats.Count("fix: " + fix.Kind())
					c.runFix(fix)
				}
			}
		}
	}
}

// runFix runs a command. Whether it has helped shows in the status.
func (c *cluster) runFix(fix remedy.Command) {
	m := c.site.Machine(fix.Node)
	if m == nil {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.mix.timeout/3)
	defer cancel()
	c.logf("%s# %s", m, fix.Line)
	if err := m.Exec(ctx, fix.Line); err != nil {
		c.logf("%s", oneLine(err))
	}
}

// undoCommands returns the commands that cancel the orders which no action has meant to last. The status is OK with
// such an order if all groups can still fail over.
func (c *cluster) undoCommands(s *api.Status) (commands []string) {
	if s.Maintenance {
		commands = append(commands, "haven node ready --all --yes --no-wait")
	}
	for _, n := range s.Nodes {
		if n.Maintenance {
			commands = append(commands, "haven node ready --yes --no-wait "+n.Name)
		}
		if n.Standby && !c.orders.WasSent(ledger.Order{Verb: api.RequestStandby, Node: n.Name}) {
			commands = append(commands, "haven node online --no-wait "+n.Name)
		}
	}
	for _, g := range s.Groups {
		if g.Maintenance {
			commands = append(commands, "haven resource maintenance "+g.Name+" off --no-wait")
		}
		if g.Unmanaged {
			commands = append(commands, "haven resource manage --no-wait "+g.Name)
		}
	}
	return commands
}
