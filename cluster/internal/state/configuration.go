package state

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// PendingConfig is a configuration that a majority of the current voters has stored. The configuration becomes active
// when a majority of the new voters has stored the entry too, and the Scope is prepared.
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
	Prev uint64 `json:"p,omitempty"` // the entry of the pending configuration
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

// RejectConfig returns the result of a RequestConfig that is refused or changes nothing, or nil for an acceptable
// request. The coordinator checks a request on arrival. Every node checks again when applying the entry, because
// another configuration may have been committed in between.
func (s *State) RejectConfig(req *api.Request) *api.RequestResult {
	const advice = "; haven configure diff shows what it would change. " +
		"To apply it anyway: haven configure apply --force; to discard it: haven configure rollback current"
	unchanged := req.Digest == s.Digest && (!req.Verbatim || req.Source == s.Source)
	switch {
	case req.BaseVersion != 0 && req.BaseVersion != s.ActiveVersion().Number:
		return Refuse(api.CodeAgain, "the configuration has changed in the meantime (version %d, expected %d): try again",
			s.ActiveVersion().Number, req.BaseVersion)
	case req.BaseVersion != 0 && s.Pending != nil && s.Pending.Digest != req.Digest:
		// An edit of the active version lacks the pending changes, such as a node that has just begun to join.
		return Refuse(api.CodeAgain, "configuration %s is pending, and this would cancel it: try again", s.Pending.Digest)
	case unchanged && (s.Pending == nil || !req.Force):
		// The base does not matter, because all nodes may be given the same file and be reloaded at once.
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
		// An edit may be undone on the node where the edit was made. On another node, an earlier file is more likely a
		// stale copy.
		return Refuse(api.CodeUnsafe,
			"the file is an earlier configuration (%s), and would undo the changes made since then"+advice, req.Digest)
	case req.Base != s.Digest:
		return Refuse(api.CodeAgain,
			"the file is not an edit of the active configuration (%s), and may undo a newer change"+advice, s.Digest)
	case s.Pending != nil:
		return Refuse(api.CodeAgain, "the file would cancel configuration %s, which is pending"+advice, s.Pending.Digest)
	}
	return nil
}

// offer makes a configuration pending. A configuration with no scope and the same voters becomes active at once,
// because a majority of the voters has stored this entry.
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

// cancelPending discards the pending configuration, if any. A node that is in the pending configuration, but neither in
// the active one nor in next, is removed. The daemon of such a node may already be running, and would otherwise wait
// forever for an answer.
func (s *State) cancelPending(index uint64, next *config.Cluster) {
	if s.Pending == nil {
		return
	}
	for _, n := range s.Pending.Config.Nodes {
		_, member := s.Config.Node(n.Name)
		_, wanted := next.Node(n.Name)
		if member || wanted {
			continue
		}
		switch ns := s.Nodes[n.Name]; {
		case ns == nil:
			s.recordRemoval(n, index)
		case ns.Retired == nil:
			s.retire(n) // the node has been given a raft id, and may have joined
		}
	}
	for name := range s.Pending.Scope.Groups {
		if g := s.Groups[name]; g != nil {
			g.advanceLine(trimOutdated) // an ordinary change of the resource list restarts the stopped resources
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
			s.retire(old)
		}
	}
	for _, n := range p.Config.Nodes {
		ns := s.ensureNode(n.Name)
		ns.Retired = nil
		ns.Devices = nil
	}
	before := s.Config
	resourceStops := s.followResourceStops(p)
	s.regroup(index, p.Scope, &p.Config)
	s.configure(index, &p.Config, p.Digest)
	s.keepResourceStops(index, p.Scope, resourceStops)
	if p.Stopped {
		// The new groups are stopped in this entry, because a separate request would come after their start.
		for name, g := range s.Groups {
			if _, existed := before.Group(name); !existed {
				g.advanceTarget(stopRequested)
			}
		}
	}
}

// supersedeConfig marks a configuration as outdated, so a file with that digest may be replaced.
func (s *State) supersedeConfig(digest string) {
	s.Digests = append(s.Digests, digest)
	s.Digests = lastN(s.Digests, maxDigests)
}

// configure makes a configuration active. The owner of a group keeps the old resource list until an AmendRecord grants
// the new list. A removed group is stopped and then deleted. Requests about removed real servers are dropped at once.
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

// deferWithAddress keeps a resource from gaining WithAddress until the next uncontested grant. WithAddress says that a
// resource is harmless without the group's addresses. But a node that lacks the new configuration may still run the
// resource the old way: with a firewall mark, or for an address that stays on that node.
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

// WithConfig returns, for a dry run, a deep copy of the state in which the entry index has carried out a RequestConfig.
// The copy keeps the active digest, so that the nodes' inspections of unchanged groups remain valid.
func (s *State) WithConfig(index uint64, req *api.Request) *State {
	preview := s.Clone()
	preview.offer(index, 0, &api.Request{Config: req.Config, Digest: s.Digest, Stopped: req.Stopped})
	if preview.Pending != nil {
		preview.activate(index)
	}
	return preview
}
