package coordinator

import (
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
)

// agenda says which groups Decide has to examine. The only conclusion that is cached is that a group needs nothing;
// see step.Cache.
type agenda struct {
	revision step.Revision  // at which the last round of decisions began
	groups   []*state.Group // State.OrderedGroups in that round
	open     []int          // the positions of the groups for which that round has not reached the conclusion
	acting   bool           // see keepOnAgenda
}

// keepOnAgenda has the present group examined in the next round too, because a rule is acting on the group. Each round
// renews the marks for fencing, and repeats the proposals that the log could not take.
func (c *Coordinator) keepOnAgenda() { c.agenda.acting = true }

// decideGroups runs the rules for each group that may need a decision.
func (c *Coordinator) decideGroups() {
	due := c.dueGroups()
	groups := c.log.State.OrderedGroups()
	c.agenda = agenda{revision: c.Cache.Revision(), groups: groups}

	// The rules for one group also read the delays of the related groups.
	for _, i := range due {
		c.placer.updateDelays(groups[i])
	}
	clear(c.placer.plans)
	clear(c.stopping)

	for _, i := range due {
		c.agenda.acting = false
		deadline := c.NextDeadline(func() { c.runGroupRules(groups[i]) })
		c.WakeIn(deadline)
		if deadline != step.Never || c.agenda.acting || c.IsInTransition(groups[i]) {
			c.agenda.open = append(c.agenda.open, i)
		}
	}
}

// dueGroups returns the positions of the groups that are open or have been invalidated, in order.
func (c *Coordinator) dueGroups() (due []int) {
	if c.Cache.AllInvalidatedSince(c.agenda.revision) {
		for i := range c.log.State.OrderedGroups() {
			due = append(due, i)
		}
		return due
	}
	due = slices.Clone(c.agenda.open)
	for name := range c.Cache.InvalidatedSince(c.agenda.revision) {
		if i, ok := c.log.State.GroupPositions()[name]; ok {
			due = append(due, i)
		}
	}
	slices.Sort(due)
	return slices.Compact(due)
}

// IsInTransition reports whether a group is in one of the rare states in which nothing about the group is cached. Their
// rules read facts that invalidate nothing, such as the time of a node's last answer.
func (c *Coordinator) IsInTransition(g *state.Group) bool {
	name := g.Spec.Name
	if g.Removed() || len(g.Blocks) > 0 || g.Ownership == state.Displacing || c.ownersStart(g) != nil {
		return true
	}
	_, losesReplicas := c.losingReplicas[name]
	return losesReplicas || c.placer.retries[name] != nil || c.log.State.PendingScope().Regroups(name)
}
