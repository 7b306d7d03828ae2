package legacy

import (
	"cmp"
	"slices"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

// NewestCopy says which node alone has the newest data of a resource.
type NewestCopy struct {
	Resource string              `json:"resource"`
	Holder   replication.Machine `json:"holder"`
	Index    uint64              `json:"index"` // the entry that says so
	// Presumed means that this is an assumption, not a report (PresumeNewest).
	Presumed bool `json:"presumed,omitempty"`
	// Disputed means that the assumption has replaced a record for another node. Either copy may be the newer
	// one, so none starts before the storage has compared them.
	Disputed bool `json:"disputed,omitempty"`
	// Diverged is another copy that was also written during a partition.
	Diverged *api.DivergedCopy `json:"diverged,omitempty"`
}

// outdates reports whether a node's copy may lack writes.
func (n NewestCopy) outdates(node string) bool { return !n.Holder.Is(node) || n.Disputed }

// NewestCopyRecord says that only Node has the newest data of Resource. It is a no-op if another entry has made
// the report obsolete.
type NewestCopyRecord struct {
	Group    string            `json:"g,omitempty"`
	Resource string            `json:"m,omitempty"`
	Node     string            `json:"n,omitempty"`  // empty if several nodes have it
	Prev     uint64            `json:"p,omitempty"`  // the entry that this one replaces, or 0
	Diverged *api.DivergedCopy `json:"pc,omitempty"` // another copy that was written during a partition
	Reason   string            `json:"y,omitempty"`
}

func (r *NewestCopyRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil {
		return api.Notice{}, false
	}
	if g.NewestIndex(r.Resource) != r.Prev {
		return api.Notice{}, false
	}
	g.setNewest(at.index, r.Resource, r.Node)
	if g.ForcedTo(g.Owner) {
		g.AcceptOldData = false // a move to the owner needs no grant, and has accepted no later loss
	}
	if n := g.NewestOf(r.Resource); n != nil {
		n.Diverged = r.Diverged
	}

	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeNewest, Group: r.Group, Node: r.Node, Text: r.Reason}
	n.Resource = r.Resource
	if r.Diverged != nil {
		n.Level = api.LevelWarn
	}
	return n, true
}

// RejectNewest returns why the node of an OrderNewest may not write alone, or nil. It is asked again when the order
// is applied, because a grant may come between.
func (g *Group) RejectNewest(o *api.Request) *api.RequestResult {
	if cmp.Or(g.Owner, g.Last) != o.Node { // the previous owner may still write while it stops
		return Refuse(api.CodeUnsatisfied, "%s does not own %s", o.Node, o.Group)
	}
	if n := g.NewestOf(o.Resource); n != nil && !n.Holder.Is(o.Node) {
		return Refuse(api.CodeUnsatisfied, "only %s has the newest data of %s/%s", n.Holder, o.Group, o.Resource)
	}
	return nil
}

// NewestOf returns the record of a resource, or nil if no node alone has its newest data.
func (g *Group) NewestOf(resource string) *NewestCopy {
	i := slices.IndexFunc(g.Newest, func(n NewestCopy) bool { return n.Resource == resource })
	if i < 0 {
		return nil
	}
	return &g.Newest[i]
}

// NewestIndex returns the index of a resource's record, or 0 if it has none.
func (g *Group) NewestIndex(resource string) uint64 {
	if n := g.NewestOf(resource); n != nil {
		return n.Index
	}
	return 0
}

// releaseOutdated takes from a node that has rebooted the groups whose newest data is elsewhere. An owner whose disk
// has failed writes to its peer's. The old disk may work again now, and placement does not check an owner's data.
// It also takes those whose resource list has changed: the node would otherwise start the old one first.
func (s *State) releaseOutdated(index uint64, node string) {
	for _, g := range s.Groups {
		changed := g.Changed && !s.Legacy
		if g.Owner == node && (changed || g.NewerCopyThan(node) != nil) {
			g.release(index)
		}
	}
}

// NewerCopyThan returns the record that makes a node's copy outdated, or nil.
func (g *Group) NewerCopyThan(node string) *NewestCopy {
	i := slices.IndexFunc(g.Newest, func(n NewestCopy) bool { return n.outdates(node) })
	if i < 0 || g.ForcedTo(node) {
		return nil
	}
	return &g.Newest[i]
}

