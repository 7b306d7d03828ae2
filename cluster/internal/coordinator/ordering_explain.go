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
func (c *Coordinator) explainAfter(g *state.Group, p placement.Decision) (reasons []api.Reason) {
	switch {
	case g.Interrupted != "" && c.ownersReport(g).State != "":
		reasons = append(reasons, api.Reason{
			Code: placement.ReasonInterrupted,
			Text: "it must be stopped: " + g.Interrupted,
		})
	case p.Node == "" || c.ownersReport(g).State == api.GroupRunning:
	default:
		if first := c.awaitedPrerequisite(g); first != nil {
			reasons = append(reasons, api.Reason{
				Code: placement.ReasonWaitingAfter,
				Text: "it depends on " + first.Spec.Name + ", which " + c.whyAwaited(first),
			})
		}
	}
	if len(c.log.State.Dependents(g)) == 0 || c.whyStopped(g, p) == "" {
		return reasons
	}
	for _, stop := range c.pendingStops(g, p) {
		if stop.node != "" {
			reasons = append(reasons, c.explainPendingStop(stop))
		}
	}
	return reasons
}

func (c *Coordinator) whyAwaited(first *state.Group) string {
	switch {
	case c.whyDown(first) != "":
		return "is not running"
	case !c.reportedRunning(first):
		return "is not confirmed to be running"
	case c.ownersReport(first).AwaitHooks:
		return "is still running its hooks"
	}
	return "is about to stop"
}

func (c *Coordinator) explainPendingStop(stop pendingStop) api.Reason {
	name := stop.group.Spec.Name
	r := api.Reason{
		Code: placement.ReasonWaitingDependent,
		Text: fmt.Sprintf("%s depends on it, and must stop on %s first", name, stop.node),
	}
	switch blocks := stop.group.Blocks; {
	case stop.frozen:
		r.Code = placement.ReasonHeldUp
		r.Text = r.Text + ", but " + c.log.State.FrozenBy(stop.group)
	case len(blocks) > 0 && !blocks[0].Fence:
		r.Code = placement.ReasonHeldUp
		r.Text = r.Text + ", but " + stop.group.DescribeBlock(blocks[0])
		return r.Until("haven resource cleanup %s", name)
	case len(blocks) > 0:
		r.Text += ", but " + stop.group.DescribeBlock(blocks[0])
	case stop.silent:
		r.Text += ", but that node is unresponsive"
	}
	return r
}

// afterPrerequisites corrects x, the prediction for a group by itself, by that for the groups that it runs after.
func (l *loss) afterPrerequisites(g *state.Group, x api.Transition) api.Transition {
	s := l.log.State
	undecided := l.noQuorum != "" || l.resumes.Operator
	untouched := s.Frozen(g) || len(g.Blocks) > 0
	down := x.What == api.TransitionStop || x.What == api.TransitionStay && g.Owner == ""
	if undecided || untouched || down {
		return x
	}
	for _, first := range s.Prerequisites(g) {
		prior := l.predict(first)
		name := first.Spec.Name
		switch {
		case prior.What == api.TransitionStay && prior.To != "", s.Frozen(first) && x.What == api.TransitionStay:
		case g.Owner == "" && (prior.What == api.TransitionStay || prior.What == api.TransitionStop):
			return transition(api.TransitionStay, "", "is not running, and would stay stopped")
		case prior.What == api.TransitionStay, prior.What == api.TransitionStop:
			return transition(api.TransitionStop, "", "would be DOWN: it depends on %s, and %s", name, prior.Text)
		case x.What == api.TransitionWait:
		case prior.What == api.TransitionWait:
			x = transition(api.TransitionWait, x.To, "would wait: it depends on %s, and %s", name, prior.Text)
			x.After = prior.After
		default:
			x = l.startsAfter(g, x, first, prior)
		}
	}
	return x
}

// startsAfter delays x, the prediction for a group, until a prerequisite has started again as y says.
func (l *loss) startsAfter(g *state.Group, x api.Transition, first *state.Group, prior api.Transition) api.Transition {
	own := *cmp.Or(x.After, &l.resumes)
	theirs := *cmp.Or(prior.After, &l.resumes)
	step := l.consensus.Keepalive() + l.consensus.Slack()
	stopped := l.resumes.Max + g.Spec.StopBudget() + l.log.State.DependentsStopTime(g, step,
		map[*state.Group]time.Duration{})
	w := config.Wait{
		Min: own.Min, Fencing: max(own.Fencing, theirs.Fencing),
		Max: max(own.Max, theirs.Max+first.Spec.StartBudget(), stopped) + step,
	}
	if x.To == g.Owner {
		x = transition(api.TransitionRestart, x.To,
			"would stop on %s, and restart there once %s is running: %s", x.To, first.Spec.Name, prior.Text)
	} else {
		x = transition(api.TransitionMove, x.To,
			"would start on %s once %s is running: %s", x.To, first.Spec.Name, prior.Text)
	}
	x.After = &w
	return x
}

// predictInOrder extends predictGroup by the effects of the group's prerequisites. known caches the results so far.
func (c prediction) predictInOrder(g *state.Group, known map[*state.Group]api.Transition) api.Transition {
	x, ok := known[g]
	if ok {
		return x
	}
	x = c.predictGroup(g)
	for _, first := range c.log.State.Prerequisites(g) {
		runs := x.What == api.TransitionStart || g.Owner != "" && x.What != api.TransitionStop
		if runs {
			x = followPrerequisite(g, x, first, c.predictInOrder(first, known))
		}
	}
	if x.What != "" {
		blocked := c.describeBlockedStop(g)
		x.Text += blocked
		x.Deferred = blocked != "" || c.log.State.Frozen(g) && !c.isOut(g.Owner)
	}
	known[g] = x
	return x
}

// followPrerequisite corrects x, the prediction for a group that would run, by prior, that for its prerequisite first.
func followPrerequisite(g *state.Group, x api.Transition, first *state.Group, prior api.Transition) api.Transition {
	name := g.Spec.Name
	down := prior.What == api.TransitionStop || prior.What == api.TransitionNowhere || prior.Deferred
	disturbed := prior.What == api.TransitionChange && first.Change().Disturbs()
	restarts := first.Owner == "" || prior.StopsAndStarts() || disturbed
	switch {
	case prior.Deferred && first.Owner != "": // it keeps running for now
	case down && g.Owner == "":
		return transition(api.TransitionNowhere, "",
			"%s cannot start: it depends on %s, which is not running", name, first.Spec.Name)
	case down:
		return transition(api.TransitionStop, "",
			"%s will stop on %s: it depends on %s, and %s", name, g.Owner, first.Spec.Name, prior.Text)
	case restarts && g.Owner != "" && !x.StopsAndStarts():
		return transition(api.TransitionRestart, g.Owner,
			"%s will stop on %s, and restart after %s", name, g.Owner, first.Spec.Name)
	}
	return x
}

// describeBlockedStop returns a clause about the dependent that would hold up a stop of the group, or "".
func (c prediction) describeBlockedStop(g *state.Group) string {
	if len(c.log.State.Dependents(g)) == 0 {
		return ""
	}
	if p := c.placer.place(g); c.whyStopped(g, p) != "" {
		for _, stop := range c.pendingStops(g, p) {
			if stop.stuck() {
				return "; but " + c.explainPendingStop(stop).Text
			}
		}
	}
	return ""
}
