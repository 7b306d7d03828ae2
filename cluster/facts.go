package cluster

import (
	"fmt"
	"slices"
	"time"

	"haven/config"
)

// place runs placement with this coordinator's knowledge of the nodes.
func (c *coordinator) place(name string) placement {
	return c.placeIn(c.log.state, c.log.state.Groups[name])
}

// placeIn is place for a state that may be hypothetical.
func (c *coordinator) placeIn(s *state, g *groupState) placement {
	return place(s, g, c.presenceOf, c.nodeFacts(g))
}

func (c *coordinator) nodeFacts(g *groupState) nodeFacts {
	name := g.Group.Name
	return nodeFacts{
		failbackReady: func(node string) bool { return c.failbackReady(g, node) },
		soft:          func(node string) bool { return c.softFails(name, node) },
		standing:      func(node string) Standing { return c.standing(name, node) },
		unfit:         func(node string) (ReasonCode, string) { return c.unfit(g, node) },
		fitness:       func(node string) fitness { return c.fitness(g, node) },
		fault:         c.diskFault,
	}
}

// unfit returns why a present node must not take a group: it lacks a program or device, has
// no watchdog although the group needs one, or reaches no ping host. An owner keeps a
// running group, but cannot restart it without a watchdog that a new configuration requires.
func (c *coordinator) unfit(g *groupState, node string) (code ReasonCode, text string) {
	p := c.peers[node]
	if p == nil {
		return "", ""
	}
	cfg := c.replica.conf()
	state := p.report[g.Group.Name].State // lags one step behind a probe
	lacks := c.missingOn(g, node, p)
	if lacks != "" && (node != g.Owner || state != GroupRunning) {
		return ReasonLacks, fmt.Sprintf("it cannot run on %s: %s", node, lacks)
	}
	runs := node == g.Owner && (!p.Probed || state == GroupRunning || state == GroupUnknown || state == "")
	if needsWatchdog(&g.Group, node, cfg) && p.Watchdog == 0 && cfg.Watchdog.Mode == config.WatchdogRequired && !runs {
		return ReasonNoWatchdog, node + " has no armed watchdog (see its log)"
	}
	if node == g.Owner || g.Restart && node == g.Last {
		return "", "" // it owns the group, or is restarting it
	}
	if len(cfg.Ping) > 0 && p.NoPing && !c.pingHostsDown() {
		return ReasonNoPing, node + " reaches none of the ping hosts"
	}
	return "", ""
}

// missingOn returns what a node lacks to run a group, or "".
func (c *coordinator) missingOn(g *groupState, node string, p *peer) string {
	lacks := p.report[g.Group.Name].Lacks
	if look := c.inspectionOf(g.Group.Name, node); look != "" && look != fitting && (node != g.Owner || !g.redefined()) {
		lacks = look
	}
	return lacks
}

// pingHostsDown reports whether the ping hosts themselves seem to be down: three or more
// nodes vote, and no node reaches one.
func (c *coordinator) pingHostsDown() bool {
	return len(c.log.state.Voters) >= 3 && !slices.ContainsFunc(c.replica.conf().Nodes, func(n config.Node) bool {
		p := c.peers[n.Name]
		return p != nil && !n.Witness && !p.NoPing && c.presenceOf(n.Name) == present
	})
}

// softFails reports whether a node has a soft failure of a group. On the owner it counts
// only after two monitor intervals: the other nodes may be about to report the same, and
// then a move gains nothing.
func (c *coordinator) softFails(name, node string) bool {
	key := name + " " + node
	p := c.peers[node]
	if p == nil || !p.report[name].Soft {
		delete(c.timers.soft, key)
		return false
	}
	since := c.timers.soft.start(key, c.now)
	g := c.log.state.Groups[name]
	if g == nil || g.Owner != node {
		return true
	}
	var interval time.Duration
	for _, r := range g.Group.Resources {
		if r.Address {
			interval = max(interval, r.MonitorInterval)
		}
	}
	return c.surelyElapsed(since, 2*interval)
}

// Without a failback_delay, a group that was started more than flappingStarts times in an
// hour uses flappingDelay.
const (
	flappingStarts = 3 // the first start, a failover and a failback
	flappingDelay  = 5 * time.Second
)

// failbackReady reports whether a preferred node has been in, and has passed the group's
// checks, for failback_delay. The delay doubles with each failover of the group in the last
// hour, so that a flapping node does not cause two outages per flap.
func (c *coordinator) failbackReady(g *groupState, node string) bool {
	since := c.timers.ready.start(node, c.now)
	if at := c.recoveredAt(g, node); at.Boot > since.Boot {
		since = at
	}
	group := g.Group.Name
	recent := c.failovers[group]
	for len(recent) > 0 && c.now.Shortest(recent[0]) > time.Hour {
		recent = recent[1:]
	}
	c.failovers[group] = recent
	delay := c.replica.conf().FailbackDelay
	if delay == 0 && len(recent) > flappingStarts {
		delay = flappingDelay
	}
	return delay == 0 || c.surelyElapsed(since, delay<<min(max(len(recent)-1, 0), 6))
}
