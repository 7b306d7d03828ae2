package coordinator

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// Presence is the coordinator's current view of a node.
type Presence int

// These are the values of Presence. Only Awaited and Present, the two lowest, describe a node that can still take a
// group.
const (
	Awaited Presence = iota // not yet heard or admitted in this term, but not silent either
	Present                 // in contact, probed and admitted
	Silent                  // unheard on every link, directly and through others, for deadtime
	Gone                    // leaving, shut down, fenced, or never joined
)

// presenceOf returns the presence of a node for placement.
func (c *Coordinator) presenceOf(node string) Presence {
	s := c.log.State
	ns := s.Nodes[node]
	if c.silences(node) {
		return Silent
	}
	if node == c.Self {
		switch {
		case c.Leaving, c.local.SurvivedFencing():
			return Gone
		case ns.HasJoined(c.Options.Boot, c.Options.RunID):
			return Present
		}
		return Awaited
	}
	p := c.peers[node]
	switch {
	case p != nil && p.Leaving:
		return Gone
	case c.isOut(node):
		return Gone
	case c.isSilent(node):
		return Silent
	case p != nil && ns != nil && ns.FencedBoot != "" && p.boot == ns.FencedBoot:
		return Gone // the node answers but is recorded as fenced, so no group waits for the node
	case p.hasAnswered() && ns.HasJoined(p.boot, p.runID):
		return Present
	}
	return Awaited
}

// silentSince returns the start of a node's silence: the send time of the newest heartbeat that the node has answered
// in this term. A node that can send but not receive counts as silent, because its lease cannot be renewed. Every node
// is given a full deadtime to answer a new coordinator.
//
// The exception is the previous leader, whose silence caused the election and counts from that leader's last message.
// An election begins before deadtime, so the previous leader may only have been paused. Any message from that node
// since the election ends the exception, because the node cannot answer before learning of the new term.
func (c *Coordinator) silentSince(node string) clock.Instant {
	if p := c.peers[node]; p != nil && p.silentSince.Boot > c.since.Boot {
		return p.silentSince
	}
	if node == c.previousLeader {
		if heard, ever := c.consensus.LastHeard(node); ever && heard.Boot < c.since.Boot {
			return heard
		}
	}
	return c.since
}

// isSilent reports whether a node has not answered for deadtime, on any link or relayed by another node.
func (c *Coordinator) isSilent(node string) bool {
	if c.actual != nil {
		return c.silences(node) || c.actual.isSilent(node)
	}
	if node == c.Self {
		return false
	}
	left := c.timeUntilSilent(node)
	if !c.consensus.HasNode(node) {
		return c.SurelyElapsed(c.Now, left) // UpdatePresence watches only the deadlines of members
	}
	return left <= 0
}

// timeUntilSilent returns the least time that must pass without an answer before another node counts as silent. The
// result is not positive for a silent node. For a node that this daemon has never heard, initdead applies.
func (c *Coordinator) timeUntilSilent(node string) time.Duration {
	deadtime := c.consensus.LongestDeadtime()
	if left := deadtime - c.Now.Shortest(c.silentSince(node)); left > 0 {
		return left
	}
	if _, ever := c.consensus.LastHeard(node); !ever {
		return c.consensus.Initdead() - c.Now.Shortest(c.Started)
	}

	hello, ok := c.consensus.RecentHello(node)
	if !ok {
		return 0
	}
	formerLeader := node == c.previousLeader && hello.Lineage == c.consensus.Lineage()
	if formerLeader && c.log.State.Nodes[node].HasJoined(hello.Boot, hello.RunID) {
		// The former leader is up, and gets the same time to answer as all other nodes.
		return deadtime - c.Now.Shortest(c.since)
	}
	// A node of another lineage, or of none, is about to join. The node is up, and may still hold a lease from the
	// other lineage.
	return c.consensus.LongestGrace() + deadtime - c.Now.Shortest(c.since)
}