// setNewest records the only node with the newest data; "" means that several have it.
func (g *Group) setNewest(index uint64, resource, node string) {
	g.Newest = slices.DeleteFunc(slices.Clone(g.Newest), func(n NewestCopy) bool { return n.Resource == resource })
	if node != "" {
		g.Newest = append(g.Newest, NewestCopy{Resource: resource, Holder: replication.On(node), Index: index})
	}
}

// keepNewest carries Newest over to a new definition: editing a resource does not bring an
// old copy up to date.
func (g *Group) keepNewest(next []config.Resource) {
	known := g.Newest
	g.Newest = nil
	for _, n := range known {
		old, _ := g.Resource(n.Resource)
		i := slices.IndexFunc(next, func(r config.Resource) bool { return r.Name == n.Resource && r.Agent == old.Agent })
		if i < 0 {
			i = slices.IndexFunc(next, func(r config.Resource) bool { return r.Agent == old.Agent })
		}
		if i >= 0 {
			n.Resource = next[i].Name
			g.Newest = append(g.Newest, n)
		}
	}
}

// ReportsCopies reports whether a resource is replicated storage that can tell which copy is newer.
// A database cannot; see Database.
func ReportsCopies(r config.Resource) bool { return r.Replicated && r.Replication == "" }

// StoredCopy is a NewestCopy with the definition of its resource.
type StoredCopy struct {
	Of config.Resource `json:"of"`
	NewestCopy
}

// newestCopies returns the records of all groups and the shelved ones, in the same order on every node.
func (s *State) newestCopies() []StoredCopy {
	var all []StoredCopy
	for _, g := range s.OrderedGroups() {
		for _, n := range g.Newest {
			if r, ok := g.Resource(n.Resource); ok {
				all = append(all, StoredCopy{r, n})
			}
		}
	}
	return append(all, s.ShelvedCopies...)
}

// shelveCopies keeps those of the known records whose storage is in no group any more: removing storage and adding it
// again does not bring an old copy up to date.
func (s *State) shelveCopies(known []StoredCopy) {
	s.ShelvedCopies = nil
	for _, k := range known {
		hasStorage := func(g *Group) bool { return containsResource(k.Of, g.Spec.Resources) }
		if !slices.ContainsFunc(s.OrderedGroups(), hasStorage) {
			s.ShelvedCopies = append(s.ShelvedCopies, k)
		}
	}
}

// inheritNewest takes over the records of storage that was renamed, was shelved, or came from another group.
func (g *Group) inheritNewest(known []StoredCopy) {
	for _, r := range g.Spec.Resources {
		for _, k := range known {
			if g.NewestOf(r.Name) == nil && containsResource(r, []config.Resource{k.Of}) {
				k.Resource = r.Name
				g.Newest = append(g.Newest, k.NewestCopy)
			}
		}
	}
}

// presumePeerContinued is called when the sole voter of a pair has booted alone. A peer that was only silent may have
// continued too, and has then written alone while this node was off. An existing record stays, so that a survivor
// that has written alone can reboot.
func presumePeerContinued(s *State, index uint64, node string) {
	voters := s.Config.Voters()
	if len(voters) != 2 || !slices.Contains(voters, node) {
		return
	}
	peer := voters[1-slices.Index(voters, node)]
	if !s.Node(peer).Joined {
		return // it has shut down or was fenced, so it knows that it was off
	}
	for _, g := range s.Groups {
		for _, r := range g.Spec.Resources {
			if ReportsCopies(r) && slices.Contains(g.Spec.Nodes, peer) && g.NewestOf(r.Name) == nil {
				g.presumeNewest(index, r.Name, peer)
			}
		}
	}
}

// presumeNewest records that a node may have written a resource without this log's knowledge.
func (g *Group) presumeNewest(index uint64, resource, node string) {
	known := g.NewestOf(resource)
	disputed := known != nil && (known.Disputed || !known.Holder.Is(node))
	g.setNewest(index, resource, node)
	n := g.NewestOf(resource)
	n.Presumed = true
	n.Disputed = disputed
	g.AcceptOldData = false // an earlier forced move has not accepted this loss
}
