package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

// With replicated storage (DRBD), both copies are written until one node is lost. The lost node cannot know how old its
// copy is. If that node came back alone and started the group, all later writes would be silently lost. So the log
// records which node holds the newest data. No other node gets the group until the holder reports a second complete
// copy, or an operator forces a move.
//
// The log learns of the newest copy from the nodes' reports (CopyReport), and from DRBD's handler, which asks before
// allowing writes without the peer (RequestNewest).

// NewestCopy says which node alone has the newest data of replicated storage. The zero value means that several nodes
// are up to date.
type NewestCopy struct {
	Holder replication.Machine `json:"holder"`
	Index  uint64              `json:"index"` // the entry that has recorded the holder
	// Presumed means that the holder was assumed, and not reported; see PresumeNewest.
	Presumed bool `json:"presumed,omitempty"`
	// Disputed means that the assumption has replaced a record for another node. Either copy may be newer, so the group
	// starts on neither node before the storage has compared the copies.
	Disputed bool `json:"disputed,omitempty"`
	// Diverged is another copy that was also written during a partition.
	Diverged *api.DivergedCopy `json:"diverged,omitempty"`
}

// newestOn returns the record that only the given node has the newest data. An empty node means that several nodes are
// up to date.
func newestOn(index uint64, node string) NewestCopy {
	if node == "" {
		return NewestCopy{}
	}
	return NewestCopy{Holder: replication.On(node), Index: index}
}

// Exists reports whether one node alone has the newest data.
func (n NewestCopy) Exists() bool { return !n.Holder.IsZero() }

// isCertain reports whether a member has the newest data, and the other copy has nothing of its own.
func (n NewestCopy) isCertain() bool {
	return n.Holder.Member() != "" && !n.Presumed && n.Diverged == nil
}

// outdates reports whether a node's copy may lack writes.
func (n NewestCopy) outdates(node string) bool {
	return n.Exists() && (!n.Holder.Is(node) || n.Disputed)
}

// NewestCopyRecord says that only Node has the newest data of Storage. The record is a no-op if another entry has made
// the report obsolete.
type NewestCopyRecord struct {
	Storage  StorageID         `json:"s"`
	Node     string            `json:"n,omitempty"`  // empty if several nodes are up to date
	Prev     uint64            `json:"p,omitempty"`  // the entry that this one replaces, or 0
	Diverged *api.DivergedCopy `json:"pc,omitempty"` // another copy that was written during a partition
	Reason   string            `json:"y,omitempty"`
}

func (r *NewestCopyRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	st := FindStorage(s.Storage, r.Storage)
	if st == nil || st.Newest.Index != r.Prev {
		return api.Notice{}, false
	}
	st.Newest = newestOn(at.index, r.Node)
	st.Newest.Diverged = r.Diverged
	st.Mismatch.protectBoth() // the restored copy may have been written

	n := s.storageNotice(r.Storage, api.NoticeNewest, r.Node, r.Reason)
	if r.Diverged != nil {
		n.Level = api.LevelWarn
	}
	return n, true
}

// RejectNewest returns why the node of a RequestNewest may not write alone, or nil. The check is repeated when the
// request is applied, because a grant may have been committed in between.
func (s *State) RejectNewest(req *api.Request) *api.RequestResult {
	st, g, resource := s.storageOfRequest(req)
	switch {
	case st == nil:
		return Refuse(api.CodeNoSuch, "no group has the replicated storage %q on %s", req.Storage, req.Node)
	case st.IsDatabase():
		return Refuse(api.CodeUnsatisfied,
			"%s/%s is a database: only the coordinator decides which node has its newest data", g.Spec.Name, resource)
	case cmp.Or(g.Owner, g.Last) != req.Node: // the previous owner may still write while it stops
		return Refuse(api.CodeUnsatisfied, "%s does not own %s", req.Node, g.Spec.Name)
	case st.Newest.Exists() && !st.Newest.Holder.Is(req.Node):
		return Refuse(api.CodeUnsatisfied, "only %s has the newest data of %s/%s", st.Newest.Holder, g.Spec.Name, resource)
	}
	return nil
}

