package state

import (
	"maps"
	"slices"
	"strings"

	"haven/cluster/api"
)

// renaming is a Rename of which some node may not know the outcome yet.
type renaming struct {
	api.Rename
	Index uint64 `json:"index"` // the newest entry about it
}

// Names returns the name that the node which is being renamed has in this state, and its other one.
// Both are empty if there is no such node. s may be nil.
func (s *State) Names() (name, alias string) {
	switch {
	case s == nil || s.Renaming == nil:
	case s.Nodes[s.Renaming.Old] != nil:
		return s.Renaming.Old, s.Renaming.New
	case s.Nodes[s.Renaming.New] != nil:
		return s.Renaming.New, s.Renaming.Old
	}
	return "", ""
}

// Renames reports whether the pending configuration is that of a rename.
func (s *State) Renames() bool {
	return s.Pending != nil && s.Renaming != nil && s.Renaming.Index == s.Pending.Index
}

// applyRenamed cancels a pending rename, or drops the other name.
func (s *State) applyRenamed(index uint64, r *Record) bool {
	switch {
	case s.Renaming == nil || s.Renaming.Index != r.Prev:
		return false
	case s.Renames():
		s.Pending, s.Renaming.Index = nil, index
	default:
		s.Renaming = nil
	}
	return true
}

// Rekey moves a node's element of a map.
func Rekey[V any](m map[string]V, rn api.Rename) {
	if v, ok := m[rn.Old]; ok {
		m[rn.New] = v
		delete(m, rn.Old)
	}
}

// rename gives all that the state says of a node to its new name. The history keeps the old one.
func (s *State) rename(index uint64) {
	rn := s.Renaming.Rename
	s.Renaming.Index, s.AbsentPeer = index, rn.Of(s.AbsentPeer)
	Rekey(s.Nodes, rn)
	ns := s.Node(rn.New)
	ns.FormerNames = append(slices.DeleteFunc(slices.Clone(ns.FormerNames), func(n string) bool { return n == rn.New }), rn.Old)
	for _, ns := range s.Nodes {
		if ns.Fencing != nil {
			ns.Fencing.Executor = rn.Of(ns.Fencing.Executor)
		}
	}
	for _, v := range []api.Verb{api.OrderStandby, api.OrderMaintenance} {
		Rekey(s.OrderedBy, api.Rename{api.OrderKey(v, "", rn.Old), api.OrderKey(v, "", rn.New)})
	}
	s.Config.Nodes = slices.Clone(s.Config.Nodes)
	for i := range s.Config.Nodes {
		s.Config.Nodes[i].Name = rn.Of(s.Config.Nodes[i].Name)
	}
	for _, g := range s.Groups {
		g.rename(rn)
	}
	for _, d := range s.Databases() {
		d.rename(rn)
	}
}

func (g *Group) rename(rn api.Rename) {
	g.Owner, g.Last, g.Moved, g.FencedNode = rn.Of(g.Owner), rn.Of(g.Last), rn.Of(g.Moved), rn.Of(g.FencedNode)
	g.Ran, g.Spec.Nodes = rn.OfAll(g.Ran), rn.OfAll(g.Spec.Nodes)
	g.Adoption.Found, g.Adoption.Only = rn.OfAll(g.Adoption.Found), rn.Of(g.Adoption.Only)
	if g.TimedMove != nil {
		g.TimedMove.Home = rn.Of(g.TimedMove.Home)
	}
	g.Bans, g.Failures, g.Blocks, g.Newest = slices.Clone(g.Bans), slices.Clone(g.Failures), slices.Clone(g.Blocks), slices.Clone(g.Newest)
	for i := range g.Bans {
		g.Bans[i].Node = rn.Of(g.Bans[i].Node)
	}
	for i := range g.Failures {
		g.Failures[i].Node = rn.Of(g.Failures[i].Node)
	}
	for i := range g.Blocks {
		g.Blocks[i].Node = rn.Of(g.Blocks[i].Node)
	}
	for i := range g.Newest {
		n := &g.Newest[i]
		if n.Node = rn.Of(n.Node); n.Diverged != nil {
			n.Diverged = &api.DivergedCopy{Node: rn.Of(n.Diverged.Node), Served: n.Diverged.Served, Kept: n.Diverged.Kept}
		}
	}
	for _, key := range slices.Collect(maps.Keys(g.Reported)) {
		if start, ok := strings.CutPrefix(key, rn.Old+" "); ok {
			Rekey(g.Reported, api.Rename{key, rn.New + " " + start})
		}
	}
}
