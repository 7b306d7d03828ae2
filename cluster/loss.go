package cluster

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/placement"
	"haven/config"
)

// loss predicts what follows when one node loses power. Whether, where and after which wait a group
// starts is asked of the rules that decide it. Only the time until they run again is worked out
// here, because that is up to the other nodes. The simulator checks the result (TestWhatIfHolds).
type loss struct {
	prediction
	noQuorum string      // why the others could not decide; empty: they could
	elects   bool        // they need a new coordinator
	resumes  config.Wait // from the loss until a coordinator treats the node as silent

	cause     *string                    // caches fencedFor
	predicted map[*groupState]Transition // caches predict for groups that run after others
}

// lossOf begins the prediction for a node that is present.
func (c *coordinator) lossOf(node string) *loss {
	s, cfg := c.log.state, c.replica.quorumConfig()
	l := &loss{prediction: c.without(node), predicted: map[*groupState]Transition{}}
	voter, left := s.isVoter(s.node(node).RaftID), slices.DeleteFunc(s.remainingVoters(), func(n string) bool { return n == node })
	pair := voter && len(cfg.Voters()) == 2
	l.elects = node == c.node || pair
	// Silence counts from the last answer. A node that takes over allows 2% for the clocks.
	d := c.replica.longestDeadtime() + c.replica.longestDeadtime()/50
	l.resumes = config.Wait{Least: c.replica.longestDeadtime() - c.replica.keepalive(), Most: d + c.replica.slack()}
	if l.elects {
		l.electedAt = c.now
		if slices.ContainsFunc(c.replica.roster.members(), func(n string) bool { return c.presenceOf(n) == silent }) {
			l.resumes.Most += d // a new coordinator waits for every node
		}
	}
	switch {
	case voter && l.admission.spareVoters() < 0 || !slices.ContainsFunc(left, func(n string) bool { return !cfg.IsWitness(n) }):
		l.noQuorum = "there is no majority"
	case pair && cfg.TwoFence():
		if !l.fencer.fenceable(node) {
			l.noQuorum = "it cannot be fenced"
		}
		delay := s.raceDelay(left[0], s.node(left[0]).Boot, node)
		l.resumes.Least, l.resumes.Most = l.resumes.Least+delay, l.resumes.Most+delay+delay/50
		l.resumes.Fencing = config.FencingTime(s.devicesOf(node))
		l.resumes.Operator, l.lostOff = l.resumes.Fencing == 0, true
	case l.elects && !pair:
		// The voter that campaigns last may be the only one with the newest entry.
		l.resumes.Most += time.Duration(cfg.Rank(left[len(left)-1])) * c.replica.pace() / 4
	}
	return l
}

// predict predicts what happens to a group.
func (l *loss) predict(g *groupState) Transition {
	x, known := l.predicted[g]
	if known {
		return x
	}
	if g.Owner == "" || g.Owner == l.lost {
		x = l.orphaned(g)
	} else {
		x = l.bystander(g)
	}
	x = l.withDatabase(g, l.afterPrerequisites(g, x))
	x.Group, x.From, x.Text = g.Group.Name, g.Owner, g.Group.Name+" "+x.Text
	if x.After != nil && !x.After.Operator {
		x.Within = x.After.Most + x.After.Fencing + g.Group.StartBudget()
	}
	if len(g.Group.After) > 0 {
		l.predicted[g] = x
	}
	return x
}

// place is placement without the lost node. If only failures keep the group down, it makes the
// retries that would follow, and returns their pauses.
func (l *loss) place(g *groupState) (p placement.Decision, pause time.Duration) {
	try, tries := g, 0
	if !l.elects {
		tries = l.placer.retries[g.Group.Name].count()
	}
	for ; ; tries++ {
		p = l.placer.place(try)
		node := try.nextRetry(p, tries)
		if node == "" {
			return l.unexplained(p), pause
		}
		next := *try
		try, next.Failures = &next, slices.Clone(next.Failures)
		try.clearFailures("", node)
		pause += retryPause(tries) + retryPause(tries)/50 + l.replica.slack()
	}
}

// unexplained takes the reason about the lost node out of a decision: the loss needs no explanation.
func (l *loss) unexplained(p placement.Decision) placement.Decision {
	p.Reasons = slices.DeleteFunc(slices.Clone(p.Reasons), func(r Reason) bool { return r.Node == l.lost })
	return p
}

