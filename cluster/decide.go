package cluster

import (
	"fmt"

	"haven/config"
)

// decide is the coordinator's work: it looks at what the log says and at what
// the nodes say, and puts the next decisions into the log. It is called after
// every event and decides nothing twice: what is on its way is in proposed.
func (c *coordinator) decide() {
	// Without a majority nothing can be decided, and what is put into the log all the
	// same may be committed when it is no longer true. After its Bye a coordinator
	// decides nothing: each new entry would be a sign of life.
	if !c.active || c.replica.disk.busy() || c.undecidable() != "" || c.isDeaf() || c.saidBye {
		return
	}
	c.toFence = map[string]string{}
	for _, n := range c.replica.memberNodes() {
		c.decideNode(n)
	}
	for _, n := range c.replica.others() {
		c.assignRaftID(n)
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

// cachedGroup is what a coordinator has concluded about a group.
type cachedGroup struct {
	*groupState
	topic     *topic
	settledAt uint64 // the change as of which nothing is to be decided about it, whatever time it is; 0: something may be
	shown     *shown // to people, the newest
}

// settled reports whether nothing that may concern the group has changed since nothing was
// to be decided about it.
func (m *cachedGroup) settled() bool { return m.settledAt == m.topic.changed() }

// groups are in the order of the log's state.
func (c *coordinator) groups() []cachedGroup {
	if c.listed != c.changes.common { // which ends what was concluded about any of them
		c.listed = c.changes.common
		c.cache = c.cache[:0]
		for _, g := range c.log.state.groups() {
			c.cache = append(c.cache, cachedGroup{groupState: g, topic: c.changes.topic(g.Group.Name)})
		}
	}
	return c.cache
}

func (c *coordinator) decideAbout(m *cachedGroup) {
	name, g := m.Group.Name, m.groupState
	changed, open := m.topic.changed(), c.open
	c.expireFencedNode(name, g)
	c.decideFailures(name, g)
	c.decideNewest(name, g)
	c.decideReturn(name, g)
	c.decideGroup(name, g)
	m.settledAt = c.settledAt(g, changed, open)
}

// settledAt is the change as of which what was just concluded about a group holds whatever
// time it is; 0: it does not. Open are the questions that were open before.
func (c *coordinator) settledAt(g *groupState, changed uint64, open int) uint64 {
	if c.open > open || g.Removed || len(g.Blocks) > 0 || c.retries[g.Group.Name] != nil {
		return 0
	}
	return changed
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
	c.noteNewGroup(name, g)
	c.decideRetry(name, g, p)
	if g.Owner == "" {
		switch {
		case g.Removed && len(g.Blocks) == 0 && c.stoppedEverywhere(g):
			c.proposeOnce(aboutGroup(name), record{Kind: recordForget, Group: name, Prev: g.Index, Why: name + " is no longer configured and stopped everywhere"})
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
		c.proposeOnce(aboutGroup(name), record{Kind: recordRelease, Group: name, Prev: g.Index, Why: why})
	}
	switch {
	case !g.Wanted || g.Halted != "":
		release(fmt.Sprintf("%s is to stop on %s", name, g.Owner))
	case c.leavingNode(g.Owner):
		release(fmt.Sprintf("%s leaves, and %s with it", g.Owner, name))
	case g.Restart && c.staysAsItWas(name, g) == "":
		release(fmt.Sprintf("%s is to be stopped and started again", name))
	case p.Node == g.Owner || p.Wait != "" || len(g.Blocks) > 0:
	case c.presenceOf(g.Owner) == silent || c.presenceOf(g.Owner) == absent && !c.leavingNode(g.Owner):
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
			c.proposeOnce(aboutStopped(name, n), record{Kind: recordStopped, Group: name, Node: n, Prev: g.Index})
		}
	}
}

func aboutStopped(group, node string) string { return "stopped " + group + " " + node }
