package coordinator

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
)

// changesInPlace reports whether the owner can keep a part of the group running under the new line.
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

// decideLine takes the next step towards the new line of a group that stays on its owner.
func (c *Coordinator) decideLine(name string, g *state.Group, p placement.Decision) {
	if !c.changesInPlace(g) || c.presenceOf(g.Owner) != Present {
		return
	}
	if c.placer.keepsOldDefinition(name, g) != "" || c.placer.awaitsInspection(name, g.Owner) {
		return
	}

	ch := g.Change()
	if !g.TrimmedForLine {
		if ch.Disturbs() && c.stopDependentsFirst(g, p) {
			return
		}
		r := &state.TrimRecord{Group: name, Node: g.Owner, Prev: g.Index, Config: c.log.State.ConfigIndex}
		if len(ch.Stops) > 0 {
			r.Reason = fmt.Sprintf("%s has a new line: %s stops %s", name, g.Owner, phrase.And(api.NamesOf(ch.Stops)))
		}
		c.proposeOnce(r)
		return
	}

	if !c.hasTrimmed(g) {
		return
	}
	safe, uncontested := c.stoppedOnOthers(name, g, g.Owner, c.requiredInPlace(g))
	if !safe {
		return
	}
	reason := fmt.Sprintf("%s has its new line on %s", name, g.Owner)
	if len(ch.Starts) > 0 {
		reason += ", which starts " + phrase.And(api.NamesOf(ch.Starts))
	}
	c.proposeOnce(&state.AmendRecord{Group: name, Node: g.Owner, Prev: g.Index, Uncontested: uncontested, Reason: reason})
}

// hasTrimmed reports whether the owner is known to run nothing that the line in force does not keep.
func (c *Coordinator) hasTrimmed(g *state.Group) bool {
	if !g.TrimmedForLine || c.presenceOf(g.Owner) != Present {
		return false
	}
	r := c.peers[g.Owner].report[g.Spec.Name]
	return r.Trimmed && r.Index >= g.Index
}

// requiredInPlace returns what must hold of a silent node before the owner gets a new line. The grant has
// shown already that the group does not run there, and no node starts anything without one. So silence is
// enough, unless that proof is missing, is for a weaker condition, or does not cover new storage.
func (c *Coordinator) requiredInPlace(g *state.Group) config.Requires {
	stricter := state.Stricter(g.Requires, g.Spec.Requires) != g.Requires
	if g.Unproven || stricter || state.HasStorage(config.Group{Resources: g.Change().Starts}) {
		return c.requiredProof(g)
	}
	return config.RequiresNothing
}
