package simulation

import (
	"errors"
	"slices"
	"time"

	"haven/config"
)

// I34: when one of three voters has been away for long enough, the node that runs all groups holds the tie-breaking
// vote, and so keeps them in a partition.

const (
	tiebreakAfterFailure  = 90 * time.Second // after a voter has failed
	tiebreakAfterShutdown = 20 * time.Second // after a node has shut down
	tiebreakAfterMove     = 10 * time.Second // after the groups have started, or the last fault has ended
)

// tiebreak isolates the node that runs all groups until its lease would have expired, and checks I34.
func (c *command) tiebreak() error {
	w := c.w
	if w.file.TwoNode != config.Tiebreaker || len(w.nodes) != 3 || !slices.ContainsFunc(w.nodes, (*node).isLongAway) {
		return errors.New("no node has to hold a tie-breaking vote")
	}
	i := slices.IndexFunc(w.nodes, (*node).runsAllGroupsSteadily)
	if i < 0 || !w.rules.faultFreeFor(tiebreakAfterMove) {
		return errors.New("no node has run all groups undisturbed")
	}
	owner := w.nodes[i]

	w.countCheck("I34")
	if err := w.Do("cut " + owner.name); err != nil {
		return err
	}
	w.Run(3 * owner.timing.Grace)
	if w.violation == nil && (!owner.leaseValid() || !owner.runsAllGroupsSteadily()) {
		w.violate("I34", "%s loses the quorum in a partition, though it should hold the tie-breaking vote", owner.name)
	}
	return w.Do("heal")
}

// isLongAway reports whether the others have had time to take the node's vote.
func (n *node) isLongAway() bool {
	delay := tiebreakAfterFailure
	if n.leaveRequestedAt > n.startedAt && !n.witness {
		delay = tiebreakAfterShutdown
	}
	return n.daemon == nil && n.endedAt > 0 && n.w.now-n.endedAt > delay
}

// runsAllGroupsSteadily reports whether all groups run on the node, and no resource has changed there recently.
func (n *node) runsAllGroupsSteadily() bool {
	missing := func(g config.Group) bool { return !n.runs(&g) }
	changed := func(p *resource) bool { return n.w.now-p.changedAt < tiebreakAfterMove }
	return n.responsive() && !slices.ContainsFunc(n.w.file.Groups, missing) && !slices.ContainsFunc(n.resources, changed)
}
