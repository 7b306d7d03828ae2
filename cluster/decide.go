package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// decide is the coordinator's work: it looks at what the log says and at what
// the nodes say, and puts the next decisions into the log. It is called after
// every event and decides nothing twice: what is on its way is in proposed.
func (c *coordinator) decide() {
	// Without a majority nothing can be decided, and what is put into the log all the
	// same may be committed when it is no longer true. After its Bye a coordinator
	// decides nothing: each new entry would be a sign of life.
	if !c.active || c.replica.disk.busy() || c.undecidable() != "" || c.isDeaf() || c.silenced {
		return
	}
	c.blamed = map[string]string{}
	for _, n := range c.replica.memberNodes() {
		c.decideNode(n)
	}
	for _, n := range c.replica.others() {
		c.takeIn(n)
	}
	groups := c.groups()
	for i := range groups {
		if m := &groups[i]; !m.settled() {
			c.decideAbout(m)
		}
	}
	for _, n := range c.replica.members() {
		c.decideFencing(n)
	}
	c.decideConfiguration()
	c.decideLosses()
}

// matter is what a coordinator has concluded about a group.
type matter struct {
	*groupState
	topic *topic
	rests uint64 // the change as of which nothing is to be decided about it, whatever time it is; 0: something may be
	shown *shown // to people, the newest
}

// settled reports whether nothing that may concern the group has changed since nothing was
// to be decided about it.
func (m *matter) settled() bool { return m.rests == m.topic.changed() }

// groups are in the order of the log's state.
func (c *coordinator) groups() []matter {
	if c.listed != c.changes.common { // which ends what was concluded about any of them
		c.listed = c.changes.common
		c.matters = c.matters[:0]
		for _, g := range c.log.state.groups() {
			c.matters = append(c.matters, matter{groupState: g, topic: c.changes.topic(g.Group.Name)})
		}
	}
	return c.matters
}

func (c *coordinator) decideAbout(m *matter) {
	name, g := m.Group.Name, m.groupState
	changed, open := m.topic.changed(), c.open
	c.decideAmnesty(name, g)
	c.decideFailures(name, g)
	c.decideNewest(name, g)
	c.decideReturn(name, g)
	c.decideGroup(name, g)
	m.rests = c.settledAt(g, changed, open)
}

// settledAt is the change as of which what was just concluded about a group holds whatever
// time it is; 0: it does not. Open are the questions that were open before.
func (c *coordinator) settledAt(g *groupState, changed uint64, open int) uint64 {
	if c.open > open || g.Removed || len(g.Blocks) > 0 || c.retries[g.Group.Name] != nil {
		return 0
	}
	return changed
}

// countedOff is told that the log takes a node for off: in the life this
// coordinator knows it in, it has no more say.
func (c *coordinator) countedOff(node string) {
	ns := c.log.state.Nodes[node]
	if p := c.peers[node]; p != nil && ns != nil && !ns.In && (p.boot == ns.Boot || p.contact.IsZero()) {
		p.out, p.lives = true, false
	}
}

func aboutFailure(r *record) string {
	if r.Kind == recordExpire {
		return "expire " + r.Group + " " + r.Failure.Resource + " " + r.Node
	}
	return fmt.Sprintf("failure %s %s %s %d", r.Group, r.Node, r.Start, r.Number)
}

