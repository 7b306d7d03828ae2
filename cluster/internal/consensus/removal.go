package consensus

import (
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config"
)

// removal tells removed nodes of their removal, and notes that of this node.
type removal struct {
	replica  *Member
	ToldBy   string             // the node from which this one knows that it was removed, or ""
	Replaced bool               // that was because another machine has its name
	heard    map[string]*series // by removed node: its packets
	TalksTo  []config.Node      // the removed nodes that have been heard lately
	returned string             // the boot of a replaced machine that was logged last
	Running  []string           // those whose daemons have not ended at once, and this node if it was removed
}

// Removed reports whether this node has learned that it was removed from the cluster.
func (r *Member) Removed() bool { return r.Removal.ToldBy != "" }

// Replaced reports whether this node was Removed because another machine has its name now.
func (r *Member) Replaced() bool { return r.Removal.Replaced }

// RemovedButRunning returns the removed nodes whose daemons have not ended, which may include this one.
func (r *Member) RemovedButRunning() []string { return r.Removal.Running }

// of returns the removal of a node that has not been added again.
func (rm *removal) of(node string) (state.RemovedNode, bool) {
	r := rm.replica
	old, ok := r.Known().LastRemoval(node)
	return old, ok && node != r.Self && !r.Roster.accepts(node)
}

// patience is how long a removed node is talked to after its last packet, and how long it may take to end.
func (rm *removal) patience() time.Duration { return 2 * rm.replica.Deadtime() }

// memory is how long a removed node counts as running after its last packet. One that does not know
// this node is noticed only after each patience, by its next probe.
func (rm *removal) memory() time.Duration { return rm.patience() + 2*time.Second }

// NoteStranger records a packet from a node that is no member. It matters only if that node was removed.
func (r *Member) NoteStranger(node string) {
	rm := &r.Removal
	if _, ok := rm.of(node); !ok {
		return
	}
	if rm.heard[node] == nil {
		rm.heard[node] = new(series)
		r.NotePeer(api.LevelInfo, api.NoticeConfiguration, node, "%s has been removed from the cluster: its daemon is told to end", node)
	}
	rm.heard[node].extend(r.Now, rm.memory())
}

// Answers answers a message from a removed node, and reports whether it is one. If two nodes have
// removed each other, neither believes the other.
func (rm *removal) Answers(m *protocol.Message) bool {
	r := rm.replica
	if rm.answersPredecessor(m) {
		return true
	}
	if m.Removal != nil && m.Removal.Below > 0 && m.ToBoot != r.Options.Boot {
		return true // it is for this node's predecessor, and no sign of a twin
	}
	old, ok := rm.of(m.From)
	if ok && m.Removal == nil {
		r.NoteStranger(m.From)
		r.Send(m.From, protocol.Message{Removal: &protocol.Removal{Origin: r.Known().Origin(), Index: old.Index, Recovered: r.Known().Recovered}})
	}
	return ok
}

// Update forgets the removed nodes that have fallen silent, or were added again.
func (rm *removal) Update() {
	r := rm.replica
	var running []string
	rm.TalksTo = nil
	maps.DeleteFunc(rm.heard, func(node string, s *series) bool {
		_, ok := rm.of(node)
		return !ok || r.Now.Longest(s.last) > rm.memory()
	})
	if len(rm.heard) > 0 { // rare; this runs in every Step
		for _, node := range step.SortedKeys(rm.heard) {
			s := rm.heard[node]
			if old, _ := rm.of(node); r.Now.Longest(s.last) <= rm.patience() {
				rm.TalksTo = append(rm.TalksTo, old.Node)
			}
			if s.last.Longest(s.first) > rm.patience() {
				running = append(running, node)
			}
		}
	}
	if rm.ToldBy != "" {
		running = append(running, r.Self)
	}
	if !slices.Equal(running, rm.Running) {
		rm.Running = running
		r.Invalidate()
	}
}

// Accept takes a Removal, and reports whether it holds. The sender's log may be out of date, and a
// doubt must not stop a healthy node.
func (rm *removal) Accept(m *protocol.Message) bool {
	r := rm.replica
	s := r.Known()
	own, before := s.LastRemoval(r.Self)
	switch {
	case s == nil: // it may be a new machine that is about to be added
		r.WaitReason.explain(r.Context, "%s says that %s has been removed from the cluster: apply a configuration with this node there", m.From, r.Self)
		return false
	case m.Removal.Origin != s.Origin():
		return false // another cluster with the same key
	case m.Removal.Recovered < s.Recovered:
		return false // the word of a majority that was given up for lost
	case m.Removal.Recovered > s.Recovered && (m.Removal.Below == 0 || r.ownID() != 0): // this node is part of that majority
	case m.Removal.Below > 0:
		if r.ownID() == 0 || r.ownID() >= m.Removal.Below {
			return false // this is the new machine
		}
	case before && own.Index >= m.Removal.Index && r.HasNode(r.Self):
		return false // it has been added again since
	case r.Lead == nil && r.InContact() && m.From != r.Follow.From:
		return false // its coordinator knows better
	}
	rm.ToldBy = m.From
	rm.Replaced = m.Removal.Below > 0
	r.Note(api.LevelWarn, api.NoticeLeaving, "", "", "%s says that this node has been removed from the cluster: it stops its groups and ends", m.From)
	if r.Lead != nil {
		r.SayBye()
		r.Deposed()
	}
	return true
}
