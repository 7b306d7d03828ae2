package cluster

import (
	"maps"
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// followConfiguration emits the list of members when it has changed.
func (c *Core) followConfiguration() {
	nodes := c.consensus.Roster.Nodes()
	if more := c.consensus.Roster.IntroducedNodes(); len(more) > 0 { // rare; avoids a copy in every Step
		nodes = slices.Concat(nodes, more)
	}
	if more := c.consensus.Removal.TalksTo; len(more) > 0 {
		nodes = slices.Concat(nodes, more)
	}
	same := slices.EqualFunc(nodes, c.contacts, func(a, b config.Node) bool {
		return a.Name == b.Name && a.Witness == b.Witness && a.Port == b.Port && a.NAT == b.NAT && slices.Equal(a.Addresses, b.Addresses)
	})
	if former := c.consensus.Roster.FormerAddresses(); !same || !maps.EqualFunc(former, c.formerAddresses, slices.Equal) {
		c.Emit(protocol.Members{Nodes: nodes, Former: former})
		c.contacts, c.formerAddresses = nodes, former
	}
}

// tryAddressesOf helps a node whose addresses, or whose peers' addresses, have changed while it was
// off. Its store has the old ones, so it could never get the new configuration. It names the file's
// addresses once, and followConfiguration then names the stored ones again. The driver goes on using
// former addresses until the present ones work, so a wrong file does no harm.
func (c *Core) tryAddressesOf(file *config.Cluster) {
	nodes, differ := c.Members(), false
	for i, stored := range nodes {
		if n, ok := file.Node(stored.Name); ok && (n.Port != stored.Port || n.NAT != stored.NAT || !slices.Equal(n.Addresses, stored.Addresses)) {
			nodes[i].Addresses, nodes[i].Port, nodes[i].NAT, differ = n.Addresses, n.Port, n.NAT, true
		}
	}
	if differ && file.Name == c.consensus.Config().Name && !c.quorate() {
		c.Emit(protocol.Members{Nodes: nodes, Former: c.formerAddresses})
		c.contacts = nodes
	}
}

// announceConfiguration emits Configured when something in it has changed.
func (c *Core) announceConfiguration() {
	if !c.consensus.Log.HasState() {
		return
	}
	s, last := c.consensus.Log.State, &c.announced
	if s.Witness != nil {
		c.announcePublicPart(s)
		return
	}
	now := protocol.Configured{Digest: s.Digest, Text: s.Source, Earlier: s.Digests}
	if s.Pending != nil {
		now.Pending = s.Pending.Digest
	}
	newest := func(digests []string) []string { return digests[max(0, len(digests)-1):] }
	if now.Digest == last.Digest && now.Pending == last.Pending && slices.Equal(newest(now.Earlier), newest(last.Earlier)) {
		return
	}
	now.Earlier = slices.Clone(now.Earlier)
	c.announced = now
	c.Emit(now)
}

// announcePublicPart is announceConfiguration for a witness. Each brief makes a new state.
func (c *Core) announcePublicPart(s *state.State) {
	if s == c.announcedOf {
		return
	}
	c.announcedOf = s
	now := protocol.Configured{Digest: s.Config.Digest(), Public: true, PublicConfig: s.Config.Public()}
	if s.Pending != nil {
		now.Pending = s.Pending.Config.Digest()
	}
	if now.Digest != c.announced.Digest || now.Pending != c.announced.Pending {
		c.announced = now
		c.Emit(now)
	}
}