// decideFailures puts reported failures into the log, and forgets old ones
// after failure_timeout.
func (c *coordinator) decideFailures(name string, g *groupState) {
	for _, n := range c.replica.memberNodes() {
		p := c.peers[n.Name]
		if p == nil {
			continue
		}
		for i := range p.report[name].Failures {
			f := &p.report[name].Failures[i]
			if g.Reported[n.Name+" "+p.start] >= f.Number {
				continue
			}
			r := record{Kind: recordFailure, Group: name, Node: n.Name, Start: p.start, Failure: f, Number: f.Number, Why: f.Reason}
			c.decided(aboutFailure(&r), r)
		}
	}
	for _, f := range g.Failures {
		res, ok := g.resource(f.Resource)
		since, known := c.log.failures[f.Index]
		if !known { // it came with a snapshot
			since = c.now
			c.log.failures[f.Index] = since
			c.touchGroup(name)
		}
		if !ok || res.FailureTimeout > 0 && c.due(since, res.FailureTimeout) {
			why := fmt.Sprintf("after %v", res.FailureTimeout)
			if !ok {
				why = "with it"
			}
			r := record{Kind: recordExpire, Group: name, Node: f.Node, Failure: &FailureReport{Resource: f.Resource},
				Why: fmt.Sprintf("%s/%s: failures on %s are forgotten %s", name, f.Resource, f.Node, why)}
			c.decided(aboutFailure(&r), r)
		}
	}
}

// failed notes when the newest entry, a failure, came. What has been forgotten of others goes.
func (h *raftLog) failed(now Instant) {
	known := map[uint64]Instant{h.applied: now}
	for _, g := range h.state.Groups {
		for _, f := range g.Failures {
			if since, ok := h.failures[f.Index]; ok {
				known[f.Index] = since
			}
		}
	}
	h.failures = known
}

// until is when a failure is forgotten by itself; 0: never, or not known yet.
func (c *coordinator) until(g *groupState, f Failure) int64 {
	res, _ := g.resource(f.Resource)
	if since, known := c.log.failures[f.Index]; known && res.FailureTimeout > 0 {
		return since.Add(res.FailureTimeout).Wall
	}
	return 0
}

// decideGroup moves one group one step: release it, or grant it.
func (c *coordinator) decideGroup(name string, g *groupState) {
	if c.pending(aboutGroup(name)) || c.log.state.frozen(g) {
		return
	}
	p := c.place(name)
	if p.Wait != "" && !c.replica.isMember(p.Wait) {
		c.open++ // it has been removed: nobody looks whether it falls silent (heedPeers)
	}
	c.greet(name, g)
	c.decideRetry(name, g, p)
	if g.Owner == "" {
		switch {
		case g.Removed && len(g.Blocks) == 0 && c.stoppedEverywhere(g):
			c.decided(aboutGroup(name), record{Kind: recordForget, Group: name, Prev: g.Index, Why: name + " is no longer configured and stopped everywhere"})
		case p.Node != "" && len(g.Blocks) == 0:
			c.tryGrant(name, g, p)
		}
		c.decideStopped(name, g)
		return
	}
	c.decideOwned(name, g, p)
}

// decideOwned takes a group from its owner if it should not stay there.
func (c *coordinator) decideOwned(name string, g *groupState, p placement) {
	release := func(why string) {
		delete(c.timers.released, name)
		if p := c.peers[g.Owner]; p != nil && p.report[name].State == GroupRunning {
			c.timers.released.set(name, c.now)
		}
		c.decided(aboutGroup(name), record{Kind: recordRelease, Group: name, Prev: g.Index, Why: why})
	}
	switch {
	case !g.Wanted || g.Halted != "":
		release(fmt.Sprintf("%s is to stop on %s", name, g.Owner))
	case c.leavingNode(g.Owner):
		release(fmt.Sprintf("%s leaves, and %s with it", g.Owner, name))
	case g.Restart && c.staysAsItWas(name, g) == "":
		release(fmt.Sprintf("%s is to be stopped and started again", name))
	case p.Node == g.Owner || p.Wait != "" || len(g.Blocks) > 0:
	case c.see(g.Owner) == silent || c.see(g.Owner) == absent && !c.leavingNode(g.Owner):
		// It cannot be asked: the group moves without it, as soon as that is safe.
		if p.Node != "" {
			c.tryGrant(name, g, p)
		}
	case p.Node == "":
		release(fmt.Sprintf("%s can run nowhere: %s", name, summary(p.Reasons)))
	default:
		release(fmt.Sprintf("%s goes from %s to %s: %s", name, g.Owner, p.Node, reasonFor(p, g.Owner)))
	}
}

