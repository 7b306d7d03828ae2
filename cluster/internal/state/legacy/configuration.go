package legacy

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// PendingConfig is a configuration that a majority of the current voters has stored.
// It comes into force when a majority of its own voters has stored it too.
type PendingConfig struct {
	Index  uint64         `json:"index"`
	Config config.Cluster `json:"config"`
	Digest string         `json:"digest"`
	Source string         `json:"source,omitempty"`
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

// RejectConfig returns the result of an OrderConfig that is refused or changes nothing, or nil if it is accepted.
// The coordinator checks this when it gets the order. Every node checks again when it applies the entry,
// because another configuration may have been committed in between.
func (s *State) RejectConfig(o *api.Request) *api.RequestResult {
	const advice = "; haven configure diff shows what it would change. " +
		"To apply it anyway: haven configure apply --force; to discard it: haven configure rollback current"
	unchanged := o.Digest == s.Digest && (!o.Verbatim || o.Source == s.Source)
	switch {
	case o.BaseVersion != 0 && o.BaseVersion != s.ActiveVersion().Number:
		return Refuse(api.CodeAgain, "the configuration has changed in the meantime (version %d, expected %d): try again",
			s.ActiveVersion().Number, o.BaseVersion)
	case o.BaseVersion != 0 && s.Pending != nil && s.Pending.Digest != o.Digest:
		// An edit lacks what is pending, such as a node that has just begun to join.
		return Refuse(api.CodeAgain, "configuration %s is pending, and this would cancel it: try again", s.Pending.Digest)
	case unchanged && (s.Pending == nil || !o.Force):
		// Whatever its base: all nodes may be given the same file, and reloaded at once.
		return &api.RequestResult{
			Text:      "nothing has changed: configuration " + s.Digest + " is already active",
			Unchanged: true,
		}
	case o.Force && o.Base != s.Digest:
		return Refuse(api.CodeAgain,
			"the active configuration has changed in the meantime (%s, expected %s): review the changes again",
			s.Digest, o.Base)
	case o.Force, s.Pending != nil && s.Pending.Digest == o.Digest:
		return nil
	case slices.Contains(s.Digests, o.Digest) && !s.changedOnlyOn(o.Origin, o.Digest):
		// An operator may take back their own edit. Elsewhere, an earlier file is more likely a stale copy.
		return Refuse(api.CodeUnsafe,
			"the file is an earlier configuration (%s), and would undo what was changed since"+advice, o.Digest)
	case o.Base != s.Digest:
		return Refuse(api.CodeAgain,
			"the file is not an edit of the active configuration (%s), and may undo a newer change"+advice, s.Digest)
	case s.Pending != nil:
		return Refuse(api.CodeAgain, "the file would cancel configuration %s, which is pending"+advice, s.Pending.Digest)
	}
	return nil
}

// offer makes a configuration pending. If the voters stay the same it is in force at once,
// because a majority of them has stored this entry.
func (s *State) offer(index uint64, timestamp int64, o *api.Request) {
	s.cancelPending(index, o.Config)
	s.Pending = &PendingConfig{Index: index, Config: *o.Config, Digest: o.Digest, Source: o.Source, Stopped: o.Stopped}
	s.Pending.Version = api.ConfigVersion{Digest: o.Digest, Timestamp: timestamp, By: o.By, Node: o.Origin, Changes: o.Summary}
	if slices.Equal(s.Config.Voters(), o.Config.Voters()) {
		s.activate(index)
	}
}

// cancelPending records the removal of the nodes that are in the pending configuration, but neither in the current
// one nor in next. Their daemons may already be running, and would otherwise wait forever without an answer.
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

	for name, ns := range s.Nodes {
		if old := s.Config.Watchdog.EffectiveStopTime(); ns.Joined && p.Config.Watchdog.EffectiveStopTime() < old {
			ns.OldStopTime = OldStopTime{Length: max(old, ns.OldStopTime.Length), Index: index}
		}
		if ns.Joined && WatchdogFenced(&p.Config, name) && !WatchdogFenced(&s.Config, name) {
			ns.SelfFenceIndex = index // until the node applies this, it may keep its groups and feed its watchdog
		}
	}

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
	s.configure(index, &p.Config, p.Digest)
	if p.Stopped {
		stopNewGroups(s, &before)
	}
}

// stopNewGroups stops the groups that an earlier configuration lacks. A separate order would come after their start.
func stopNewGroups(s *State, before *config.Cluster) {
	for name, g := range s.Groups {
		if _, existed := before.Group(name); !existed {
			g.Wanted = false
			g.Suspended = false
		}
	}
}

// supersedeConfig marks a configuration as outdated, so files that contain it may be replaced.
func (s *State) supersedeConfig(digest string) {
	s.Digests = append(s.Digests, digest)
	s.Digests = lastN(s.Digests, maxDigests)
}

// configure puts a configuration in force. An owner keeps the old resource line of its group until it is granted
// the new one (AmendRecord). A removed group is stopped and then deleted. Orders about removed real servers are
// dropped at once.
func (s *State) configure(index uint64, c *config.Cluster, digest string) {
	copies := s.newestCopies()
	databases := s.carryDatabases(index, c)
	s.keepTiming(index, c)

	s.Config = *c
	s.ConfigIndex = index
	s.Digest = digest
	s.pruneServerOrders()
	s.indexCache = nil

	for _, g := range s.Groups {
		if _, ok := s.Configured(g.Spec.Name); !ok {
			g.Removed = true
			g.Wanted = false
			g.Suspended = false
		}
	}
	for _, def := range c.Groups {
		g := s.Groups[def.Name]
		if g == nil {
			g = newGroup(def)
			s.want(g)
			g.FailedStarts = s.failedStartsOfRemoved(&def)
			g.inheritNewest(copies)
			s.Groups[def.Name] = g
			continue
		}
		if g.Removed {
			g.Removed = false
			s.want(g)
		}
		before := g.Spec.Resources
		g.redefine(index, def)
		g.inheritNewest(copies)
		g.deferWithAddress(before)
	}
	for name, d := range databases {
		s.Groups[name].Database = d
	}

	s.indexCache = nil
	s.shelveCopies(copies)
	s.closeForFormerHolders(index)
}

// redefine gives an existing group its definition from a new configuration.
func (g *Group) redefine(index uint64, def config.Group) {
	if !SameResources(g.Spec.Resources, def.Resources) {
		g.keepOldResources(def.Resources)
		g.keepNewest(def.Resources)
		g.FencedNode = ""
		if g.Owner != "" {
			// Reverting a change before it took effect restarts nothing.
			g.Changed = len(g.Trimmed) > 0 || !SameResources(g.Granted, def.Resources)
			g.TrimmedForLine = false
		} else {
			g.Index = index // invalidates the reports about the old resources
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