// storageOfRequest returns the record that a RequestNewest is about, with the result of UserOf. The record is nil if no
// group has that storage.
func (s *State) storageOfRequest(req *api.Request) (st *Storage, g *Group, resource string) {
	g, resource = s.UserOf(StorageID{Name: req.Storage, Nodes: []string{req.Node}})
	if g == nil {
		return nil, nil, ""
	}
	return FindStorage(s.Storage, StorageID{Name: req.Storage, Nodes: g.Spec.Nodes}), g, resource
}

// NewestOf returns which node alone has the newest data of a resource of the group, or a zero value.
func (s *State) NewestOf(g *Group, r config.Resource) NewestCopy {
	if st := s.storageRecord(g, r); st != nil {
		return st.Newest
	}
	return NewestCopy{}
}

// NewestCopies yields each resource of the group for which ReportsCopies is true, with the resource's record. Other
// packages must not modify the records.
func (s *State) NewestCopies(g *Group) iter.Seq2[*config.Resource, *NewestCopy] {
	return func(yield func(*config.Resource, *NewestCopy) bool) {
		for i := range g.Spec.Resources {
			r := &g.Spec.Resources[i]
			if !ReportsCopies(*r) {
				continue
			}
			if st := s.storageRecord(g, *r); st != nil && !yield(r, &st.Newest) {
				return
			}
		}
	}
}

// HasNewestCopy reports whether one node alone has the newest data of any of the group's resources.
func (s *State) HasNewestCopy(g *Group) bool {
	for _, n := range s.NewestCopies(g) {
		if n.Exists() {
			return true
		}
	}
	return false
}

// acceptCopy makes a node's copies of the group's storage authoritative, by forgetting which node has the newest data.
// With a Mismatch, the storage cannot tell that the other copy differs, so the log has to.
func (s *State) acceptCopy(index uint64, g *Group, node string) {
	for r := range s.NewestCopies(g) {
		st := s.storageRecord(g, *r)
		st.Newest = NewestCopy{}
		if st.Mismatch.Exists() {
			st.trustOnly(index, node)
		}
	}
}

// releaseOutdated releases the groups of a rebooted node whose newest data is on another node. An owner whose disk has
// failed writes only to the peer's disk. The outdated disk may work again after the reboot, and placement does not
// check an owner's data. Groups whose resource list has changed are released too, because the node would otherwise
// start the old list first.
func (s *State) releaseOutdated(index uint64, node string) {
	for _, g := range s.Groups {
		if g.Owner == node && (g.LineChanged() || s.NewerCopyThan(g, node) != nil) {
			g.release(index)
		}
	}
}

// GainsOutdatedCopy reports whether the group's new definition adds storage whose newest data is not on the owner. The
// group must then be placed again.
func (s *State) GainsOutdatedCopy(g *Group) bool {
	for r, n := range s.NewestCopies(g) {
		if n.outdates(g.Owner) && !containsEquivalent(*r, g.Granted) {
			return true
		}
	}
	return false
}

// NewerCopyThan returns the record that makes a node's copy outdated, or nil.
func (s *State) NewerCopyThan(g *Group, node string) *NewestCopy {
	for _, n := range s.NewestCopies(g) {
		if n.outdates(node) {
			return n
		}
	}
	return nil
}

// PeerHasNewestData reports whether another node of the group has all writes, as far as the log knows. Only then may the given
// node serve the group without a disk of its own.
func (s *State) PeerHasNewestData(g *Group, node string) bool {
	for _, n := range s.NewestCopies(g) {
		isOnPeer := !n.Disputed && !n.Holder.Is(node) && slices.Contains(g.Spec.Nodes, n.Holder.Member())
		if n.Exists() && !isOnPeer {
			return false
		}
	}
	return true
}

