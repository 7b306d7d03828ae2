package simulation

import (
	"errors"
	"slices"
	"time"

	"haven/config"
)

// I34: while one of three voters has shut down or has been offline for a while, an owner keeps the groups that require
// nothing without quorum.

const (
	absentAfterFailure  = 90 * time.Second // after a voter has failed
	absentAfterShutdown = 10 * time.Second // after a node has shut down
	steadyAfter         = 10 * time.Second // after the groups have started, or the last fault has ended
)

// watchAbsent records for I1 when a node relies on the absence of a voter.
// Only a node that runs something without a lease does. A majority soon counts any isolated node as absent, and that
// must not excuse what the isolated node still runs.
func (r *rules) watchAbsent(n *node) {
	w := r.w
	if n.knowsOfAbsence && !n.leaseValid() && slices.ContainsFunc(n.resources, (*resource).present) {
		r.absentAt = w.now
	}
	if !n.responsive() || n.witness {
		return
	}
	n.knowsOfAbsence = len(n.daemon.publishedStatus().Absent) > 0
}

// isolateOwner isolates the node that runs all groups until its lease has expired, and checks I34.
func (c *command) isolateOwner() error {
	w := c.w
	if len(w.nodes) != 3 || !slices.ContainsFunc(w.nodes, (*node).isLongAway) {
		return errors.New("no voter of three is absent")
	}
	i := slices.IndexFunc(w.nodes, (*node).runsAllGroupsSteadily)
	if i < 0 || !w.rules.faultFreeFor(steadyAfter) {
		return errors.New("no node has run all groups undisturbed")
	}
	owner := w.nodes[i]

	if err := w.Do("cut " + owner.name); err != nil {
		return err
	}
	w.Run(3 * owner.timing.Grace)
	if err := w.Do("heal"); err != nil {
		return err
	}
	w.Run(3 * owner.timing.Grace)
	wronglyStopped := func(p *resource) bool {
		def, _ := w.configInForce().Group(p.group)
		mustKeep := def.Requires == config.RequiresNothing && !def.RisksTwoPrimaries() && !w.configInForce().RunsOnce(&def)
		return mustKeep && w.now-p.changedAt < 6*owner.timing.Grace
	}
	if w.violation == nil && slices.ContainsFunc(owner.resources, wronglyStopped) {
		w.violate("I34", "%s stops a group in a partition, though another voter is absent", owner.name)
	}
	return nil
}

// isLongAway reports whether the others have had time to record the node's absence.
func (n *node) isLongAway() bool {
	delay := absentAfterFailure
	if n.leaveRequestedAt > n.startedAt {
		delay = absentAfterShutdown
	}
	return n.daemon == nil && n.endedAt > 0 && n.w.now-n.endedAt > delay
}

// runsAllGroupsSteadily reports whether all groups run on the node, and no resource has changed there recently.
func (n *node) runsAllGroupsSteadily() bool {
	missing := func(g config.Group) bool { return !n.runs(&g) }
	changed := func(p *resource) bool { return n.w.now-p.changedAt < steadyAfter }
	return n.responsive() && !slices.ContainsFunc(n.w.configInForce().Groups, missing) && !slices.ContainsFunc(n.resources, changed)
}
