package prediction

import (
	"cmp"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
)

// afterPrerequisites adjusts x, the prediction for a group in isolation, to the predictions for the group's
// prerequisites.
func (l *loss) afterPrerequisites(g *state.Group, x api.Transition) api.Transition {
	s := l.State
	undecided := l.noQuorum != "" || l.resumes.Operator
	untouched := s.Frozen(g) || len(g.Blocks) > 0
	down := x.What == api.TransitionStop || x.What == api.TransitionStay && g.Owner == ""
	if undecided || untouched || down {
		return x
	}
	for _, prerequisite := range s.Prerequisites(g) {
		prior := l.predict(prerequisite)
		name := prerequisite.Spec.Name
		switch {
		case prior.What == api.TransitionStay && prior.To != "", s.Frozen(prerequisite) && x.What == api.TransitionStay:
		case g.Owner == "" && (prior.What == api.TransitionStay || prior.What == api.TransitionStop):
			return transition(api.TransitionStay, "", "is not running, and would stay stopped")
		case prior.What == api.TransitionStay, prior.What == api.TransitionStop:
			return transition(api.TransitionStop, "", "would be DOWN: it depends on %s, and %s", name, prior.Text)
		case x.What == api.TransitionWait:
		case prior.What == api.TransitionWait:
			x = transition(api.TransitionWait, x.To, "would wait: it depends on %s, and %s", name, prior.Text)
			x.After = prior.After
		default:
			x = l.startsAfter(g, x, prerequisite, prior)
		}
	}
	return x
}

// startsAfter delays x, the prediction for a group, until a prerequisite has started again as prior predicts.
func (l *loss) startsAfter(g *state.Group, x api.Transition, prerequisite *state.Group, prior api.Transition) api.Transition {
	own := *cmp.Or(x.After, &l.resumes)
	theirs := *cmp.Or(prior.After, &l.resumes)
	step := l.Member.Keepalive() + l.Member.Slack()
	stopped := l.resumes.Max + g.Spec.StopBudget() + l.State.DependentsStopTime(g, step,
		map[*state.Group]time.Duration{})
	w := config.Wait{
		Min: own.Min, Fencing: max(own.Fencing, theirs.Fencing),
		Max: max(own.Max, theirs.Max+prerequisite.Spec.StartBudget(), stopped) + step,
	}
	if x.To == g.Owner {
		x = transition(api.TransitionRestart, x.To,
			"would stop on %s, and restart there once %s is running: %s", x.To, prerequisite.Spec.Name, prior.Text)
	} else {
		x = transition(api.TransitionMove, x.To,
			"would start on %s once %s is running: %s", x.To, prerequisite.Spec.Name, prior.Text)
	}
	x.After = &w
	return x
}

// outlook predicts the transitions of all groups of one state, with their effects on each other.
type outlook struct {
	prediction
	known  map[*state.Group]api.Transition // the results so far
	fences map[string][]string             // by group: the nodes that its restart or move would have fenced
}

func (c prediction) newOutlook() outlook {
	return outlook{prediction: c, known: map[*state.Group]api.Transition{}, fences: map[string][]string{}}
}

// predictInOrder extends predictGroup by the effects of the group's prerequisites.
func (o outlook) predictInOrder(g *state.Group) api.Transition {
	x, ok := o.known[g]
	if ok {
		return x
	}
	x = o.predictGroup(g)
	for _, prerequisite := range o.State.Prerequisites(g) {
		if runsAfter(g, x) {
			x = followPrerequisite(g, x, prerequisite, o.predictInOrder(prerequisite))
		}
	}
	if x.What != "" {
		blocked := o.DescribeBlockedStop(g)
		x.Text += blocked
		x.Deferred = blocked != "" || o.State.Frozen(g) && !o.IsOut(g.Owner)
	}
	x.From = g.Owner
	x = o.withRestartability(g, x)
	if x.What == api.TransitionChange {
		x = o.withResourceRestartability(g, x)
	}
	o.known[g] = x
	return x
}

// runsAfter reports whether a group would run after the transition x.
func runsAfter(g *state.Group, x api.Transition) bool {
	return x.What == api.TransitionStart || g.Owner != "" && x.What != api.TransitionStop
}

// predictDeparture returns the move or the stop of a group that the placement p takes from its owner.
func predictDeparture(g *state.Group, p placement.Decision) api.Transition {
	to := cmp.Or(p.Node, p.Wait)
	if to == "" {
		return transition(api.TransitionStop, "", "%s will stop on %s: %s", g.Spec.Name, g.Owner, placement.Summary(p.Reasons))
	}
	reason := cmp.Or(p.MainReason(g.Owner), placement.Summary(p.Reasons))
	return transition(api.TransitionMove, to, "%s will move from %s to %s: %s", g.Spec.Name, g.Owner, to, reason)
}

// followPrerequisite adjusts x, the prediction for a group that would run, to prior, the prediction for a prerequisite.
func followPrerequisite(g *state.Group, x api.Transition, prerequisite *state.Group, prior api.Transition) api.Transition {
	name := g.Spec.Name
	down := prior.What == api.TransitionStop || prior.What == api.TransitionNowhere || prior.Deferred
	down = down || prior.KeptDown || prior.What != "" && len(prerequisite.StoppedResources()) > 0
	disturbed := prior.What == api.TransitionChange && (prerequisite.Change().Disturbs() || len(prerequisite.DueStops()) > 0)
	restarts := prerequisite.Owner == "" || prior.StopsAndStarts() || disturbed
	switch {
	case prior.Deferred && prerequisite.Owner != "": // the prerequisite keeps running for now
	case down && g.Owner == "":
		return transition(api.TransitionNowhere, "",
			"%s cannot start: it depends on %s, which is not running", name, prerequisite.Spec.Name)
	case down:
		x = transition(api.TransitionStop, "",
			"%s will stop on %s: it depends on %s, and %s", name, g.Owner, prerequisite.Spec.Name, prior.Text)
		x.KeptDown = prior.KeptDown
	case restarts && g.Owner != "" && !x.StopsAndStarts():
		return transition(api.TransitionRestart, g.Owner,
			"%s will stop on %s, and restart after %s", name, g.Owner, prerequisite.Spec.Name)
	}
	return x
}
