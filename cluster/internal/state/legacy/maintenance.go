package legacy

import (
	"haven/cluster/api"
)

// ThawedRecord says that Node has applied the log up to Prev, and so knows that its maintenance has ended.
type ThawedRecord struct {
	Node string `json:"n,omitempty"`
	Prev uint64 `json:"p,omitempty"`
}

func (r *ThawedRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil {
		return api.Notice{}, false
	}
	awaited := ns.confirmApplied(r.Prev)
	return api.Notice{}, awaited
}

// Frozen reports whether a group must not be touched: it, the node it runs on, or the whole
// cluster is in maintenance, or it is unmanaged. Such a group counts as stopped only by its
// node's own report or by fencing, never by silence or the expiry of a lease.
func (s *State) Frozen(g *Group) bool {
	if s.Maintenance || g.Maintenance || g.Unmanaged {
		return true
	}
	ns := s.Nodes[g.Owner]
	return ns != nil && ns.Maintenance
}

// thaw marks the nodes that may not know yet that a maintenance has ended. Their silence
// proves nothing until they have applied the entry.
func (s *State) thaw(index uint64, o *api.Request) {
	g := s.Groups[o.Group]
	for name, ns := range s.Nodes {
		affected := matches(o.Node, name) && (g == nil || g.MayRunOn(name))
		if ns.Joined && affected {
			ns.ThawIndex = index
		}
	}
}

// AwaitedIndex returns the newest entry that the node must confirm, or 0. Until it has, it may still act on
// older rules, and its silence proves less than the log says.
func (n *Node) AwaitedIndex() uint64 {
	return max(n.ThawIndex, n.SelfFenceIndex, n.OldStopTime.Index)
}

// confirmApplied ends the wait for the entries up to index, and reports whether there was one.
func (n *Node) confirmApplied(index uint64) bool {
	awaited := n.AwaitedIndex() > 0
	if n.ThawIndex <= index {
		n.ThawIndex = 0
	}
	if n.SelfFenceIndex <= index {
		n.SelfFenceIndex = 0
	}
	if n.OldStopTime.Index <= index {
		n.OldStopTime = OldStopTime{}
	}
	return awaited
}

// setMaintenance applies OrderMaintenance and OrderReady.
func (s *State) setMaintenance(o *appliedOrder) {
	on := o.Verb == api.RequestMaintenance
	if !on {
		s.thaw(o.index, o.Request)
	}
	switch {
	case o.Group != "":
		o.group.Maintenance = on
	case o.Node != "":
		s.ensureNode(o.Node).Maintenance = on
		o.notice.Text = o.Node + ": " + string(o.Verb)
	default:
		s.Maintenance = on
		o.notice.Text = "the whole cluster: " + string(o.Verb)
	}
}

func (s *State) unmanageGroup(o *appliedOrder) { o.group.Unmanaged = true }

func (s *State) manageGroup(o *appliedOrder) {
	s.thaw(o.index, o.Request)
	o.group.Unmanaged = false
}