// isOut reports whether a node is known to run nothing. A node is out after leaving or being fenced, until a later
// daemon on that node answers. A silent node that has no vote and has never joined is out too. A voter that has never
// joined is not out, because such a node may have continued without its peer and started every group.
func (c *Coordinator) isOut(node string) bool {
	ns := c.log.State.Nodes[node]
	p := c.peers[node]
	if ns == nil || ns.Joined {
		return c.lostOff && node == c.lost
	}
	if !ns.EverJoined {
		n, configured := c.consensus.Config().Node(node)
		return configured && n.Votes == 0 && ns.RaftID == 0 && c.isSilent(node)
	}
	if !p.hasAnswered() || p.out && !p.survivedFencing {
		return true
	}
	// A later daemon that fell silent before being admitted has started nothing. Only a node that survived fencing may
	// still run something.
	return p.boot != ns.FencedBoot && c.isSilent(node)
}

// A daemon is in a crash loop after crashLoopStarts restarts within a minute. The loop ends when the daemon has run for
// stableAfter.
const (
	crashLoopStarts = 5
	stableAfter     = 5 * time.Second
)

// UpdatePresence detects and logs nodes that become late, silent or crash-looping.
func (c *Coordinator) UpdatePresence() {
	if !c.lead.Active {
		return
	}
	c.updateStanding(c.Self)
	for _, node := range c.consensus.OtherNodes() {
		if left := c.timeUntilSilent(node); left > 0 {
			c.WakeSurelyAfter(left)
		}
		c.updateStanding(node)
		p := c.peers[node]
		if p == nil {
			p = &peer{report: map[string]protocol.GroupReport{}}
			c.peers[node] = p
		}
		c.noteCrashLoop(node, p)
		c.noteSilence(node, p)
	}
}

// standing holds the facts about a node that concern all groups, and that no single event changes: they follow from the
// time, the log and the reports together.
type standing struct {
	presence    Presence
	silent      bool // an absent node may fall silent too
	knowsConfig bool
	mayBeReset  string // the reason
}

// updateStanding invalidates all groups if the standing of a node has changed.
func (c *Coordinator) updateStanding(node string) {
	now := standing{presence: c.presenceOf(node), silent: c.isSilent(node), knowsConfig: c.knowsConfig(node)}
	if now.presence == Present {
		now.mayBeReset = c.placer.whyMayBeReset(node).Text
		c.returned.Start(node, c.Now)
	} else {
		delete(c.returned, node)
	}
	if now != c.seen[node] {
		c.seen[node] = now
		c.InvalidateLazily()
	}
}

// knowsConfig reports whether a node has applied the active configuration.
func (c *Coordinator) knowsConfig(node string) bool {
	if node == c.Self {
		return true
	}
	p := c.peers[node]
	return p.hasAnswered() && p.appliedInMemory >= c.log.State.ConfigIndex
}

// noteCrashLoop tracks whether a node's daemon keeps restarting, and logs the beginning of a crash loop.
func (c *Coordinator) noteCrashLoop(node string, p *peer) {
	crashLooping := len(p.starts) >= crashLoopStarts && !c.SurelyElapsed(p.starts[len(p.starts)-1], stableAfter)
	if crashLooping == p.crashLooping {
		return
	}
	p.crashLooping = crashLooping
	c.Invalidate()
	if crashLooping {
		c.NotePeer(api.LevelError, api.NoticeCrashLoop, node,
			"havend on %s keeps restarting: %d times within a minute", node, len(p.starts))
	}
}

// noteSilence logs once that a node has not answered for warntime, and once for deadtime.
func (c *Coordinator) noteSilence(node string, p *peer) {
	ns := c.log.State.Nodes[node]
	joined := ns != nil && ns.Joined
	wasOnTime := p.hasAnswered() && !p.isLate
	if joined && wasOnTime && c.MaybeElapsed(p.contact, c.consensus.Config().Warntime) {
		p.isLate = true
		p.lateCount++
		c.NotePeer(api.LevelWarn, api.NoticeLate, node,
			"no heartbeat from %s for %v (warntime)", node, c.consensus.Config().Warntime)
	}
	if c.isSilent(node) && !p.wasSilent {
		p.wasSilent = true
		c.Invalidate()
		c.placer.noteSilent(node)
		if joined {
			c.NotePeer(api.LevelError, api.NoticeSilent, node,
				"no heartbeat from %s for %v on any link (deadtime)", node, c.consensus.LongestDeadtime())
		}
	}
}

