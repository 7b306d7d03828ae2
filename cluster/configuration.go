package cluster

import (
	"maps"
	"slices"

	"haven/config"
)

// pending is a configuration that a majority of the present voters has stored.
// It comes into force when a majority of its own voters has stored it too.
type pending struct {
	Index  uint64         `json:"index"`
	Config config.Cluster `json:"config"`
	Digest string         `json:"digest"`
	Source string         `json:"source,omitempty"`
}

// offer says over which configuration a reload has last offered this node's file.
type offer struct {
	lineage string
	index   uint64
}

// digestsKept is how many earlier configurations a node may have in its file
// and still get the new one written there.
const digestsKept = 20

// offer takes a new configuration. Where the voters stay the same, the entry
// that holds it is stored by a majority of them already.
func (s *state) offer(index uint64, o *Order) {
	s.Pending = &pending{Index: index, Config: *o.Config, Digest: o.Digest, Source: o.Source}
	if slices.Equal(s.Config.Voters(), o.Config.Voters()) {
		s.activate(index)
	}
}

// activate puts the pending configuration in force.
func (s *state) activate(index uint64) {
	p := s.Pending
	s.Pending = nil
	if s.Digest != p.Digest {
		s.Digests = slices.DeleteFunc(s.Digests, func(d string) bool { return d == p.Digest })
		s.supersede(s.Digest)
	}
	s.Source = p.Source
	for name, ns := range s.Nodes {
		ns.Budget = s.stopBudget(name)
		if ns.In && watchdogFenced(&p.Config, name) && !watchdogFenced(&s.Config, name) {
			ns.Unaware = index // until it knows, it may keep what it runs, and be fed for it
		}
	}
	for _, old := range s.Config.Nodes {
		if _, stays := p.Config.Node(old.Name); !stays {
			s.node(old.Name).Gone, s.node(old.Name).Devices = &old, s.Config.Devices(old.Name)
		}
	}
	for _, n := range p.Config.Nodes {
		s.node(n.Name).Gone, s.node(n.Name).Devices = nil, nil
	}
	s.configure(index, &p.Config, p.Digest)
}

// supersede notes that a node's file that holds this configuration is out of date.
func (s *state) supersede(digest string) {
	s.Digests = append(s.Digests, digest)
	s.Digests = s.Digests[max(0, len(s.Digests)-digestsKept):]
}

// configure puts a new configuration in force. A group whose resources changed
// is stopped everywhere under its old definition before it starts under the
// new one; a removed one is stopped and then forgotten. So are the orders about real
// servers that are no longer there, at once.
func (s *state) configure(index uint64, c *config.Cluster, digest string) {
	copies := s.copies()
	s.Config, s.ConfigIndex, s.Digest = *c, index, digest
	s.forgetServers()
	for _, g := range s.Groups {
		if _, ok := c.Group(g.Group.Name); !ok {
			g.Removed, g.Wanted = true, false
		}
	}
	for _, def := range c.Groups {
		g := s.Groups[def.Name]
		if g == nil {
			g = &groupState{Wanted: true, Requires: def.Requires, Group: def}
			g.inherit(copies)
			s.Groups[def.Name] = g
			continue
		}
		if g.Removed {
			g.Removed, g.Wanted = false, true
		}
		if !sameResources(g.Group.Resources, def.Resources) {
			g.outdate(def.Resources)
			g.keepNewest(def.Resources)
			g.FencedNode = ""
			if g.Owner != "" {
				// Who takes back what he has just changed interrupts nothing.
				g.Restart = !sameResources(g.Granted, def.Resources)
			} else {
				g.Index = index // what was said of the old resources says nothing of these
			}
		}
		before := g.Group.Resources
		g.Group = def
		g.inherit(copies)
		g.withhold(before)
	}
	s.order, s.ruled, s.pairs = nil, nil, nil
}

// withhold keeps a resource from counting as one that does nothing without the
// group's addresses until the group is granted anew while every other node says
// that it has nothing of it. A node that has not heard of the new configuration
// may still run it as it was: with a firewall mark, or for an address that stays.
func (g *groupState) withhold(before []config.Resource) {
	g.Group.Resources = slices.Clone(g.Group.Resources)
	for i := range g.Group.Resources {
		r := &g.Group.Resources[i]
		r.WithAddress = r.WithAddress && !slices.ContainsFunc(before, func(old config.Resource) bool {
			return !old.WithAddress && sameResources([]config.Resource{old}, []config.Resource{*r})
		})
	}
}

// outdate notes what is in the definition in force and will not be in the next.
func (g *groupState) outdate(next []config.Resource) {
	in := func(r config.Resource, list []config.Resource) bool {
		return slices.ContainsFunc(list, func(x config.Resource) bool {
			return sameResources([]config.Resource{x}, []config.Resource{r})
		})
	}
	for _, r := range g.Group.Resources {
		if !in(r, g.Old) {
			g.Old = append(g.Old, r)
		}
	}
	g.Old = slices.DeleteFunc(g.Old, func(r config.Resource) bool { return in(r, next) })
}

