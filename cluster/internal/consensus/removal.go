package consensus

import (
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// removal tells removed nodes that they were removed, and records when this node is told so.
type removal struct {
	member     *Member
	reportedBy string             // the node from which this one knows that it was removed, or ""
	replaced   bool               // this node was removed because another machine has its name
	heard      map[string]*series // by removed node: its packets
	contacts   []config.Node      // the removed nodes that have been heard recently
	loggedBoot string             // the boot of a replaced machine that was logged last
	running    []string           // removed nodes whose daemons have not exited in time, and this node if it was removed
}

// Removed reports whether this node has learned that it was removed from the cluster.
func (m *Member) Removed() bool { return m.removal.reportedBy != "" }

// isRetired reports whether this node's own log says that an operator has taken the node out of the configuration.
func (m *Member) isRetired() bool {
	s := m.KnownState()
	if s == nil {
		return false
	}
	// The node gets no further entries once it has lost its raft id, so it may know only of the pending configuration.
	isLeaving := s.Pending != nil && containsNode(s.Config.Nodes, m.Self) && !containsNode(s.Pending.Config.Nodes, m.Self)
	_, wasRemoved := s.LastRemoval(m.Self)
	return isLeaving || s.Node(m.Self).Retired != nil || wasRemoved && !m.HasNode(m.Self)
}

// Replaced reports whether this node was Removed because another machine has its name now.
func (m *Member) Replaced() bool { return m.removal.replaced }

// RemovedButRunning returns the removed nodes whose daemons have not ended, which may include this one.
func (m *Member) RemovedButRunning() []string { return m.removal.running }

// lookup returns the removal of a node that has not been added again.
func (rm *removal) lookup(node string) (state.RemovedNode, bool) {
	m := rm.member
	old, ok := m.KnownState().LastRemoval(node)
	return old, ok && node != m.Self && !m.roster.accepts(node)
}

// exitTimeout returns how long a removed node is talked to after its last packet, and how long it may take to end.
func (rm *removal) exitTimeout() time.Duration { return 2 * rm.member.Deadtime() }

// retention returns how long a removed node counts as running after its last packet. A removed node that does not know
// this node is noticed only after each exitTimeout, by its next probe.
func (rm *removal) retention() time.Duration { return rm.exitTimeout() + 2*time.Second }

// NoteNonMember records a packet from a node that is no member. It matters only if that node was removed.
func (m *Member) NoteNonMember(node string) {
	rm := &m.removal
	if _, ok := rm.lookup(node); !ok {
		return
	}
	if rm.heard[node] == nil {
		rm.heard[node] = new(series)
		m.NotePeer(api.LevelInfo, api.NoticeConfiguration, node,
			"%s has been removed from the cluster: telling its daemon to exit", node)
	}
	rm.heard[node].extend(m.Now, rm.retention())
}

// rejectRemoved answers a message from a removed node, and reports whether the message must be dropped. If two nodes
// have removed each other, neither believes the other.
func (rm *removal) rejectRemoved(msg *protocol.Message) bool {
	m := rm.member
	if rm.rejectPredecessor(msg) {
		return true
	}
	if msg.Removal != nil && msg.Removal.Below > 0 && msg.ToBoot != m.Options.Boot {
		return true // the Removal is for this node's predecessor, and no sign of a duplicate
	}
	old, ok := rm.lookup(msg.From)
	if ok && msg.Removal == nil {
		m.NoteNonMember(msg.From)
		s := m.KnownState()
		reply := &protocol.Removal{Origin: s.Origin(), Index: old.Index, Recovered: s.Recovered}
		m.Send(msg.From, protocol.Message{Removal: reply})
	}
	return ok
}

// update forgets the removed nodes that have fallen silent, or were added again.
func (rm *removal) update() {
	m := rm.member
	var running []string
	rm.contacts = nil
	maps.DeleteFunc(rm.heard, func(node string, s *series) bool {
		_, ok := rm.lookup(node)
		return !ok || m.Now.Longest(s.last) > rm.retention()
	})
	if len(rm.heard) > 0 { // rare; this runs in every Step
		for _, node := range slices.Sorted(maps.Keys(rm.heard)) {
			s := rm.heard[node]
			if m.Now.Longest(s.last) <= rm.exitTimeout() {
				old, _ := rm.lookup(node)
				rm.contacts = append(rm.contacts, old.Node)
			}
			if s.last.Longest(s.first) > rm.exitTimeout() {
				running = append(running, node)
			}
		}
	}
	if rm.reportedBy != "" {
		running = append(running, m.Self)
	}
	if !slices.Equal(running, rm.running) {
		rm.running = running
		m.Invalidate()
	}
}

// handleRemoval makes this node leave the cluster, unless the Removal is in doubt. The sender's log may be out of
// date, and a doubt must not stop a healthy node.
func (rm *removal) handleRemoval(msg *protocol.Message) {
	m := rm.member
	s := m.KnownState()
	own, removedBefore := s.LastRemoval(m.Self)
	switch {
	case s == nil: // this node may be a new machine that is about to be added
		m.setWaitReason("%s reports that %s has been removed from the cluster: on that node, apply a configuration that includes this node",
			msg.From, m.Self)
		return
	case msg.Removal.Origin != s.Origin():
		return // another cluster with the same key
	case msg.Removal.Recovered < s.Recovered:
		return // the Removal comes from a majority that was confirmed to be lost
	case msg.Removal.Recovered > s.Recovered && (msg.Removal.Below == 0 || m.ownID() != 0):
		// This node is part of a majority that was confirmed to be lost.
	case msg.Removal.Below > 0:
		if m.ownID() == 0 || m.ownID() >= msg.Removal.Below {
			return // this is the new machine
		}
	case removedBefore && own.Index >= msg.Removal.Index && m.HasNode(m.Self):
		return // this node has been added again since
	case m.Lead == nil && m.InContact() && msg.From != m.Follow.From:
		return // this node's coordinator knows better than the sender
	}

	rm.reportedBy = msg.From
	rm.replaced = msg.Removal.Below > 0
	m.Note(api.LevelWarn, api.NoticeLeaving, "", "",
		"%s reports that this node has been removed from the cluster: stopping all groups and exiting", msg.From)
	if m.Lead != nil {
		m.SendLeave()
		m.StepDown()
	}
	m.observer.Removed()
}

// ownID is this node's raft id or, between two logs, the one that it had last. It is 0 on a new machine.
func (m *Member) ownID() uint64 {
	if m.identity.Lineage != "" {
		return m.identity.RaftID
	}
	return m.formerID
}

// isRelated reports whether a message comes from this cluster. Another cluster uses the same raft ids.
func isRelated(s *state.State, msg *protocol.Message) bool {
	known := func(lineage string) bool { return lineage == s.Lineage || slices.Contains(s.Ancestors, lineage) }
	if known(msg.Lineage) || known(msg.Parent) {
		return true
	}
	return msg.Hello != nil && msg.Hello.Origin == s.Origin()
}

// rejectPredecessor answers a message from a machine that has been replaced, and reports whether the message must be
// dropped.
func (rm *removal) rejectPredecessor(msg *protocol.Message) bool {
	m := rm.member
	s := m.KnownState()
	if s == nil || msg.ID == 0 || s.Nodes[msg.From] == nil {
		return false
	}
	below := s.Nodes[msg.From].Predecessor.Below
	if msg.ID >= below || !isRelated(s, msg) {
		return false
	}
	if rm.loggedBoot != msg.Boot {
		rm.loggedBoot = msg.Boot
		m.NotePeer(api.LevelWarn, api.NoticeConfiguration, msg.From,
			"the replaced host of node %s is back: ignoring it and telling its daemon to exit; power it off",
			msg.From)
	}
	if msg.Removal == nil {
		reply := &protocol.Removal{Origin: s.Origin(), Below: below, Recovered: s.Recovered}
		m.Send(msg.From, protocol.Message{ToBoot: msg.Boot, Removal: reply})
	}
	return true
}
