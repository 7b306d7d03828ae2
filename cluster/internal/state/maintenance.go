package state

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// ThawedRecord says that Node has applied the log up to Prev, and so knows that its maintenance or the waiver of its
// lease has ended.
type ThawedRecord struct {
	Node string `json:"n,omitempty"`
	Prev uint64 `json:"p,omitempty"`
}

func (r *ThawedRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil || ns.AwaitedEntry() == 0 || ns.AwaitedEntry() > r.Prev {
		return api.Notice{}, false
	}
	ns.ThawIndex = 0
	ns.Waiver.Ended = 0
	return api.Notice{}, true
}

// AwaitedEntry returns the entry that the node has yet to confirm with a ThawedRecord, or 0.
func (n *Node) AwaitedEntry() uint64 { return max(n.ThawIndex, n.Waiver.Ended) }

// Frozen reports whether the coordinator must leave a group where it is: the group IsLeftToOperator, or its owner's daemon
// is restarting. A frozen group counts as stopped only by the node's own report or by fencing, never by silence or the
// expiry of a lease.
func (s *State) Frozen(g *Group) bool {
	ns := s.Nodes[g.Owner]
	return s.IsLeftToOperator(g) || ns != nil && ns.Waiver.Restarting
}

// IsLeftToOperator reports whether the group is unmanaged, or the group, the owner or the whole cluster is in maintenance.
func (s *State) IsLeftToOperator(g *Group) bool {
	if s.Maintenance || g.Maintenance || g.Unmanaged {
		return true
	}
	ns := s.Nodes[g.Owner]
	return ns != nil && ns.Maintenance
}

// MayRunFrozen reports whether a node may run a group that is in maintenance, unmanaged, or not adopted yet.
func (s *State) MayRunFrozen(node string) bool {
	for _, g := range s.Groups {
		frozen := g.Maintenance || g.Unmanaged
		if frozen && g.MayRunOn(node) || g.Adoption.FoundOn(node) {
			return true
		}
	}
	return false
}

// IsManagedOn reports whether a node starts and stops a group's resources, instead of leaving that to the administrator.
func (s *State) IsManagedOn(g *Group, node string) bool {
	return !s.Maintenance && !s.Node(node).Maintenance && !g.Maintenance && !g.Unmanaged
}

// recordLeaveInMaintenance adds a node that is leaving to LeftInMaintenance of each group that Haven does not manage there.
func (s *State) recordLeaveInMaintenance(node string) {
	for _, g := range s.Groups {
		if !s.IsManagedOn(g, node) && slices.Contains(g.Spec.Nodes, node) {
			g.LeftInMaintenance = append(g.LeftInMaintenance, node)
		}
	}
}

// HasLeftInMaintenance reports whether LeftInMaintenance of any group has the node.
func (s *State) HasLeftInMaintenance(node string) bool {
	for _, g := range s.Groups {
		if slices.Contains(g.LeftInMaintenance, node) {
			return true
		}
	}
	return false
}

// forgetLeaveInMaintenance removes a node from LeftInMaintenance of all groups.
func (s *State) forgetLeaveInMaintenance(node string) {
	for _, g := range s.Groups {
		g.LeftInMaintenance = slices.DeleteFunc(g.LeftInMaintenance, func(n string) bool { return n == node })
	}
}

// awaitThaw marks the nodes that may not know yet that a maintenance has ended. The silence of such a node proves
// nothing until the node has applied the entry.
func (s *State) awaitThaw(index uint64, req *api.Request) {
	g := s.Groups[req.Group]
	mayRunOn := func(node string) bool {
		return g.MayRunOn(node) || s.IsGated(g) && slices.Contains(g.Spec.Nodes, node) // started by hand
	}
	for name, ns := range s.Nodes {
		affected := matches(req.Node, name) && (g == nil || mayRunOn(name))
		if ns.Joined && affected {
			ns.ThawIndex = index
		}
	}
}

// AwaitsThaw reports whether some node has yet to confirm the end of a maintenance or an adoption.
func (s *State) AwaitsThaw() bool {
	for _, ns := range s.Nodes {
		if ns.ThawIndex > 0 {
			return true
		}
	}
	return false
}

// FrozenBy returns why a group is frozen, with the command that makes Haven manage the group again.
func (s *State) FrozenBy(g *Group) string {
	switch {
	case s.Maintenance:
		return "the whole cluster is in maintenance (`haven node ready --all`)"
	case g.Maintenance:
		return fmt.Sprintf("it is in maintenance (`haven resource maintenance %s off`)", phrase.Shell(g.Spec.Name))
	case g.Unmanaged:
		return fmt.Sprintf("it is unmanaged (`haven resource manage %s`)", phrase.Shell(g.Spec.Name))
	case !s.IsLeftToOperator(g):
		return "havend is restarting on " + g.Owner
	}
	return fmt.Sprintf("%s is in maintenance (`haven node ready %s`)", g.Owner, g.Owner)
}

// setMaintenance applies RequestMaintenance and RequestReady.
func (s *State) setMaintenance(req *appliedRequest) {
	on := req.Verb == api.RequestMaintenance
	var wasOn bool
	switch {
	case req.Group != "":
		wasOn = req.group.Maintenance
		req.group.Maintenance = on
	case req.Node != "":
		wasOn = s.Node(req.Node).Maintenance
		s.ensureNode(req.Node).Maintenance = on
		req.notice.Text = req.Node + ": " + string(req.Verb)
	default:
		wasOn = s.Maintenance
		s.Maintenance = on
		req.notice.Text = "the whole cluster: " + string(req.Verb)
	}
	if wasOn && !on {
		s.awaitThaw(req.index, req.Request)
	}
}

func (s *State) unmanageGroup(req *appliedRequest) { req.group.Unmanaged = true }

func (s *State) manageGroup(req *appliedRequest) {
	if req.group.Unmanaged {
		s.awaitThaw(req.index, req.Request)
	}
	req.group.Unmanaged = false
}