// followConfiguration tells the driver what a configuration changes outside the
// core: who the nodes are, and the file of a node that has had an earlier one.
// A file that somebody has changed by hand is never written over; nor is one
// with an earlier configuration that a reload has just offered to go back to.
func (c *Core) followConfiguration() {
	nodes := c.replica.memberNodes()
	if more := c.replica.introducedNodes(); len(more) > 0 { // rarely: this is looked at in every Step
		nodes = slices.Concat(nodes, more)
	}
	same := slices.EqualFunc(nodes, c.contacts, func(a, b config.Node) bool {
		return a.Name == b.Name && a.Witness == b.Witness && slices.Equal(a.Addresses, b.Addresses)
	})
	if !same {
		if c.contacts != nil || !slices.EqualFunc(nodes, c.replica.file.Nodes, func(a, b config.Node) bool { return a.Name == b.Name && slices.Equal(a.Addresses, b.Addresses) }) {
			c.emit(Members{Nodes: nodes})
		}
		c.contacts = nodes
	}
	if !c.replica.log.hasState() {
		return
	}
	s := c.replica.log.state
	goingBack := c.offered == offer{c.replica.id.Lineage, s.ConfigIndex}
	if s.Source != "" && c.replica.digest != s.Digest && slices.Contains(s.Digests, c.replica.digest) && !goingBack {
		c.replica.digest, c.replica.file = s.Digest, s.Config
		c.emit(WriteConfig{Text: s.Source, Digest: s.Digest})
		c.note("info", "configuration", "", "", "this node's file is to have configuration %s, which was applied to the cluster", s.Digest)
		c.touch()
	}
}

// decideConfiguration puts a pending configuration in force once a majority of
// its voters has stored it, and lets nodes go that it no longer names: one
// voter at a time, and only when they have stopped, are gone or fenced.
func (c *coordinator) decideConfiguration() {
	s := c.log.state
	if p := s.Pending; p != nil && !c.pending(aboutConfig) && c.log.mayBeAloneToo(c.node) == "" {
		c.decideActivation(p)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		c.decideRemoval(name)
	}
	// A coordinator that is no longer configured lets another one decide: that one
	// then moves its groups and removes it. What is still on its way would be a sign of
	// life after its last word.
	if ns := s.Nodes[c.node]; ns != nil && ns.Gone != nil && (len(s.Voters) > 1 || !s.isVoter(c.log.id)) && !c.saidBye && s.Pending == nil && len(c.proposed) == 0 && c.goodbyeKnown(s.ConfigIndex) {
		c.replica.sayBye()
	}
}

// decideActivation puts a pending configuration in force once all its new voters and a
// majority of all its voters have stored it.
func (c *coordinator) decideActivation(p *pending) {
	s := c.log.state
	stored, missing := 0, 0
	voters := p.Config.Voters()
	for _, v := range voters {
		if ns := s.Nodes[v]; v == c.node || ns != nil && ns.RaftID != 0 && c.log.match(ns.RaftID) >= p.Index {
			stored++
		} else if !slices.Contains(s.Config.Voters(), v) {
			// A new voter that is not there yet would be one more that can be lost.
			missing++
		}
	}
	if stored > len(voters)/2 && missing == 0 {
		c.proposeOnce(aboutConfig, record{Kind: recordActivate, Prev: p.Index, Why: "configuration " + p.Digest + " is in force"})
	}
}

// decideRemoval takes the raft id from a node that is no longer configured or was given up,
// and then removes an unconfigured node from the state.
func (c *coordinator) decideRemoval(name string) {
	s := c.log.state
	ns := s.Nodes[name]
	if (ns.Gone == nil && !ns.Forgotten) || c.changing() || c.pending(aboutNode(name)) || name == c.node {
		return
	}
	if ns.In && !c.runsNothing(name) {
		return
	}
	switch {
	case ns.RaftID != 0:
		if !s.isVoter(ns.RaftID) || len(s.Voters) > 1 && c.leavesTwoInContact(ns.RaftID) {
			why := "it is no longer configured"
			if ns.Forgotten {
				why = "it has been given up by order"
			}
			c.proposeVoters(toNobody, ns.RaftID, name, why)
		}
	case ns.Gone != nil:
		c.proposeOnce(aboutNode(name), record{Kind: recordRemove, Node: name, Why: name + " is no longer part of the cluster"})
	}
}

// leavesTwoInContact reports whether the voters that stay without one can do so.
// Of two voters one may go on alone when it loses the other (alone.go), and that
// one must then know that they are two: it has to be there when the third goes.
func (c *coordinator) leavesTwoInContact(leaver uint64) bool {
	s := c.log.state
	if len(s.Voters) != 3 {
		return true
	}
	for _, id := range s.Voters {
		if node := s.nodeByID(id); id != leaver && node != c.node && c.presenceOf(node) != present {
			return false
		}
	}
	return true
}

const aboutConfig = "configuration"

// runsNothing reports whether a node that is there has said that it runs
// nothing, knowing the newest entries.
func (c *coordinator) runsNothing(node string) bool {
	p := c.peers[node]
	if p == nil || p.contact.IsZero() || !p.Probed {
		return false
	}
	for name, g := range c.log.state.Groups {
		if r, ok := p.report[name]; ok && (r.State != GroupStopped || r.Index < g.Index) || g.Owner == node {
			return false
		}
	}
	return true
}