// decideStopped notes who has stopped a group that nobody is given now. A later daemon there
// that cannot ask whether it runs would else take it for running, and fail to stop it.
func (c *coordinator) decideStopped(name string, g *groupState) {
	if c.pending(aboutGroup(name)) {
		return
	}
	for _, n := range g.Ran {
		if ok, sure := c.notElsewhere(name, g, n, config.RequiresFencing); ok && sure {
			c.decided(aboutStopped(name, n), record{Kind: recordStopped, Group: name, Node: n, Prev: g.Index})
		}
	}
}

func aboutStopped(group, node string) string { return "stopped " + group + " " + node }

func (c *coordinator) leavingNode(node string) bool {
	if node == c.node {
		return c.leaving
	}
	p := c.peers[node]
	return p != nil && p.Leaving && !c.isSilent(node)
}

// place is placement with this coordinator's eyes.
func (c *coordinator) place(name string) placement {
	return c.placeIn(c.log.state, c.log.state.Groups[name])
}

// placeIn is the same for a group of a state that may never be in force.
func (c *coordinator) placeIn(s *state, g *groupState) placement {
	return place(s, g, c.see, c.eyes(g))
}

func (c *coordinator) eyes(g *groupState) eyes {
	name := g.Group.Name
	return eyes{
		failbackReady: func(node string) bool { return c.failbackReady(g, node) },
		soft:          func(node string) bool { return c.complains(name, node) },
		worth:         func(node string) Standing { return c.worth(name, node) },
		unfit:         func(node string) (ReasonCode, string) { return c.unfit(g, node) },
		fitness:       func(node string) fitness { return c.fitness(g, node) },
		fault:         c.diskFault,
	}
}

// inspection is how long a new definition waits for the nodes to look whether they have
// what it needs.
const inspection = 5 * time.Second

// look is what a node found when it looked whether it has what a group needs as the
// configuration in force has it; empty: it has not looked yet.
func (c *coordinator) look(name, node string) string {
	p := c.peers[node]
	if p == nil || p.report[name].Looked != c.log.state.Digest {
		return "" // what it said of an earlier definition says nothing of this one
	}
	return p.report[name].Look
}

// greet notes when a group that has never run was seen first: until the nodes have looked
// at it, it is about to start, and nobody need be told that it does not run.
func (c *coordinator) greet(name string, g *groupState) {
	since, known := c.timers.greeted[name]
	switch {
	case g.Index > 0:
		delete(c.timers.greeted, name)
	case !known:
		c.timers.greeted.set(name, c.now)
	case !since.IsZero() && c.due(since, inspection):
		c.timers.greeted.set(name, Instant{})
		c.touchGroup(name)
	}
}

// begins reports whether a group has just been configured, and has a place or waits for one.
func (c *coordinator) begins(name string, g *groupState, p placement) bool {
	since, known := c.timers.greeted[name]
	return g.Index == 0 && (p.Node != "" || p.Wait != "") && (!known || !since.IsZero())
}

// staysAsItWas says why what runs of a group is not replaced by its new definition: that
// could run nowhere. A mistake in a file ends no service.
func (c *coordinator) staysAsItWas(name string, g *groupState) string {
	if !g.redefined() {
		return ""
	}
	var why []string
	for _, node := range g.Group.Nodes {
		if c.see(node) != present {
			continue
		}
		switch look := c.look(name, node); look {
		case fitting:
			return ""
		case "":
			// Each daemon has to look anew, and so has each for a further configuration.
			key := fmt.Sprintf("%s %d %s", name, c.log.state.ConfigIndex, c.peers[node].start)
			since := c.timers.redefined.start(key, c.now)
			if c.due(since, inspection) {
				return "" // it cannot say: an older version
			}
			why = append(why, node+" has not looked yet")
		default:
			why = append(why, node+": "+look)
		}
	}
	return strings.Join(why, "; ")
}

