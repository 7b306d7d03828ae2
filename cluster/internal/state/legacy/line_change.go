package legacy

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// TrimRecord makes Node stop the resources that the new line of Group does not keep. It is a no-op if the
// configuration is no longer the one that the nodes have inspected.
type TrimRecord struct {
	Group  string `json:"g,omitempty"`
	Node   string `json:"n,omitempty"`
	Prev   uint64 `json:"p,omitempty"`  // the Index of the group
	Config uint64 `json:"ci,omitempty"` // the entry of the configuration with that line
	Reason string `json:"y,omitempty"`
}

func (r *TrimRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev || s.ConfigIndex != r.Config || g.Restart {
		return api.Notice{}, false
	}
	g.Index = at.index
	g.Trimmed = api.NamesOf(g.Change().Stops)
	g.TrimmedForLine = true
	g.HandedOver = false
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeTrim, Group: r.Group, Node: r.Node, Text: r.Reason}
	return n, true
}

// AmendRecord grants Node the new line of Group after a TrimRecord. The group keeps running, and its owner
// may be partitioned before it learns of this entry. So the entry makes no takeover easier: requires is not
// lowered, and deferWithAddress stays in force.
type AmendRecord struct {
	Group       string `json:"g,omitempty"`
	Node        string `json:"n,omitempty"`
	Prev        uint64 `json:"p,omitempty"` // the Index of the group
	Uncontested bool   `json:"u,omitempty"` // as in GrantRecord
	Reason      string `json:"y,omitempty"`
}

func (r *AmendRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev {
		return api.Notice{}, false
	}
	if !g.TrimmedForLine || g.Restart || len(g.Blocks) > 0 {
		return api.Notice{}, false
	}

	ch := g.Change()
	added := slices.DeleteFunc(ch.Starts, func(r config.Resource) bool { return !r.Address })
	earlier := slices.DeleteFunc(ch.Keeps, func(r config.Resource) bool { return !slices.Contains(g.Added, r.Name) })
	g.grantLine(at.index, r.Node, Stricter(g.Requires, g.Spec.Requires), r.Uncontested)
	g.Added = api.NamesOf(append(earlier, added...))
	if r.Uncontested {
		s.endFormerHolders(g)
	}
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeAmend, Group: r.Group, Node: r.Node, Text: r.Reason}
	return n, true
}

// UnchangedResources returns the names of the resources that keep running when the line old becomes next:
// all that come before the first change. An address that is added is no change, nor is another order
// of neighbouring addresses. One that is removed is a change for the later resources, which may be
// bound to it, but not for its neighbours.
func UnchangedResources(old, next []config.Resource) map[string]bool {
	keep := map[string]bool{}
	for i, j := 0, 0; ; i, j = i+1, j+1 {
		addresses := map[string]config.Resource{}
		for ; j < len(next) && next[j].Address; j++ {
			addresses[next[j].Name] = next[j]
		}
		complete := true
		for ; i < len(old) && old[i].Address; i++ {
			if SameResource(old[i], addresses[old[i].Name]) {
				keep[old[i].Name] = true
			} else {
				complete = false
			}
		}

		if !complete || i == len(old) || j == len(next) {
			return keep
		}
		if !SameResource(old[i], next[j]) || old[i].Implied != next[j].Implied {
			return keep
		}
		keep[old[i].Name] = true
	}
}

// LineChange is what a new line does to the resources on the owner.
type LineChange struct {
	Stops  []config.Resource // in the order of the old line
	Starts []config.Resource
	Keeps  []config.Resource
}

// Change compares the granted line with the one in force. The log's entries and the dry run both come
// from it. What an earlier trim has taken is not kept, even if the line has it again.
func (g *Group) Change() (ch LineChange) {
	keep := UnchangedResources(g.Granted, g.Spec.Resources)
	for _, name := range g.Trimmed {
		delete(keep, name)
	}
	for _, r := range g.Granted {
		if !keep[r.Name] {
			ch.Stops = append(ch.Stops, r)
		}
	}
	for _, r := range g.Spec.Resources {
		if keep[r.Name] {
			ch.Keeps = append(ch.Keeps, r)
		} else {
			ch.Starts = append(ch.Starts, r)
		}
	}
	return ch
}