// yields predicts what happens to a group that has to leave its owner to one that must be apart from it.
func (l *loss) yields(g *groupState, p placement.Decision) Transition {
	taker := l.log.state.Groups[p.YieldsTo]
	switch {
	case taker.Owner == l.lost && l.orphaned(taker).What == TransitionWait:
		return would(TransitionStay, g.Owner, "would stay on %s until %s, which must be apart from it, can start there", g.Owner, p.YieldsTo)
	case p.Node == "":
		return would(TransitionStop, "", "would stop on %s: %s", g.Owner, placement.Summary(l.unexplained(p).Reasons))
	}
	return would(TransitionMove, p.Node, "would start on %s: %s", p.Node, p.On(g.Owner).Text)
}

// afterApart adds the stops of the groups that have to leave a node before a group starts there.
func (l *loss) afterApart(g *groupState, x Transition) Transition {
	for _, name := range l.log.state.apartFrom(g.Group.Name) {
		if other := l.log.state.Groups[name]; x.What == TransitionMove && other.Owner == x.To {
			x.After.Most += other.Group.StopBudget() + l.replica.slack()
			x.Text += fmt.Sprintf(", and after %s has stopped there", name)
		}
	}
	return x
}

// bystander predicts what happens to a group whose owner stays up.
func (l *loss) bystander(g *groupState) Transition {
	owner, grace := g.Owner, config.Span(l.replica.longestGrace().Round(100*time.Millisecond))
	lapses := !l.log.state.frozen(g) && !g.survivesLapse(l.replica.quorumConfig(), owner)
	var p placement.Decision
	if l.noQuorum == "" && !l.log.state.frozen(g) && len(g.Blocks) == 0 {
		p = l.placer.place(g)
	}
	switch {
	case p.YieldsTo != "":
		return l.yields(g, p)
	case l.noQuorum != "" && lapses:
		return would(TransitionStop, "", "would stop on %s after %s: without %s %s", owner, grace, l.lost, l.noQuorum)
	case l.lostOff && lapses && l.resumes.Operator:
		return l.startsOn(owner, l.resumes, "")
	case l.lostOff && lapses:
		x := would(TransitionRestart, owner, "would stop on %s after %s, unless %s is fenced by then, and start again after %s",
			owner, grace, l.lost, l.resumes)
		x.After = &config.Wait{Least: l.resumes.Least, Most: l.resumes.Most + g.Group.StopBudget(), Fencing: l.resumes.Fencing}
		return x
	case p.Node != "" && p.Node != owner:
		return would(TransitionMove, p.Node, "would start on %s: %s", p.Node, p.Why(owner))
	}
	return would(TransitionStay, owner, "would stay on %s", owner)
}

// orphaned predicts what happens to a group that would have no owner that answers.
//
//nolint:gocyclo // a list of cases in their order
func (l *loss) orphaned(g *groupState) Transition {
	s := l.log.state
	p, pause := l.place(g)
	switch {
	case g.Owner == "" && (p.Node == "" || l.noQuorum != "" || s.frozen(g) || len(g.Blocks) > 0):
		return would(TransitionStay, "", "does not run, and would stay stopped")
	case s.frozen(g):
		return would(TransitionStop, "", "would run nowhere until %s is back: %s", l.lost, s.frozenBy(g))
	case l.noQuorum != "":
		return would(TransitionStop, "", "would run nowhere until %s is back: without it %s", l.lost, l.noQuorum)
	case slices.ContainsFunc(g.Blocks, func(b BlockingFailure) bool { return b.Node != l.lost || !b.Fence && !l.lostOff }):
		return would(TransitionStop, "", "would run nowhere: %s (check that node, then `haven resource cleanup %s`)", g.describeBlock(g.Blocks[0]), g.Group.Name)
	case p.Node == "" && p.Wait == "" && len(p.Reasons) == 0:
		return would(TransitionStop, "", "would run nowhere: it has no other node")
	case p.Node == "" && p.Wait == "":
		return would(TransitionStop, "", "would run nowhere: %s", placement.Summary(p.Reasons))
	case p.Node == "":
		return would(TransitionWait, "", "would wait for %s: %s", p.Wait, placement.Summary(p.Reasons))
	}
	x := l.failover(g, p.Node)
	if g.Owner == "" && x.What == TransitionMove {
		x.After.Least = 0 // it may not have to wait for the lost node
		x.Text = fmt.Sprintf("would start on %s after %s", p.Node, x.After)
	}
	if pause > 0 && x.What == TransitionMove {
		x.After.Most += pause
		x.Text = fmt.Sprintf("would be retried on %s after %s; it has failed there before", p.Node, x.After)
	}
	x = l.afterApart(g, x)
	if why := l.linkProblem(g, p.Node); why != "" && x.What == TransitionMove {
		x.Text += ", but would not work there: " + why
	}
	return x
}

