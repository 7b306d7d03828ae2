package state

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/lifecycle"
	"haven/config"
)

// A group's line is the group's list of resources in the configuration. A running group gets a changed line without
// leaving the owner. The change takes the three steps of a move, but only for the affected resources. First a
// TrimRecord releases the resources. Then the owner stops the resources under the old definition, and reports the
// stops. Finally an AmendRecord grants the new line. Until then, the owner may start no resource of the new line.

// LinePhase says how far the owner of a group has come with a change of the group's resource list.
type LinePhase string

const (
	// LineAsGranted means that no change of the resource list is due.
	LineAsGranted LinePhase = ""
	// LineOutdated means that the owner needs a grant for the configured resource list. Until then the owner acts on
	// the old list.
	LineOutdated LinePhase = "outdated"
	// LineTrimming means that the owner has been told to stop the resources that the new list does not keep. The other
	// resources keep running.
	LineTrimming LinePhase = "trimming"
)

type lineEvent int

const (
	// lineEdited means that a new configuration has changed the resource list of a group that has an owner.
	lineEdited lineEvent = iota
	// lineReverted means that a new configuration has restored the granted list before the owner had to stop a resource.
	lineReverted
	// trimDecided means that the coordinator has named the resources that the owner must stop, which may be none.
	trimDecided
	// trimOutdated means that the group was released, that a healed partition has given the group a new owner, or that
	// the pending configuration was canceled.
	trimOutdated
	// lineGranted means that the owner may start the configured list: the owner has reported the stops, or the whole
	// group has been granted anew.
	lineGranted
)

// lineTransitions says how a running group gets a new resource list. The owner first stops the affected resources under
// their old definition, and may start the new ones only after a further entry of the log. If no resource can keep
// running, the coordinator releases the group and grants it anew instead.
var lineTransitions = lifecycle.Table[LinePhase, lineEvent]{
	{From: []LinePhase{LineAsGranted, LineTrimming}, On: lineEdited, To: LineOutdated},
	{From: []LinePhase{LineOutdated, LineTrimming}, On: lineReverted, To: LineAsGranted},
	{From: []LinePhase{LineOutdated}, On: trimDecided, To: LineTrimming},
	// When groups are renamed, merged or split, the stops come before the new configuration is active.
	{From: []LinePhase{LineAsGranted}, On: trimDecided, To: LineTrimming},
	// The resources that were stopped need a new grant.
	{From: []LinePhase{LineTrimming}, On: trimOutdated, To: LineOutdated},
	{From: []LinePhase{LineOutdated, LineTrimming}, On: lineGranted, To: LineAsGranted},

	{From: []LinePhase{LineOutdated}, On: lineEdited, Ignore: true},
	// A pending configuration may stop other resources than the change that is in progress.
	{From: []LinePhase{LineTrimming}, On: trimDecided, Ignore: true},
	// Most releases and grants find no change of the resource list in progress.
	{From: []LinePhase{LineAsGranted, LineOutdated}, On: trimOutdated, Ignore: true},
	{From: []LinePhase{LineAsGranted}, On: lineGranted, Ignore: true},
}

// advanceLine is the only writer of Line.
func (g *Group) advanceLine(event lineEvent) {
	g.Line = lineTransitions.Next(g.Line, event, g.recordDefect)
	if g.Line == LineAsGranted {
		g.Trimmed = nil
	}
}

// LineChanged reports whether the group's resource list has been edited or trimmed since the grant.
func (g *Group) LineChanged() bool { return g.Line != LineAsGranted }

// TrimRecord makes Node stop the resources of Group that a new configuration does not keep. The record is a no-op if
// that configuration is no longer active or pending.
type TrimRecord struct {
	Group  string   `json:"g,omitempty"`
	Node   string   `json:"n,omitempty"`
	Prev   uint64   `json:"p,omitempty"`  // the Index of the group
	Config uint64   `json:"ci,omitempty"` // the entry of the new configuration
	Stops  []string `json:"s,omitempty"`
	Reason string   `json:"y,omitempty"`
}

func (r *TrimRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	isCurrent := r.Config == s.ConfigIndex || s.Pending != nil && r.Config == s.Pending.Index
	if g == nil || g.Index != r.Prev || !isCurrent || g.Restart {
		return api.Notice{}, false
	}
	g.Index = at.index
	g.advanceLine(trimDecided)
	g.Trimmed = r.Stops
	g.advanceOwnership(handoverOutdated)
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeTrim, Group: r.Group, Node: r.Node, Text: r.Reason}
	return n, true
}

// AmendRecord grants Node the new line of Group after a TrimRecord. The group keeps running, and the owner may be
// partitioned before learning of this entry. So the entry must not make a takeover easier, and does not undo
// deferWithAddress.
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
	if g.Line != LineTrimming || g.Restart || len(g.Blocks) > 0 {
		return api.Notice{}, false
	}

	ch := g.Change()
	added := slices.DeleteFunc(ch.Starts, func(r config.Resource) bool { return !r.Address })
	earlier := slices.DeleteFunc(ch.Keeps, func(r config.Resource) bool { return !slices.Contains(g.Added, r.Name) })
	g.grantLine(at.index, r.Uncontested)
	g.Added = api.NamesOf(append(earlier, added...))
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeAmend, Group: r.Group, Node: r.Node, Text: r.Reason}
	return n, true
}

// UnchangedResources returns the names of the resources that keep running when the line old becomes next: all resources
// before the first change. Adding an address or reordering adjacent addresses is no change. Removing an address is a
// change for the later resources, which may be bound to that address, but not for the adjacent addresses.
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

// Change compares the granted line with the configured line. The log's entries and the dry run both use the result. A
// resource that an earlier TrimRecord has stopped does not count as kept, even if the line has that resource again.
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

// Disturbs reports whether the change does more than add addresses, so that the group's dependents must restart.
func (ch LineChange) Disturbs() bool {
	return len(ch.Stops) > 0 || slices.ContainsFunc(ch.Starts, func(r config.Resource) bool { return !r.Address })
}
