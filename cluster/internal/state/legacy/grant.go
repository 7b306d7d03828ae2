package legacy

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// GrantRecord makes Node the owner of Group.
type GrantRecord struct {
	Group       string          `json:"g,omitempty"`
	Node        string          `json:"n,omitempty"`
	Prev        uint64          `json:"p,omitempty"` // the Index of the group
	Requires    config.Requires `json:"q,omitempty"`
	Uncontested bool            `json:"u,omitempty"`  // all other nodes are known to have stopped the group
	HandedOver  bool            `json:"h,omitempty"`  // see Group.HandedOver
	Displaced   string          `json:"d,omitempty"`  // see Group.Displaced
	Adopted     bool            `json:"ad,omitempty"` // the group already runs on Node
	Promotion   *Promotion      `json:"db,omitempty"` // nil unless the group has a database
	Reason      string          `json:"y,omitempty"`
}

func (r *GrantRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev {
		return api.Notice{}, false
	}
	if len(g.Blocks) > 0 || s.ownsApart(r.Group, r.Node) || !g.mayPromote(r) {
		return api.Notice{}, false
	}
	if !r.Adopted && r.Node != g.Owner && g.NewerCopyThan(r.Node) != nil {
		return api.Notice{}, false // that was recorded after the grant had been proposed
	}

	moved := g.Moved
	if r.Adopted {
		g.Newest = nil // it was only presumed, and this copy is in use
	}
	if r.Adopted && g.Spec.Hooks.Any() {
		g.Inherited = slices.Clone(g.Spec.Nodes)
	}
	s.closeAdoption(at.index, g, "")
	g.promote(at, r)
	g.grant(at.index, r.Node, r.Requires, r.Uncontested)
	g.HandedOver = r.HandedOver
	g.Displaced = r.Displaced
	g.AddressesHeld = r.Displaced != ""
	if !r.Adopted {
		g.Started = at.index
	}
	if def, there := s.Configured(r.Group); there && r.Uncontested {
		g.Spec = def // undo deferWithAddress: no other node runs any of it
	}
	if r.Uncontested {
		s.endFormerHolders(g)
	}

	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeGrant, Group: r.Group, Node: r.Node, Text: r.Reason}
	if moved != "" && g.Moved == "" {
		n.Text += fmt.Sprintf("; the move to %s is cleared", moved)
	}
	return n, true
}

// endFormerHolders records that the group's resources no longer run in the groups that had them before.
func (s *State) endFormerHolders(g *Group) {
	for _, o := range s.FormerHolders() {
		if o != g {
			o.Old = slices.DeleteFunc(o.Old, func(x config.Resource) bool { return containsResource(x, g.Spec.Resources) })
		}
	}
}

// ReleaseRecord takes Group from its owner, which then stops it.
type ReleaseRecord struct {
	Group  string `json:"g,omitempty"`
	Prev   uint64 `json:"p,omitempty"` // the Index of the group
	Reason string `json:"y,omitempty"`
}

func (r *ReleaseRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev || g.Owner == "" {
		return api.Notice{}, false
	}
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeRelease, Group: r.Group, Text: r.Reason}
	n.Node = g.Owner
	g.release(at.index)
	return n, true
}

// StoppedRecord says that Group has stopped on Node, and gets no new owner.
type StoppedRecord struct {
	Group string `json:"g,omitempty"`
	Node  string `json:"n,omitempty"`
	Prev  uint64 `json:"p,omitempty"` // the Index of the group
}

func (r *StoppedRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev || g.Owner != "" {
		return api.Notice{}, false
	}
	g.markStoppedOn(r.Node)
	return api.Notice{}, true
}

// DeleteGroupRecord deletes a group that is no longer configured, and has stopped everywhere.
type DeleteGroupRecord struct {
	Group  string `json:"g,omitempty"`
	Prev   uint64 `json:"p,omitempty"` // the Index of the group
	Reason string `json:"y,omitempty"`
}

func (r *DeleteGroupRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev {
		return api.Notice{}, false
	}
	if !g.Removed || g.Owner != "" {
		return api.Notice{}, false
	}
	copies := s.newestCopies()
	delete(s.Groups, r.Group)
	s.indexCache = nil
	s.shelveCopies(copies)
	return api.Notice{Level: api.LevelInfo, Kind: api.NoticeForget, Group: r.Group, Text: r.Reason}, true
}

// RegainedRecord says that Group has stopped on the other side of a healed partition. Its owner Node runs
// the start hook again.
type RegainedRecord struct {
	Group  string `json:"g,omitempty"`
	Node   string `json:"n,omitempty"`
	Reason string `json:"y,omitempty"`
}

func (r *RegainedRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || !g.Contested {
		return api.Notice{}, false
	}
	g.Contested = false
	g.Regained = at.index
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeRegained, Group: r.Group, Node: r.Node, Text: r.Reason}
	return n, true
}
