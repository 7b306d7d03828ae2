package cluster

import (
	"cmp"
	"fmt"
	"time"

	"haven/cluster/placement"
	"haven/config"
)

// What the status, what-if and a dry run say about after.

// explainAfter returns the prerequisite that a group waits for, or the dependents. p is its placement.
func (c *coordinator) explainAfter(g *groupState, p placement.Decision) (why []Reason) {
	switch {
	case g.Interrupted != "" && c.ownersReport(g).State != "":
		why = append(why, Reason{Code: placement.ReasonInterrupted, Text: "it is to be stopped: " + g.Interrupted})
	case p.Node == "" || c.ownersReport(g).State == GroupRunning:
	default:
		if first := c.awaitedBy(g); first != nil {
			why = append(why, Reason{Code: placement.ReasonWaitingAfter, Text: "it runs after " + first.Group.Name + ", which " + c.whyAwaited(first)})
		}
	}
	if len(c.log.state.dependents(g)) == 0 || c.whyStopped(g, p) == "" {
		return why
	}
	for _, l := range c.pendingStops(g, p) {
		if l.node != "" {
			why = append(why, c.explainPendingStop(l))
		}
	}
	return why
}

func (c *coordinator) whyAwaited(first *groupState) string {
	switch {
	case c.knownDown(first) != "":
		return "does not run"
	case !c.reportedRunning(first):
		return "is not known to run"
	case c.ownersReport(first).AwaitHooks:
		return "still runs its hooks"
	}
	return "is about to stop"
}

func (c *coordinator) explainPendingStop(l pendingStop) Reason {
	name := l.group.Group.Name
	r := Reason{Code: placement.ReasonWaitingDependent, Text: fmt.Sprintf("%s runs after it, and must stop on %s first", name, l.node)}
	switch blocks := l.group.Blocks; {
	case l.frozen:
		r.Code, r.Text = placement.ReasonHeldUp, r.Text+", but "+c.log.state.frozenBy(l.group)
	case len(blocks) > 0 && !blocks[0].Fence:
		r.Code, r.Text = placement.ReasonHeldUp, r.Text+", but "+l.group.describeBlock(blocks[0])
		return r.Until("haven resource cleanup %s", name)
	case len(blocks) > 0:
		r.Text += ", but " + l.group.describeBlock(blocks[0])
	case l.silent:
		r.Text += ", but that node is silent"
	}
	return r
}

// afterPrerequisites corrects x, the prediction for a group by itself, by that for the groups that it runs after.
func (l *loss) afterPrerequisites(g *groupState, x Transition) Transition {
	s := l.log.state
	undecided := l.noQuorum != "" || l.resumes.Operator
	if undecided || s.frozen(g) || len(g.Blocks) > 0 || x.What == TransitionStop || x.What == TransitionStay && g.Owner == "" {
		return x
	}
	for _, first := range s.prerequisites(g) {
		y, name := l.predict(first), first.Group.Name
		switch {
		case y.What == TransitionStay && y.To != "", s.frozen(first) && x.What == TransitionStay:
		case g.Owner == "" && (y.What == TransitionStay || y.What == TransitionStop):
			return would(TransitionStay, "", "does not run, and would stay stopped")
		case y.What == TransitionStay, y.What == TransitionStop:
			return would(TransitionStop, "", "would run nowhere: it runs after %s, and %s", name, y.Text)
		case x.What == TransitionWait:
		case y.What == TransitionWait:
			x = would(TransitionWait, x.To, "would wait: it runs after %s, and %s", name, y.Text)
			x.After = y.After
		default:
			x = l.startsAfter(g, x, first, y)
		}
	}
	return x
}

// startsAfter delays x, the prediction for a group, until a prerequisite has started again as y says.
func (l *loss) startsAfter(g *groupState, x Transition, first *groupState, y Transition) Transition {
	own, theirs := *cmp.Or(x.After, &l.resumes), *cmp.Or(y.After, &l.resumes)
	step := l.replica.keepalive() + l.replica.slack()
	stopped := l.resumes.Most + g.Group.StopBudget() + l.log.state.dependentsStopTime(g, step, map[*groupState]time.Duration{})
	w := config.Wait{Least: own.Least, Fencing: max(own.Fencing, theirs.Fencing),
		Most: max(own.Most, theirs.Most+first.Group.StartBudget(), stopped) + step}
	if x.To == g.Owner {
		x = would(TransitionRestart, x.To, "would stop on %s, and start there again when %s runs: %s", x.To, first.Group.Name, y.Text)
	} else {
		x = would(TransitionMove, x.To, "would start on %s when %s runs: %s", x.To, first.Group.Name, y.Text)
	}
	x.After = &w
	return x
}

// nextInOrder is next with the effects of after. known has the results so far.
func (c prediction) nextInOrder(g *groupState, known map[*groupState]Transition) Transition {
	x, ok := known[g]
	if ok {
		return x
	}
	name := g.Group.Name
	x = c.next(g)
	for _, first := range c.log.state.prerequisites(g) {
		runs := x.What == TransitionStart || g.Owner != "" && x.What != TransitionStop
		if !runs || c.log.state.frozen(first) && first.Owner != "" {
			continue
		}
		y := c.nextInOrder(first, known)
		down := y.What == TransitionStop || y.What == TransitionNowhere
		restarts := first.Owner == "" || y.stopsAndStarts() || y.What == TransitionChange && first.change().disturbs()
		switch {
		case down && g.Owner == "":
			x = would(TransitionNowhere, "", "%s starts nowhere: it runs after %s, which does not run", name, first.Group.Name)
		case down:
			x = would(TransitionStop, "", "%s stops on %s: it runs after %s, and %s", name, g.Owner, first.Group.Name, y.Text)
		case restarts && g.Owner != "" && !x.stopsAndStarts():
			x = would(TransitionRestart, g.Owner, "%s is stopped on %s, and started again after %s", name, g.Owner, first.Group.Name)
		}
	}
	if x.What != "" {
		x.Text += c.butHeldUp(g)
	}
	known[g] = x
	return x
}

// butHeldUp returns a clause about the dependent that would hold up a stop of the group, or "".
func (c prediction) butHeldUp(g *groupState) string {
	if len(c.log.state.dependents(g)) == 0 {
		return ""
	}
	if p := c.placer.place(g); c.whyStopped(g, p) != "" {
		for _, l := range c.pendingStops(g, p) {
			if l.stuck() {
				return "; but " + c.explainPendingStop(l).Text
			}
		}
	}
	return ""
}

func (x Transition) stopsAndStarts() bool {
	return x.What == TransitionMove || x.What == TransitionRestart
}
