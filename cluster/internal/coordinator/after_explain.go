package coordinator

import (
	"cmp"
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
)

// explainAfter returns the prerequisite that a group waits for, or the dependents. p is its placement.
func (c *Coordinator) explainAfter(g *state.Group, p placement.Decision) (why []api.Reason) {
	switch {
	case g.Interrupted != "" && c.ownersReport(g).State != "":
		why = append(why, api.Reason{Code: placement.ReasonInterrupted, Text: "it is to be stopped: " + g.Interrupted})
	case p.Node == "" || c.ownersReport(g).State == api.GroupRunning:
	default:
		if first := c.awaitedBy(g); first != nil {
			why = append(why, api.Reason{Code: placement.ReasonWaitingAfter, Text: "it runs after " + first.Spec.Name + ", which " + c.whyAwaited(first)})
		}
	}
	if len(c.Log.State.Dependents(g)) == 0 || c.whyStopped(g, p) == "" {
		return why
	}
	for _, l := range c.pendingStops(g, p) {
		if l.node != "" {
			why = append(why, c.explainPendingStop(l))
		}
	}
	return why
}

func (c *Coordinator) whyAwaited(first *state.Group) string {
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

func (c *Coordinator) explainPendingStop(l pendingStop) api.Reason {
	name := l.group.Spec.Name
	r := api.Reason{Code: placement.ReasonWaitingDependent, Text: fmt.Sprintf("%s runs after it, and must stop on %s first", name, l.node)}
	switch blocks := l.group.Blocks; {
	case l.frozen:
		r.Code, r.Text = placement.ReasonHeldUp, r.Text+", but "+c.Log.State.FrozenBy(l.group)
	case len(blocks) > 0 && !blocks[0].Fence:
		r.Code, r.Text = placement.ReasonHeldUp, r.Text+", but "+l.group.DescribeBlock(blocks[0])
		return r.Until("haven resource cleanup %s", name)
	case len(blocks) > 0:
		r.Text += ", but " + l.group.DescribeBlock(blocks[0])
	case l.silent:
		r.Text += ", but that node is silent"
	}
	return r
}

// afterPrerequisites corrects x, the prediction for a group by itself, by that for the groups that it runs after.
func (l *Loss) afterPrerequisites(g *state.Group, x api.Transition) api.Transition {
	s := l.Log.State
	undecided := l.noQuorum != "" || l.resumes.Operator
	untouched := s.Frozen(g) || len(g.Blocks) > 0
	down := x.What == api.TransitionStop || x.What == api.TransitionStay && g.Owner == ""
	if undecided || untouched || down {
		return x
	}
	for _, first := range s.Prerequisites(g) {
		y := l.predict(first)
		name := first.Spec.Name
		switch {
		case y.What == api.TransitionStay && y.To != "", s.Frozen(first) && x.What == api.TransitionStay:
		case g.Owner == "" && (y.What == api.TransitionStay || y.What == api.TransitionStop):
			return would(api.TransitionStay, "", "does not run, and would stay stopped")
		case y.What == api.TransitionStay, y.What == api.TransitionStop:
			return would(api.TransitionStop, "", "would run nowhere: it runs after %s, and %s", name, y.Text)
		case x.What == api.TransitionWait:
		case y.What == api.TransitionWait:
			x = would(api.TransitionWait, x.To, "would wait: it runs after %s, and %s", name, y.Text)
			x.After = y.After
		default:
			x = l.startsAfter(g, x, first, y)
		}
	}
	return x
}

// startsAfter delays x, the prediction for a group, until a prerequisite has started again as y says.
func (l *Loss) startsAfter(g *state.Group, x api.Transition, first *state.Group, y api.Transition) api.Transition {
	own := *cmp.Or(x.After, &l.resumes)
	theirs := *cmp.Or(y.After, &l.resumes)
	step := l.consensus.Keepalive() + l.consensus.Slack()
	stopped := l.resumes.Max + g.Spec.StopBudget() + l.Log.State.DependentsStopTime(g, step, map[*state.Group]time.Duration{})
	w := config.Wait{Min: own.Min, Fencing: max(own.Fencing, theirs.Fencing),
		Max: max(own.Max, theirs.Max+first.Spec.StartBudget(), stopped) + step}
	if x.To == g.Owner {
		x = would(api.TransitionRestart, x.To, "would stop on %s, and start there again when %s runs: %s", x.To, first.Spec.Name, y.Text)
	} else {
		x = would(api.TransitionMove, x.To, "would start on %s when %s runs: %s", x.To, first.Spec.Name, y.Text)
	}
	x.After = &w
	return x
}

// nextInOrder extends predictGroup by the effects of the group's prerequisites. known caches the results so far.
func (c prediction) nextInOrder(g *state.Group, known map[*state.Group]api.Transition) api.Transition {
	x, ok := known[g]
	if ok {
		return x
	}
	name := g.Spec.Name
	x = c.next(g)
	for _, first := range c.Log.State.Prerequisites(g) {
		runs := x.What == api.TransitionStart || g.Owner != "" && x.What != api.TransitionStop
		if !runs || c.Log.State.Frozen(first) && first.Owner != "" {
			continue
		}
		y := c.nextInOrder(first, known)
		down := y.What == api.TransitionStop || y.What == api.TransitionNowhere
		disturbed := y.What == api.TransitionChange && first.Change().Disturbs()
		restarts := first.Owner == "" || y.StopsAndStarts() || disturbed
		switch {
		case down && g.Owner == "":
			x = would(api.TransitionNowhere, "", "%s starts nowhere: it runs after %s, which does not run", name, first.Spec.Name)
		case down:
			x = would(api.TransitionStop, "", "%s stops on %s: it runs after %s, and %s", name, g.Owner, first.Spec.Name, y.Text)
		case restarts && g.Owner != "" && !x.StopsAndStarts():
			x = would(api.TransitionRestart, g.Owner, "%s is stopped on %s, and started again after %s", name, g.Owner, first.Spec.Name)
		}
	}
	if x.What != "" {
		x.Text += c.butHeldUp(g)
	}
	known[g] = x
	return x
}

// butHeldUp returns a clause about the dependent that would hold up a stop of the group, or "".
func (c prediction) butHeldUp(g *state.Group) string {
	if len(c.Log.State.Dependents(g)) == 0 {
		return ""
	}
	if p := c.Placer.place(g); c.whyStopped(g, p) != "" {
		for _, l := range c.pendingStops(g, p) {
			if l.stuck() {
				return "; but " + c.explainPendingStop(l).Text
			}
		}
	}
	return ""
}