// failover predicts when a group would be granted to target.
func (l *loss) failover(g *groupState, target string) Transition {
	name := g.Group.Name
	stoppedOn := func(node string) (config.Wait, bool) {
		d, ok := l.until(func() bool { ok, _ := l.notElsewhere(name, g, node, l.required(g)); return ok })
		return l.after(d), ok
	}
	others := l.resumes
	for _, n := range l.mightRun(name, g) {
		if n == target || n == l.lost {
			continue
		}
		w, ok := stoppedOn(n)
		if !ok && l.needsFencing(n, l.required(g)) { // it has been silent for a while, and was in no group's way
			w = l.fenced(n, name)
			ok = !w.Operator
		}
		if !ok {
			return would(TransitionWait, target, "would wait, and then start on %s: %s is not known to have stopped it", target, n)
		}
		others.Most, others.Fencing = max(others.Most, w.Most), max(others.Fencing, w.Fencing)
	}
	starts := func(w config.Wait, note string) Transition {
		w.Most, w.Fencing = max(w.Most, others.Most), max(w.Fencing, others.Fencing)
		return l.startsOn(target, w, note)
	}
	w, ok := stoppedOn(l.lost)
	if ok && w == l.resumes {
		return starts(w, "")
	}
	group := l.fencedFor()
	switch off := l.fenced(l.lost, group); {
	case group == name:
		return starts(off, "")
	case group != "" && !ok:
		return starts(off, fmt.Sprintf(", when %s has been fenced for %s", l.lost, group))
	case group != "" && !off.Operator && off.Least < w.Least:
		w.Least = off.Least
		return starts(w, fmt.Sprintf(", as soon as %s has been fenced for %s or must have stopped it", l.lost, group))
	case ok:
		return starts(w, "")
	case l.required(g) == config.RequiresQuorum && l.log.state.node(l.lost).Watchdog == 0:
		return starts(config.Wait{Operator: true}, " (it has no armed watchdog)")
	}
	return starts(config.Wait{Operator: true}, "")
}

// startsOn is the start of a group on a node after a wait.
func (l *loss) startsOn(node string, w config.Wait, note string) Transition {
	x := would(TransitionMove, node, "would start on %s after %s%s", node, w, note)
	if w.Operator {
		x = would(TransitionWait, node, "would wait, and start on %s when you have made sure that %s is off%s: haven node confirm-fenced %[2]s",
			node, l.lost, note)
	}
	x.After = &w
	return x
}

// after returns the time from the loss until a rule holds that waits for d after the lost node's last
// answer, or after the election.
func (l *loss) after(d time.Duration) config.Wait {
	w := l.resumes
	if d > 0 && l.elects {
		w.Least, w.Most = w.Least+d-d/50, w.Most+d
	} else if d > 0 {
		w.Least, w.Most = max(w.Least, d-d/50-l.replica.keepalive()), max(w.Most, d+l.replica.slack())
	}
	return w
}

// fencedFor returns the first group that would have the lost node fenced, or "". That frees the
// other groups too.
func (l *loss) fencedFor() string {
	s := l.log.state
	if l.cause == nil {
		l.cause = new(string)
		for _, g := range s.groups() {
			if g.Owner != "" && g.Owner != l.lost || s.frozen(g) || !l.needsFencing(l.lost, l.required(g)) {
				continue
			}
			if p, _ := l.place(g); p.Node != "" && slices.Contains(l.mightRun(g.Group.Name, g), l.lost) {
				*l.cause = g.Group.Name
				break
			}
		}
	}
	return *l.cause
}

// fenced returns when a silent node would count as fenced, if a group waits for that.
func (l *loss) fenced(node, group string) config.Wait {
	s, w := l.log.state, l.resumes
	l.fencer.markForFencing(node, group)
	if l.fencer.fenceable(node) {
		w.Fencing = config.FencingTime(s.devicesOf(node))
	}
	w.Operator = w.Fencing == 0
	if d, ok := l.until(func() bool { return l.fencer.resetByWatchdog(node, s.node(node)) }); ok {
		reset := l.after(d)
		if !w.Operator {
			reset.Least = w.Least // whichever finishes first
		}
		return reset
	}
	return w
}
