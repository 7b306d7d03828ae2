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

// inspectionTimeout is how long a group's new definition waits for the nodes to check for missing programs and devices.
const inspectionTimeout = 5 * time.Second

// inspectionOf returns a node's result of inspecting the group's current definition: InspectionOK, a description of
// what is missing, or "" before the node has reported.
func (pl *placer) inspectionOf(name, node string) string {
	c := pl.coordinator
	p := c.peers[node]
	if p == nil || p.report[name].InspectedDigest != c.log.State.Digest {
		return "" // a result for an earlier definition does not count
	}
	return p.report[name].Inspection
}

// noteNewGroup starts a timer for a group that has never run. Until inspectionTimeout the status shows the group as
// starting, which raises no alert.
func (pl *placer) noteNewGroup(name string, g *state.Group) {
	c := pl.coordinator
	if _, known := pl.firstSeen[name]; g.Index > 0 {
		delete(pl.firstSeen, name)
	} else if !known {
		pl.firstSeen.Set(name, c.Now)
		pl.newGroups = append(pl.newGroups, name)
	}
}

// ageNewGroups expires the timers of noteNewGroup. Only the oldest running timer has to be checked.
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

// awaitsInspection reports whether a new definition still waits for the result of a present node. The wait is limited,
// because a node that does not report must not hold up the change.
func (pl *placer) awaitsInspection(name, node string) bool {
	c := pl.coordinator
	if pl.inspectionOf(name, node) != "" {
		return false
	}
	since := pl.redefined.Since(name, c.inspectionOccasion(node), c.actualNow())
	return !c.SurelyElapsed(since, inspectionTimeout)
}

// inspectionOccasion returns the occasion in placer.redefined. The timeout restarts with each daemon and each
// configuration.
func (c *Coordinator) inspectionOccasion(node string) string {
	return fmt.Sprintf("%d %s", c.log.State.ConfigIndex, c.peers[node].runID)
}

// changesInPlace reports whether the owner can keep a part of the group running under the new resource list. An owner
// that is not present is assumed to be fit, and is not asked to stop: the group fails over, or waits for that owner.
func (c *Coordinator) changesInPlace(g *state.Group) bool {
	if !g.Redefined() || g.Restart || len(g.Change().Keeps) == 0 {
		return false
	}
	if res, ok := g.Spec.Database(); ok && !slices.Contains(api.NamesOf(g.Change().Keeps), res.Name) {
		return false // a database starts only after an election
	}
	if c.presenceOf(g.Owner) != Present || c.peers[g.Owner] == nil {
		return true
	}
	// Only what the new list needs counts here. A condition that merely keeps further groups off the node, such as a stuck
	// disk, is no reason to stop the unchanged resources.
	stopped := *g
	stopped.Owner = ""
	return c.placer.missingOn(&stopped, g.Owner, c.peers[g.Owner]) == "" && c.placer.missingWatchdog(g, g.Owner).Code == ""
}

// decideResourceChange takes the next step towards the new resource list of a group that stays on its owner.
func (c *Coordinator) decideResourceChange(name string, g *state.Group, p placement.Decision) {
	if !c.changesInPlace(g) || c.presenceOf(g.Owner) != Present || c.whyChangeIsDeferred(g) != "" {
		return
	}
	if c.placer.awaitsInspection(name, g.Owner) {
		c.placer.redefined.Start(name, c.inspectionOccasion(g.Owner), c.Now)
		return
	}

	ch := g.Change()
	if g.Line != state.LineTrimming {
		if len(ch.Starts) > 0 {
			// Nothing is stopped while the starts would have to wait, possibly for an operator.
			if !c.ensureStoppedOnOthers(g, g.Owner, c.requiredProofInPlace(g)) {
				return
			}
		}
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
	if !c.ensureStoppedOnOthers(g, g.Owner, c.requiredProofInPlace(g)) {
		return
	}
	reason := fmt.Sprintf("%s has its new resource list on %s", name, g.Owner)
	if len(ch.Starts) > 0 {
		reason += ", which is starting " + phrase.And(api.NamesOf(ch.Starts))
	}
	c.proposeOnce(&state.AmendRecord{
		Group: name, Node: g.Owner, Prev: g.Index, Uncontested: c.isUncontested(g, g.Owner, c.requiredProofInPlace(g)),
		Reason: reason,
	})
}

// isAboutToAddResources reports whether a group's new resource list starts resources, and the change has not begun.
func isAboutToAddResources(g *state.Group) bool {
	return g.Line != state.LineTrimming && len(g.Change().Starts) > 0
}

// whyChangeIsDeferred returns why the owner may not start the resources that a new list adds, or "". The group then keeps
// its old list, because placement would take a group that is only partly running from such an owner. A change that has
// begun is not deferred, so that the resources which have stopped for it can start on another node.
func (c *Coordinator) whyChangeIsDeferred(g *state.Group) string {
	if !isAboutToAddResources(g) {
		return ""
	}
	if c.peers.condition(g.Owner).Shortage {
		return g.Owner + " is short of system resources"
	}
	return ""
}

// changeIsHeldUp reports whether a new resource list cannot begin to take effect, possibly until an operator acts. The
// dependents of the group must not wait for such a change.
func (c *Coordinator) changeIsHeldUp(g *state.Group) bool {
	if !isAboutToAddResources(g) {
		return false
	}
	return c.whyChangeIsDeferred(g) != "" || c.mayRunOnSilentNode(g, c.requiredProofInPlace(g))
}

// hasTrimmed reports whether the owner has confirmed the stop of all resources that a TrimRecord has removed from the
// grant.
func (c *Coordinator) hasTrimmed(g *state.Group) bool {
	if g.Line != state.LineTrimming || c.presenceOf(g.Owner) != Present {
		return false
	}
	r := c.peers[g.Owner].report[g.Spec.Name]
	return r.Trimmed && r.Index >= g.Index
}

// requiredProofInPlace returns the proof that is required of a silent node before the owner gets a new resource list. It
// is the proof that the gate will ask for, so that nothing is stopped for a start that would have to wait.
func (c *Coordinator) requiredProofInPlace(g *state.Group) config.Requires {
	starts := g.Change().Starts
	keepsData := g.HasData() && !slices.ContainsFunc(starts, func(r config.Resource) bool { return r.HasData() })
	if len(starts) == 0 || keepsData {
		return config.RequiresNothing
	}
	return c.requiredProof(g)
}
