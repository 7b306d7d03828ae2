package coordinator

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/phrase"
)

// inspectionTimeout is how long a new definition waits for the nodes to check that they can
// run it.
const inspectionTimeout = 5 * time.Second

// inspectionOf returns a node's result of inspecting the group's current definition:
// InspectionOK, what is missing, or "" if there is none yet.
func (pl *placer) inspectionOf(name, node string) string {
	c := pl.coordinator
	p := c.peers[node]
	if p == nil || p.report[name].InspectedDigest != c.log.State.Digest {
		return "" // a result for an earlier definition does not count
	}
	return p.report[name].Inspection
}

// noteNewGroup times a group that has never run. Until inspectionTimeout it is shown as
// starting, so that it raises no alert.
func (pl *placer) noteNewGroup(name string, g *state.Group) {
	c := pl.coordinator
	if _, known := pl.firstSeen[name]; g.Index > 0 {
		delete(pl.firstSeen, name)
	} else if !known {
		pl.firstSeen.Set(name, c.Now)
		pl.newGroups = append(pl.newGroups, name)
	}
}

// ageNewGroups ends the time that noteNewGroup has begun. Only the oldest group needs a timer, so the others
// can be settled.
func (pl *placer) ageNewGroups() {
	c := pl.coordinator
	for ; len(pl.newGroups) > 0; pl.newGroups = pl.newGroups[1:] {
		name := pl.newGroups[0]
		if since := pl.firstSeen[name]; !since.IsZero() {
			if !c.SurelyElapsed(since, inspectionTimeout) {
				return
			}
			pl.firstSeen.Set(name, clock.Instant{})
			c.InvalidateGroup(name)
		}
	}
}

// isNew reports whether a group has just been configured, and placement has chosen a node or
// waits for one.
func (pl *placer) isNew(name string, g *state.Group, p placement.Decision) bool {
	since, known := pl.firstSeen[name]
	placed := p.Node != "" || p.Wait != ""
	timedOut := known && since.IsZero()
	return g.Index == 0 && placed && !timedOut
}

// awaitsInspection reports whether a new definition still waits for the result of a present node. One
// that does not report must not hold up the change.
func (pl *placer) awaitsInspection(name, node string) bool {
	c := pl.coordinator
	if pl.inspectionOf(name, node) != "" {
		return false
	}
	// The timeout restarts with each daemon and each configuration.
	key := fmt.Sprintf("%s %d %s", name, c.log.State.ConfigIndex, c.peers[node].start)
	return !c.SurelyElapsed(pl.redefined.Start(key, c.Now), inspectionTimeout)
}

// changesInPlace reports whether the owner can keep a part of the group running under the new resource list.
// An owner that is away is not asked to stop either: the group fails over, or waits for it.
func (c *Coordinator) changesInPlace(g *state.Group) bool {
	if !g.Redefined() || g.Restart || len(g.Change().Keeps) == 0 {
		return false
	}
	if res, ok := g.Spec.Database(); ok && !slices.Contains(api.NamesOf(g.Change().Keeps), res.Name) {
		return false // a database starts only after an election
	}
	stopped := *g
	stopped.Last = g.Owner
	stopped.Owner = ""
	return c.presenceOf(g.Owner) != Present || c.placer.whyUnfit(&stopped, g.Owner).Code == ""
}

// decideResourceChange takes the next step towards the new resource list of a group that stays on its owner.
func (c *Coordinator) decideResourceChange(name string, g *state.Group, p placement.Decision) {
	if !c.changesInPlace(g) || c.presenceOf(g.Owner) != Present {
		return
	}
	if c.placer.awaitsInspection(name, g.Owner) {
		return
	}

	ch := g.Change()
	if g.Line != state.LineTrimming {
		if ch.Disturbs() && c.stopDependentsFirst(g, p) {
			return
		}
		r := &state.TrimRecord{Group: name, Node: g.Owner, Prev: g.Index, Config: c.log.State.ConfigIndex, Stops: api.NamesOf(ch.Stops)}
		if len(ch.Stops) > 0 {
			r.Reason = fmt.Sprintf("%s has a new resource list: %s is stopping %s", name, g.Owner, phrase.And(r.Stops))
		}
		c.proposeOnce(r)
		return
	}

	if !c.hasTrimmed(g) {
		return
	}
	safe, uncontested := c.ensureStoppedOnOthers(name, g, g.Owner, c.requiredProofInPlace(g))
	if !safe {
		return
	}
	reason := fmt.Sprintf("%s has its new resource list on %s", name, g.Owner)
	if len(ch.Starts) > 0 {
		reason += ", which is starting " + phrase.And(api.NamesOf(ch.Starts))
	}
	c.proposeOnce(&state.AmendRecord{
		Group: name, Node: g.Owner, Prev: g.Index, Uncontested: uncontested,
		Reason: reason,
	})
}

// hasTrimmed reports whether the owner is known to run nothing that the resource list in force does not keep.
func (c *Coordinator) hasTrimmed(g *state.Group) bool {
	if g.Line != state.LineTrimming || c.presenceOf(g.Owner) != Present {
		return false
	}
	r := c.peers[g.Owner].report[g.Spec.Name]
	return r.Trimmed && r.Index >= g.Index
}

// requiredProofInPlace returns what must hold of a silent node before the owner gets a new resource list. The grant has
// shown already that the group does not run there, and no node starts anything without one. So silence is
// enough, unless that proof is missing, or does not cover new storage.
func (c *Coordinator) requiredProofInPlace(g *state.Group) config.Requires {
	if g.Unproven || state.HasStorage(config.Group{Resources: g.Change().Starts}) {
		return c.requiredProof(g)
	}
	return config.RequiresNothing
}
