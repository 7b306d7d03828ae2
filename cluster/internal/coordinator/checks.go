package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/phrase"
)

// firstResultTimeout is the time within which a check that does not hang delivers a first result.
const firstResultTimeout = time.Second

// fitness evaluates a group's checks on a node. The checks that the group needs are judged by the node's newest report,
// and the checks of the resources by the recorded failures. Placement has one rule for both kinds. A needed check
// counts as failed if no result has arrived within the check's interval and timeout.
func (pl *placer) fitness(g *state.Group, node string) (f placement.Fitness) {
	c := pl.coordinator
	f.Weight = g.Spec.BaseWeight(node)
	if f.Weight > 0 {
		f.WeightReason = "preferred node"
	}
	addResourceChecks(&f, g, node)
	for _, need := range g.Spec.Needs {
		if g.IgnoresCheck(node, need.Check) && !need.Strict {
			continue // a forced move overrides this check
		}
		check, _ := c.consensus.Config().ServiceCheck(need.Check)
		if !check.AppliesTo(node) {
			continue
		}

		r, reported := c.peers.check(node, need.Check)
		if reported || c.presenceOf(node) != Present { // the time for a first result begins when the node is back
			if r.OK && pl.mayFailHereToo(g, need, node) {
				f.Unconfirmed = need.Check
			}
			if r.OK || !reported {
				continue
			}
		} else {
			since := c.startOf(pl.noResult, node+" "+need.Check)
			if !c.SurelyElapsed(since, reportTime(check)) {
				f.Awaited = need.Check
				f.Soon = !c.SurelyElapsed(since, firstResultTimeout)
				if need.Strict && f.Strict.Code == "" {
					f.Strict = placement.ReasonPending(node, need.Check)
				}
				continue
			}
			r.Reason = "no result yet"
		}
		reason := placement.ReasonOn(node, placement.ReasonNeeds, "check "+need.Check+" is failing", r.Reason)
		addFailure(&f, need, reason.Quoting(r.Output))
	}
	pl.addInstanceFailures(&f, g, node)
	return f
}

// reportTime returns the time within which all nodes report a change that affects their checks at the same moment.
func reportTime(check config.ServiceCheck) time.Duration {
	return check.Interval + check.Timeout + time.Second
}

// mayFailHereToo reports whether a check that fails on the owner, and passes on another node, may have the same result on
// both. They notice the beginning and the end of a common fault one after the other. That is no reason to stop a service,
// so such a move waits until both results have lasted. A move of addresses alone costs less than the wait.
func (pl *placer) mayFailHereToo(g *state.Group, need config.Need, node string) bool {
	c := pl.coordinator
	owners, reported := c.peers.check(g.Owner, need.Check)
	if !reported || owners.OK || need.Weight > 0 || c.movesWithoutStop(g) {
		return false
	}
	check, _ := c.consensus.Config().ServiceCheck(need.Check)
	hasLasted := func(node string) bool { return c.SurelyElapsed(pl.changed[node+" "+need.Check], reportTime(check)) }
	return !hasLasted(g.Owner) || !hasLasted(node)
}

// movesWithoutStop reports whether a move of the group stops no service, neither directly, nor through a hook, a
// dependent group, or a group that would have to make room.
func (c *Coordinator) movesWithoutStop(g *state.Group) bool {
	s := c.log.State
	return g.Spec.AddressesOnly() && !g.Spec.Hooks.Any() && len(s.Dependents(g)) == 0 && len(s.ApartFrom(g.Spec.Name)) == 0
}

// addResourceChecks adds the failed checks of a group's resources to a node's fitness. While a check keeps failing, the
// group fails over exactly once: a second move would stop the service on a guess, and an earlier incident on the standby
// must not prevent the first move.
func addResourceChecks(f *placement.Fitness, g *state.Group, node string) {
	failure := g.LastResortOn(node)
	if failure == nil || failure.Check == "" {
		return
	}
	reason := placement.ReasonOn(node, placement.ReasonFailed, "the check of "+failure.Resource+" has failed", failure.Reason).
		Quoting(failure.Output).Until("haven resource cleanup %s", phrase.Shell(g.Spec.Name))
	failingNodes := g.PersistentlyFailingNodes()
	switch {
	case len(failingNodes) > 1 && node == cmp.Or(g.Owner, g.Last):
	case len(failingNodes) > 0 && !slices.Contains(failingNodes, node):
		addFailure(f, config.Need{Weight: config.MaxNeedWeight}, reason)
	default:
		addFailure(f, config.Need{}, reason)
	}
}

// addFailure adds the failure of a needed check to a node's fitness.
func addFailure(f *placement.Fitness, need config.Need, reason api.Reason) {
	switch {
	case need.Strict:
		f.Strict, f.Strict.Code = reason, placement.ReasonStrict
	case need.Weight > 0:
		f.Weight += need.Weight
		f.WeightReason = reason.Text
		f.Failing = true
	case f.Fails.Code == "":
		f.Fails = reason
	}
}

// recoveredAt returns when one of the group's checks last recovered on a node in this term,
// or zero.
func (pl *placer) recoveredAt(g *state.Group, node string) (since clock.Instant) {
	for _, need := range g.Spec.Needs {
		if at := pl.recovered[node+" "+need.Check]; at.Boot > since.Boot {
			since = at
		}
	}
	return since
}

// weightsSteady reports whether the nodes can be compared by their weights. When a router fails or returns, the nodes
// notice the change one after the other. Until all have noticed, one node may only seem better than another. A failback
// of addresses alone does not wait for that.
func (pl *placer) weightsSteady(g *state.Group) bool {
	c := pl.coordinator
	return !g.Spec.MoveByWeight && c.movesWithoutStop(g) || !slices.ContainsFunc(g.Spec.Needs, func(need config.Need) bool {
		check, _ := c.consensus.Config().ServiceCheck(need.Check)
		at, flipped := pl.flipped[need.Check]
		return need.Weight > 0 && flipped && !c.SurelyElapsed(at, reportTime(check))
	})
}

// servesReaders reports whether a group that serves a database's readers may move to a node because of the node's
// weight. When the primary moves, the weight of the former primary's node improves at once, but the server on that node
// becomes a replica only after a restart.
func (pl *placer) servesReaders(g *state.Group, node string) bool {
	c := pl.coordinator
	return !slices.ContainsFunc(c.consensus.Config().FollowedDatabases(&g.Spec), func(name string) bool {
		db := c.log.State.Groups[name]
		if db == nil || node == db.Owner {
			return !pl.fitness(g, cmp.Or(g.Owner, g.Last)).Failing
		}
		return !slices.ContainsFunc(c.databaseReport(db, db.Owner).Replicas, func(r replication.Replica) bool {
			return r.Node == node
		})
	})
}

// updateChecks replaces what is known of a node's checks.
func (pl *placer) updateChecks(node string, p *peer, reports []protocol.CheckReport) {
	c := pl.coordinator
	old := p.checks
	p.checks = map[string]protocol.CheckReport{}
	for _, r := range reports {
		p.checks[r.Check] = r
		was, known := old[r.Check]
		if known && !was.OK && r.OK {
			pl.recovered.Set(node+" "+r.Check, c.Now)
		}
		if !known || was.OK != r.OK {
			pl.flipped.Set(r.Check, c.Now)
			pl.changed.Set(node+" "+r.Check, c.Now)
		}
	}
	if !maps.Equal(old, p.checks) {
		c.Invalidate()
	}
}
