package state

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// PendingConfig is a configuration that a majority of the current voters has stored.
// It comes into force when a majority of its own voters has stored it too, and its Scope is prepared.
type PendingConfig struct {
	Index  uint64         `json:"index"`
	Config config.Cluster `json:"config"`
	Digest string         `json:"digest"`
	Source string         `json:"source,omitempty"`
	Scope  Scope          `json:"scope,omitzero"`
	// Stopped is as in api.Request.
	Stopped bool `json:"stopped,omitempty"`
	// Version gets its number when the configuration becomes active.
	Version api.ConfigVersion `json:"version,omitzero"`
}

// ActivateConfigRecord puts the pending configuration in force.
type ActivateConfigRecord struct {
	Prev uint64 `json:"p,omitempty"` // the entry of that configuration
}

func (r *ActivateConfigRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	if s.Pending == nil || s.Pending.Index != r.Prev {
		return api.Notice{}, false
	}
	s.activate(at.index)
	text := fmt.Sprintf("configuration version %d is active", s.ActiveVersion().Number)
	return api.Notice{Level: api.LevelInfo, Kind: api.NoticeActivate, Text: text}, true
}

// maxDigests is how many earlier configurations are recognised in a node's file.
const maxDigests = 256

// RejectConfig returns the result of a RequestConfig that is refused or changes nothing, or nil if it is accepted.
// The coordinator checks this when it gets the request. Every node checks again when it applies the entry,
// because another configuration may have been committed in between.
func (s *State) RejectConfig(req *api.Request) *api.RequestResult {
	const advice = "; haven configure diff shows what it would change. " +
		"To apply it anyway: haven configure apply --force; to discard it: haven configure rollback current"
	unchanged := req.Digest == s.Digest && (!req.Verbatim || req.Source == s.Source)
	switch {
	case req.BaseVersion != 0 && req.BaseVersion != s.ActiveVersion().Number:
		return Refuse(api.CodeAgain, "the configuration has changed in the meantime (version %d, expected %d): try again",
			s.ActiveVersion().Number, req.BaseVersion)
	case req.BaseVersion != 0 && s.Pending != nil && s.Pending.Digest != req.Digest:
		// An edit lacks what is pending, such as a node that has just begun to join.
		return Refuse(api.CodeAgain, "configuration %s is pending, and this would cancel it: try again", s.Pending.Digest)
	case unchanged && (s.Pending == nil || !req.Force):
		// Whatever its base: all nodes may be given the same file, and reloaded at once.
		return &api.RequestResult{
			Text:      "nothing has changed: configuration " + s.Digest + " is already active",
			Unchanged: true,
		}
	case req.Force && req.Base != s.Digest:
		return Refuse(api.CodeAgain,
			"the active configuration has changed in the meantime (%s, expected %s): review the changes again",
			s.Digest, req.Base)
	case req.Force, s.Pending != nil && s.Pending.Digest == req.Digest:
		return nil
	case slices.Contains(s.Digests, req.Digest) && !s.changedOnlyOn(req.Origin, req.Digest):
		// An operator may take back their own edit. Elsewhere, an earlier file is more likely a stale copy.
		return Refuse(api.CodeUnsafe,
			"the file is an earlier configuration (%s), and would undo what was changed since"+advice, req.Digest)
	case req.Base != s.Digest:
		return Refuse(api.CodeAgain,
			"the file is not an edit of the active configuration (%s), and may undo a newer change"+advice, s.Digest)
	case s.Pending != nil:
		return Refuse(api.CodeAgain, "the file would cancel configuration %s, which is pending"+advice, s.Pending.Digest)
	}
	return nil
}

// offer makes a configuration pending. If it has no scope and the voters stay the same, it is in force at once,
// because a majority of them has stored this entry.
func (s *State) offer(index uint64, timestamp int64, req *api.Request) {
	s.cancelPending(index, req.Config)
	c := s.compare(req.Config)
	scope := s.scopeOf(c)
	c.assignIDs(index, scope.Groups)
	s.Pending = &PendingConfig{Index: index, Config: c.next, Digest: req.Digest, Source: req.Source, Scope: scope, Stopped: req.Stopped}
	s.Pending.Version = api.ConfigVersion{Digest: req.Digest, Timestamp: timestamp, By: req.By, Node: req.Origin, Changes: req.Summary}
	s.Retimed = s.Retimed || s.TimingIsChanging()
	if scope.IsEmpty() && slices.Equal(s.Config.Voters(), req.Config.Voters()) {
		s.activate(index)
	}
}

// cancelPending discards the pending configuration, if there is one. It records the removal of the nodes that are in
// that configuration, but neither in the current one nor in next. Their daemons may already be running, and would
// otherwise wait forever without an answer.
func (s *State) cancelPending(index uint64, next *config.Cluster) {
	if s.Pending == nil {
		return
	}
	for _, n := range s.Pending.Config.Nodes {
		_, member := s.Config.Node(n.Name)
		_, wanted := next.Node(n.Name)
		if !member && !wanted {
			s.recordRemoval(n, index)
		}
	}
	for name := range s.Pending.Scope.Groups {
		if g := s.Groups[name]; g != nil {
			g.advanceLine(trimOutdated) // an ordinary change of its line starts what was stopped
		}
	}
	s.Pending = nil
}