// unfit says why a node must not take a group though it is here: it reaches no
// ping host, or lacks the watchdog that the group's safety rests on. Where a
// majority of three or more votes decides and no node at all reaches a ping
// host, it is the host that is down. An owner keeps what runs; but without the
// watchdog that a new configuration requires it can start nothing of it again.
func (c *coordinator) unfit(g *groupState, node string) (code ReasonCode, text string) {
	p := c.peers[node]
	if p == nil {
		return "", ""
	}
	cfg := c.replica.conf()
	state := p.report[g.Group.Name].State // after a probe it is news only in the next step
	lacks := c.missingOn(g, node, p)
	if lacks != "" && (node != g.Owner || state != GroupRunning) {
		return ReasonLacks, fmt.Sprintf("it cannot run on %s: %s", node, lacks)
	}
	runs := node == g.Owner && (!p.Probed || state == GroupRunning || state == GroupUnknown || state == "")
	if needsWatchdog(&g.Group, node, cfg) && p.Watchdog == 0 && cfg.Watchdog.Mode == config.WatchdogRequired && !runs {
		return ReasonNoWatchdog, node + " has no armed watchdog (see its log)"
	}
	if node == g.Owner || g.Restart && node == g.Last {
		return "", "" // it has the group, or has stopped it only to start it again
	}
	if len(cfg.Ping) > 0 && p.NoPing && !c.pingHostsDown() {
		return ReasonNoPing, node + " reaches none of the ping hosts"
	}
	return "", ""
}

// missingOn returns what a node lacks to run a group, or "".
func (c *coordinator) missingOn(g *groupState, node string, p *peer) string {
	lacks := p.report[g.Group.Name].Lacks
	if look := c.look(g.Group.Name, node); look != "" && look != fitting && (node != g.Owner || !g.redefined()) {
		lacks = look
	}
	return lacks
}

// pingHostsDown reports whether the ping hosts themselves seem to be down: three or more
// nodes vote, and no node reaches one.
func (c *coordinator) pingHostsDown() bool {
	return len(c.log.state.Voters) >= 3 && !slices.ContainsFunc(c.replica.conf().Nodes, func(n config.Node) bool {
		p := c.peers[n.Name]
		return p != nil && !n.Witness && !p.NoPing && c.see(n.Name) == present
	})
}

// complains reports whether a node has something soft to say of a group. It
// counts only when it has lasted for two monitors: the other nodes may be
// about to say the same, and then nothing is won by moving.
func (c *coordinator) complains(name, node string) bool {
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
	return c.due(since, 2*interval)
}

// Without a failback_delay there is nothing to double: a group that was started more
// than often times within an hour has this one.
const (
	often    = 3 // at first, elsewhere, and back again
	restless = 5 * time.Second
)

// failbackReady reports whether a preferred node has been in, with all that the group
// needs, for failback_delay, which doubles with each failover of the group in the last
// hour: a flapping node must not interrupt twice a flap.
func (c *coordinator) failbackReady(g *groupState, node string) bool {
	since := c.timers.ready.start(node, c.now)
	if at := c.risen(g, node); at.Boot > since.Boot {
		since = at
	}
	group := g.Group.Name
	recent := c.failovers[group]
	for len(recent) > 0 && c.now.Shortest(recent[0]) > time.Hour {
		recent = recent[1:]
	}
	c.failovers[group] = recent
	delay := c.replica.conf().FailbackDelay
	if delay == 0 && len(recent) > often {
		delay = restless
	}
	return delay == 0 || c.due(since, delay<<min(max(len(recent)-1, 0), 6))
}

// reasonFor says why a group gets its place. Where it had another one and nothing but its
// order speaks for this one, that is why it cannot stay there.
func reasonFor(p placement, before string) string {
	var here, there Reason
	for _, r := range p.Reasons {
		switch r.Node {
		case p.Node:
			here = r
		case before:
			there = r
		}
	}
	if here.Code == ReasonFirst && there.Excludes() {
		return there.Text
	}
	return here.Text
}

func summary(reasons []Reason) string {
	var t []string
	for _, r := range reasons {
		t = append(t, r.Text)
	}
	return strings.Join(t, "; ")
}