// markOut marks a peer as out after the log has recorded the node as powered off.
func (c *Coordinator) markOut(node string) {
	ns := c.log.State.Nodes[node]
	p := c.peers[node]
	if p == nil || ns == nil || ns.Joined {
		return
	}
	if p.boot == ns.Boot || p.contact.IsZero() {
		p.out = true
		p.survivedFencing = node == c.Self // a coordinator that applies the record of its own fencing is evidently still up
	}
}

// IsLeaving reports whether a node is shutting down cleanly, and still answers.
func (c *Coordinator) IsLeaving(node string) bool {
	if node == c.Self {
		return c.Leaving
	}
	p := c.peers[node]
	return p != nil && p.Leaving && !c.isSilent(node)
}

// isHealthyVoter reports whether a majority can count on a voter. The voter must be present, be able to write, keep up
// with the log, and not be about to restart, or to be fenced or reset.
func (c *Coordinator) isHealthyVoter(node string) bool {
	healthy := c.presenceOf(node) == Present && c.diskFault(node) == "" && !c.isBehind(node)
	ns := c.log.State.Node(node)
	return healthy && !ns.Waiver.Restarting && ns.Fencing == nil && !c.isResetting(node) && !c.isUnderTest(node)
}

// duplicateNodes returns the node names that two machines use, as far as any node in contact knows.
func (c *Coordinator) duplicateNodes() []string {
	all := slices.Clone(c.consensus.DuplicateNodes())
	for node, p := range c.peers {
		if node != c.Self && len(p.DuplicateNodes) > 0 && !c.isSilent(node) {
			all = append(all, p.DuplicateNodes...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// isReplaced reports whether a node's answers come from a different machine than the log has admitted. The new
// machine's reports about groups or a shutdown prove nothing about the old machine.
func (c *Coordinator) isReplaced(node string) bool {
	ns := c.log.State.Nodes[node]
	p := c.peers[node]
	if ns == nil || p == nil || !ns.Joined || ns.Boot == p.boot {
		return false
	}
	return ns.Hardware.Differs(p.Hardware) || slices.Contains(c.consensus.DuplicateNodes(), node)
}

// hasOwnerInSameBoot reports whether a group has an owner whose machine has not been off since it joined.
func (c *Coordinator) hasOwnerInSameBoot(g *state.Group) bool {
	return g.Owner != "" && c.log.State.Node(g.Owner).Boot == c.consensus.LastBootOf(g.Owner)
}

// replacedBlocks returns a block for each group that the previous boot of a node may still run, if the new boot is on
// another machine. These blocks cause no fencing, because a machine with the node's name is answering.
//
// In a pair, the previous boot may also have fenced its peer, and taken the peer's groups over without this log's knowledge.
func (c *Coordinator) replacedBlocks(node string, ns *state.Node) (blocks []state.GroupBlock) {
	if !c.isReplaced(node) {
		return nil
	}
	isOneOfTwo := len(c.log.State.Config.Voters()) == 2
	for _, g := range c.log.State.OrderedGroups() {
		mayHaveTaken := isOneOfTwo && slices.Contains(g.Spec.Nodes, node) && !c.hasOwnerInSameBoot(g)
		if (mayHold(g, node) || mayHaveTaken) && c.requiredProof(g) != config.RequiresNothing {
			block := api.BlockingFailure{Node: node, Boot: ns.Boot, Replaced: true}
			blocks = append(blocks, state.GroupBlock{Group: g.Spec.Name, Block: block})
		}
	}
	return blocks
}