// activate puts the pending configuration in force.
func (s *State) activate(index uint64) {
	p := s.Pending
	s.Pending = nil
	if s.Digest != p.Digest || s.Source != p.Source {
		s.addVersion(p.Version)
	}
	if s.Digest != p.Digest {
		s.Digests = slices.DeleteFunc(s.Digests, func(d string) bool { return d == p.Digest })
		s.supersedeConfig(s.Digest)
	}
	s.Source = p.Source

	for _, old := range s.Config.Nodes {
		if _, stays := p.Config.Node(old.Name); !stays {
			ns := s.ensureNode(old.Name)
			ns.Retired = &old
			ns.Devices = s.Config.Devices(old.Name)
		}
	}
	for _, n := range p.Config.Nodes {
		ns := s.ensureNode(n.Name)
		ns.Retired = nil
		ns.Devices = nil
	}
	before := s.Config
	s.regroup(index, p.Scope, &p.Config)
	s.configure(index, &p.Config, p.Digest)
	if p.Stopped {
		// The new groups are stopped in this entry, because a separate request would come after their start.
		for name, g := range s.Groups {
			if _, existed := before.Group(name); !existed {
				g.advanceTarget(stopRequested)
			}
		}
	}
}

// supersedeConfig marks a configuration as outdated, so files that contain it may be replaced.
func (s *State) supersedeConfig(digest string) {
	s.Digests = append(s.Digests, digest)
	s.Digests = lastN(s.Digests, maxDigests)
}

// configure puts a configuration in force. An owner keeps the old resource line of its group until it is granted
// the new one (AmendRecord). A removed group is stopped and then deleted. Requests about removed real servers are
// dropped at once.
func (s *State) configure(index uint64, c *config.Cluster, digest string) {
	s.configureStorage(index, c)

	s.Config = *c
	s.ConfigIndex = index
	s.Digest = digest
	s.pruneServerOverrides()
	s.indexCache = nil

	for _, g := range s.Groups {
		if _, ok := s.Configured(g.Spec.Name); !ok {
			g.advanceTarget(definitionRemoved)
		}
	}
	for _, def := range c.Groups {
		g := s.Groups[def.Name]
		if g == nil {
			g = newGroup(def)
			s.followClusterStop(g)
			s.Groups[def.Name] = g
			continue
		}
		if g.Removed() {
			g.advanceTarget(definitionRestored)
			s.followClusterStop(g)
		}
		before := g.Spec.Resources
		g.redefine(index, def)
		g.deferWithAddress(before)
	}

	s.indexCache = nil
}

// redefine gives an existing group its definition from a new configuration.
func (g *Group) redefine(index uint64, def config.Group) {
	if !SameResources(g.Spec.Resources, def.Resources) {
		g.keepOldResources(def.Resources)
		g.FencedNode = ""
		switch {
		case g.Owner == "":
			g.Index = index // invalidates the reports about the old resources
		case len(g.Trimmed) > 0 || !SameResources(g.Granted, def.Resources):
			g.advanceLine(lineEdited)
		default:
			g.advanceLine(lineReverted) // the change has not taken effect, so nothing restarts
		}
	}
	if g.Owner != "" && !slices.Equal(g.Spec.After, def.After) {
		g.Interrupted = "" // if the cause still applies, the coordinator detects it again
	}
	g.Spec = def
}

// deferWithAddress keeps a resource from gaining WithAddress (harmless without the group's
// addresses) until the next uncontested grant. A node without the new configuration may
// still run it the old way: with a firewall mark, or for an address that stays.
func (g *Group) deferWithAddress(before []config.Resource) {
	if !slices.ContainsFunc(g.Spec.Resources, func(r config.Resource) bool { return r.WithAddress }) {
		return
	}
	g.Spec.Resources = slices.Clone(g.Spec.Resources)
	for i := range g.Spec.Resources {
		r := &g.Spec.Resources[i]
		r.WithAddress = r.WithAddress && !slices.ContainsFunc(before, func(old config.Resource) bool {
			return !old.WithAddress && SameResource(old, *r)
		})
	}
}

// keepOldResources adds to Old the resources that the next definition drops.
func (g *Group) keepOldResources(next []config.Resource) {
	for _, r := range g.Spec.Resources {
		if !ContainsSame(g.Old, r) {
			g.Old = append(g.Old, r)
		}
	}
	g.Old = slices.DeleteFunc(g.Old, func(r config.Resource) bool { return ContainsSame(next, r) })
}

// WithConfig returns a deep copy of the state in which the entry index has carried out a RequestConfig, for a dry run.
// The digest stays, and with it the nodes' inspections of unchanged groups.
func (s *State) WithConfig(index uint64, req *api.Request) *State {
	preview := s.Clone()
	preview.offer(index, 0, &api.Request{Config: req.Config, Digest: s.Digest, Stopped: req.Stopped})
	if preview.Pending == nil {
		return preview
	}
	scope := preview.Pending.Scope
	preview.activate(index)

	// The stops come before the activation, so they restart the dependents that the active configuration has.
	for _, g := range s.OrderedGroups() {
		if stops, _ := scope.Stops(g); len(stops) == 0 {
			continue
		}
		for _, dependent := range config.Reachable(s.Dependents, g) {
			if name := dependent.Spec.Name; !scope.Regroups(name) {
				preview.interrupt(preview.Groups[name], g, "that group is about to stop resources")
			}
		}
	}
	return preview
}