// ReportsCopies reports whether a resource is replicated storage that can tell which copy is newer.
// A database cannot; see Database.
func ReportsCopies(r config.Resource) bool { return r.Replicated && r.Replication == "" }

// PresumeNewest assumes that the peer has the newest data. A node makes this assumption when continuing alone after
// being off, paused, without a daemon or without a vote, and without hearing the peer. Even if this node had the newest
// copy, an operator may have forced the peer to take over meanwhile. Only the storage can tell which copy is newer, after
// reconnecting.
//
// The groups that the node still owns are left out, because they keep running and must be allowed to write.
func (s *State) PresumeNewest(index uint64, node, peer string) {
	for _, g := range s.Groups {
		if g.Owner != node {
			s.presumeWritten(index, g, peer)
		}
	}
}

// presumeWritten assumes that a node has written the data of a group without this log's knowledge.
func (s *State) presumeWritten(index uint64, g *Group, node string) {
	s.markMayHaveDiverged(g, node)
	for _, n := range s.NewestCopies(g) {
		if slices.Contains(g.Spec.Nodes, node) {
			n.presume(index, node)
		}
	}
}

// presumePeerContinued is called when the sole voter of a pair has booted alone. A peer that was only silent may have
// continued too, and has then written alone while this node was off. An existing record stays, so that a survivor
// that has written alone can reboot.
func (s *State) presumePeerContinued(index uint64, node string) {
	voters := s.Config.Voters()
	if len(voters) != 2 || !slices.Contains(voters, node) {
		return
	}
	peer := voters[1-slices.Index(voters, node)]
	if !s.Node(peer).Joined {
		return // a peer that has shut down or was fenced will presume its own copy to be outdated
	}
	for _, g := range s.Groups {
		for _, n := range s.NewestCopies(g) {
			if slices.Contains(g.Spec.Nodes, peer) && !n.Exists() {
				n.presume(index, peer)
			}
		}
	}
}

// mergeNewestCopies is called when a node joins, before the sole voter stops waiting for that node (AwaitedAfterBoot).
// While the sole voter was off, an operator may have forced a group onto that node. Only the node's abandoned log then
// says that the node has written alone. If each log names its own node, neither can tell which has written last.
func (s *State) mergeNewestCopies(index uint64, join *JoinRecord) {
	for _, g := range s.Groups {
		if g.Owner == join.Node || !slices.Contains(s.AwaitedAfterBoot(g), join.Node) {
			continue // the group may be running, and must be allowed to write
		}
		for r, n := range s.NewestCopies(g) {
			former := FindStorage(join.Former, StorageOf(&g.Spec, *r))
			if former == nil || !former.Newest.Holder.Is(join.Node) {
				continue
			}
			n.presume(index, join.Node)
			if g.Owner != "" {
				g.release(index)
			}
		}
	}
}

// presume records that a node may have written the storage without this log's knowledge.
func (n *NewestCopy) presume(index uint64, node string) {
	disputed := n.outdates(node)
	*n = newestOn(index, node)
	n.Presumed = true
	n.Disputed = disputed
}

// WhyOutdated returns why the given node may lack the newest data of the group, or "".
func (s *State) WhyOutdated(g *Group, node string) string {
	for r, n := range s.NewestCopies(g) {
		switch {
		case !n.outdates(node):
		case n.Holder.Is(node): // the record is disputed
			return fmt.Sprintf("another node had the newest data of %s, and the replicas have not been in sync since", r.Name)
		case n.Holder.Restored:
			return fmt.Sprintf("%s had the newest data of %s, but was restored from a backup", n.Holder.Node, r.Name)
		case n.Presumed:
			return fmt.Sprintf("%s may have written to %s while %s was offline", n.Holder, r.Name, node)
		default:
			return fmt.Sprintf("only %s has the newest data of %s", n.Holder, r.Name)
		}
	}
	return ""
}
