package prediction

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/database"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
)

// loss predicts what follows when one node loses power. The coordinator's own rules say whether a group starts, where,
// and after which wait. This type only estimates how long the survivors need before a coordinator can apply those rules.
// The simulator checks the result (TestWhatIfHolds).
type loss struct {
	coordinator.Sandbox
	lost     string
	fenced   bool        // the survivor fences the lost node before deciding anything
	noQuorum string      // why the survivors could not decide; empty if they could
	elects   bool        // the survivors need a new coordinator
	resumes  config.Wait // from the loss until a coordinator treats the node as silent
	// headStart is how long before the end of resumes the new coordinator may be elected.
	headStart time.Duration

	cause     *string                         // caches fencedFor
	predicted map[*state.Group]api.Transition // caches predict
}

// predictLoss begins the prediction for a node that is present.
func predictLoss(c coordinator.Rules, node string) *loss {
	s := c.State
	cfg := c.Member.Config()
	l := &loss{Sandbox: c.Without(node), lost: node, predicted: map[*state.Group]api.Transition{}}
	leader, cutOff := c.CutOffWithout(node)
	l.AssumeCutOff(cutOff)
	voter := s.IsVoter(s.Node(node).RaftID)
	pair := voter && len(cfg.Voters()) == 2
	remainingVoters := slices.DeleteFunc(cfg.Voters(), func(n string) bool {
		lacksVote := !pair && !s.IsVoter(s.Node(n).RaftID)
		return n == node || lacksVote
	})
	l.elects = leader != c.Self || pair

	// Silence counts from the last answer. A node that takes over allows 2% for the clocks.
	d := c.Member.LongestDeadtime() + c.Member.LongestDeadtime()/50
	l.resumes = config.Wait{Min: c.Member.LongestDeadtime() - c.Member.Keepalive(), Max: d + c.Member.Slack()}
	if l.elects {
		l.AssumeElection()
		isSilent := func(n string) bool { return c.PresenceOf(n) == coordinator.Silent }
		if slices.ContainsFunc(c.Member.NodeNames(), isSilent) {
			l.resumes.Max += d // a new coordinator waits for every node
		}
	}

	onlyWitnessesLeft := !slices.ContainsFunc(remainingVoters, func(n string) bool { return !cfg.IsWitness(n) })
	switch {
	case len(cutOff) > 0 && l.SpareVoters() < 0:
		l.noQuorum = fmt.Sprintf("there is no quorum, because %s cannot reach %s", leader, phrase.And(cutOff))
	case voter && l.SpareVoters() < 0 || onlyWitnessesLeft:
		l.noQuorum = "there is no quorum"
	case pair && cfg.UsesTwoNodeFencing():
		if !l.IsFenceable(node) {
			l.noQuorum = "there is no quorum, because " + node + " cannot be fenced"
		}
		delay := c.Member.RaceDelay(remainingVoters[0], s.Node(remainingVoters[0]).Boot, node)
		l.resumes.Min += delay
		l.resumes.Max += delay + delay/50
		l.resumes.Fencing = config.FencingTime(s.DevicesOf(node))
		l.resumes.Operator = l.resumes.Fencing == 0
		l.fenced = true
		l.AssumeFenced()
	case l.elects && !pair:
		l.headStart = c.Member.Deadtime() - c.Member.CampaignDelay()
		// The voter that campaigns last may be the only one with the newest entry.
		l.resumes.Max += time.Duration(cfg.Rank(remainingVoters[len(remainingVoters)-1])) * c.Member.Pace() / 4
	}
	return l
}

// predict predicts what happens to a group.
func (l *loss) predict(g *state.Group) api.Transition {
	x, known := l.predicted[g]
	if known {
		return x
	}
	if g.Owner == "" || g.Owner == l.lost {
		x = l.predictOrphan(g)
	} else {
		x = l.predictBystander(g)
	}
	x = l.withDatabase(g, l.afterPrerequisites(g, x))
	x = l.withRisks(g, x)
	x.Group = g.Spec.Name
	x.From = g.Owner
	x.Text = g.Spec.Name + " " + x.Text
	if x.After != nil && !x.After.Operator {
		x.Within = x.After.Max + x.After.Fencing + g.Spec.StartBudget()
	}
	l.predicted[g] = x
	return x
}

// place returns the placement of a group without the lost node. If only failures keep the group down, place simulates the
// retries that would follow, and returns the sum of the pauses between them.
func (l *loss) place(g *state.Group) (p placement.Decision, pause time.Duration) {
	trial, tries := g, 0
	if !l.elects {
		tries = l.Retries(g)
	}
	for ; ; tries++ {
		p = l.Place(trial)
		node := trial.NextRetry(p, tries)
		if node == "" {
			return l.omitLostNode(p), pause
		}
		next := *trial
		next.Failures = slices.Clone(next.Failures)
		trial = &next
		trial.ClearFailures("", node)
		pause += l.RetryBackoff(tries) + l.RetryBackoff(tries)/50 + l.Member.Slack()
	}
}

// omitLostNode takes the reason about the lost node out of a decision: the loss needs no explanation.
func (l *loss) omitLostNode(p placement.Decision) placement.Decision {
	p.Reasons = slices.DeleteFunc(slices.Clone(p.Reasons), func(r api.Reason) bool { return r.Node == l.lost })
	return p
}

// predictYield predicts what happens to a group that has to give up its node to another group, because the two must be
// kept apart.
func (l *loss) predictYield(g *state.Group, p placement.Decision) api.Transition {
	taker := l.State.Groups[p.YieldsTo]
	switch {
	case taker.Owner == l.lost && l.predictOrphan(taker).What == api.TransitionWait:
		return transition(api.TransitionStay, g.Owner,
			"would stay on %s until %s, which must not share a node with it, can start there", g.Owner, p.YieldsTo)
	case p.Node == "":
		return transition(api.TransitionStop, "",
			"would stop on %s: %s", g.Owner, placement.Summary(l.omitLostNode(p).Reasons))
	}
	return transition(api.TransitionMove, p.Node, "would start on %s: %s", p.Node, p.On(g.Owner).Text)
}

// afterApart extends the wait in x by the stops of the groups that must leave the target node before g can start.
func (l *loss) afterApart(g *state.Group, x api.Transition) api.Transition {
	for _, name := range l.State.ApartFrom(g.Spec.Name) {
		if other := l.State.Groups[name]; x.What == api.TransitionMove && other.Owner == x.To {
			x.After.Max += other.Spec.StopBudget() + l.Member.Slack()
			x.Text += fmt.Sprintf(", and after %s has stopped there", name)
		}
	}
	return x
}

// predictBystander predicts what happens to a group whose owner stays up.
func (l *loss) predictBystander(g *state.Group) api.Transition {
	owner := g.Owner
	grace := config.FormatDuration(l.Member.LongestGrace().Round(100 * time.Millisecond))
	stopsOnExpiry := !l.State.Frozen(g) && !g.SurvivesLeaseExpiry(l.State, owner)
	var p placement.Decision
	if l.noQuorum == "" && !l.State.Frozen(g) && len(g.Blocks) == 0 {
		p = l.Place(g)
	}
	switch {
	case p.YieldsTo != "":
		return l.predictYield(g, p)
	case l.noQuorum != "" && stopsOnExpiry:
		return transition(api.TransitionStop, "",
			"would stop on %s after %s: without %s %s", owner, grace, l.lost, l.noQuorum)
	case l.fenced && stopsOnExpiry && l.resumes.Operator:
		return l.startsOn(owner, l.resumes, "")
	case l.fenced && stopsOnExpiry:
		x := transition(api.TransitionRestart, owner,
			"would stop on %s after %s, unless %s is fenced by then, and restart after %s",
			owner, grace, l.lost, l.resumes)
		x.After = &config.Wait{Min: l.resumes.Min, Max: l.resumes.Max + g.Spec.StopBudget(), Fencing: l.resumes.Fencing}
		return x
	case p.Node != "" && p.Node != owner:
		return transition(api.TransitionMove, p.Node, "would start on %s: %s", p.Node, p.MainReason(owner))
	}
	return transition(api.TransitionStay, owner, "would stay on %s", owner)
}

// predictOrphan predicts what happens to a group that would have no owner that answers.
//
//nolint:gocyclo // a list of cases in their order
func (l *loss) predictOrphan(g *state.Group) api.Transition {
	s := l.State
	p, pause := l.place(g)
	p.Reasons = database.BeforeFailure(l.State, g, p.Reasons)
	outlastsLoss := func(b api.BlockingFailure) bool {
		_, ends := l.AdvanceUntil(func() bool { return b.IsFailedStop() && l.SilenceEndsBlock(g, b) })
		return b.Node != l.lost || !b.Fence && !l.fenced && !ends
	}
	blocked := slices.ContainsFunc(g.Blocks, outlastsLoss)
	cannotStart := p.Node == "" || l.noQuorum != "" || s.Frozen(g) || blocked
	switch {
	case g.Owner == "" && cannotStart && len(g.Blocks) > 0:
		return transition(api.TransitionStay, "", "would stay blocked: %s", g.DescribeBlock(g.Blocks[0]))
	case g.Owner == "" && cannotStart:
		return transition(api.TransitionStay, "", "is not running, and would stay stopped")
	case s.Frozen(g):
		return transition(api.TransitionStop, "", "would be DOWN until %s is back: %s", l.lost, s.FrozenBy(g))
	case l.noQuorum != "":
		return transition(api.TransitionStop, "",
			"would be DOWN until %s is back: without it %s", l.lost, l.noQuorum)
	case blocked:
		return transition(api.TransitionStop, "",
			"would be DOWN: %s (check that node, then run `haven resource cleanup %s`)", g.DescribeBlock(g.Blocks[0]),
			phrase.Shell(g.Spec.Name))
	case p.Node == "" && p.Wait == "" && len(p.Reasons) == 0:
		return transition(api.TransitionStop, "", "would be DOWN: it has no other node")
	case p.Node == "" && p.Wait == "":
		return transition(api.TransitionStop, "", "would be DOWN: %s", placement.Summary(p.Reasons))
	case p.Node == "":
		return transition(api.TransitionWait, "", "would wait for %s: %s", p.Wait, placement.Summary(p.Reasons))
	}

	x := l.predictFailover(g, p.Node)
	if g.Owner == "" && x.What == api.TransitionMove {
		x.After.Min = 0 // a group without an owner may not have to wait for the lost node
		x.Text = fmt.Sprintf("would start on %s after %s", p.Node, x.After)
	}
	if pause > 0 && x.What == api.TransitionMove {
		x.After.Max += pause
		x.Text = fmt.Sprintf("would be retried on %s after %s", p.Node, x.After)
	}
	return l.afterApart(g, x)
}

// timeUntilStopped advances the sandbox until a group is known to be stopped on a node. ok is false if it never is.
func (l *loss) timeUntilStopped(g *state.Group, node string) (w config.Wait, ok bool) {
	d, ok := l.AdvanceUntil(func() bool { return l.KnownStopped(g, node) })
	return l.timeFromLoss(d), ok
}

// timeUntilOthersStopped returns how long a failover to target waits for the nodes that are not lost. unconfirmed is a
// node for which it would need an operator, or "".
func (l *loss) timeUntilOthersStopped(g *state.Group, target string) (longest config.Wait, unconfirmed string) {
	longest = l.resumes
	for _, n := range l.AwaitedStops(g, target) {
		if n == l.lost {
			continue
		}
		w, ok := l.timeUntilStopped(g, n)
		if !ok && l.NeedsFencing(g, n) { // n is already silent, but no group has needed its fencing so far
			w = l.timeToFence(n, g.Spec.Name)
			ok = !w.Operator
		}
		if !ok {
			return longest, n
		}
		longest.Max = max(longest.Max, w.Max)
		longest.Fencing = max(longest.Fencing, w.Fencing)
	}
	return longest, ""
}

// predictFailover predicts when a group would be granted to target.
func (l *loss) predictFailover(g *state.Group, target string) api.Transition {
	name := g.Spec.Name
	others, unconfirmed := l.timeUntilOthersStopped(g, target)
	if unconfirmed != "" {
		return transition(api.TransitionWait, target,
			"would wait, and then start on %s: %s has not confirmed that it stopped the group", target, unconfirmed)
	}

	starts := func(w config.Wait, note string) api.Transition {
		w.Max = max(w.Max, others.Max)
		w.Fencing = max(w.Fencing, others.Fencing)
		return l.startsOn(target, w, note)
	}
	if w, ok := l.timeToDisplace(g); ok {
		return starts(w, ", without waiting for the watchdog")
	}
	w, ok := l.timeUntilStopped(g, l.lost)
	if ok && w == l.resumes {
		return starts(w, "")
	}
	group := l.fencedFor()
	switch off := l.timeToFence(l.lost, group); {
	case group == name:
		return starts(off, "")
	case group != "" && !ok:
		return starts(off, fmt.Sprintf(", once %s has been fenced because of group %s", l.lost, group))
	case group != "" && !off.Operator && off.Min < w.Min:
		w.Min = off.Min
		return starts(w, fmt.Sprintf(", once %s has been fenced because of group %s, or its lease or watchdog has expired", l.lost, group))
	case ok:
		return starts(w, "")
	case l.RequiredProof(g) == config.RequiresQuorum && l.State.Node(l.lost).Watchdog == 0:
		return starts(config.Wait{Operator: true}, " (it has no armed watchdog)")
	case l.ExposedStorage(g, l.lost) == "" && l.State.Node(l.lost).FailedWatchdogTest.Outcome == api.WatchdogMissing:
		return starts(config.Wait{Operator: true}, " (its watchdog has failed a test)")
	}
	return starts(config.Wait{Operator: true}, "")
}

// timeToDisplace returns when a group that does not wait for the lost node's watchdog would be allowed to start all of
// its resources. ok is false for any other group.
func (l *loss) timeToDisplace(g *state.Group) (w config.Wait, ok bool) {
	if !l.SkipsWatchdog(g, l.lost) {
		return w, false
	}
	d, ok := l.AdvanceUntil(func() bool { return l.IsVacated(g, l.lost) })
	w = l.timeFromLoss(d)
	if len(g.Spec.Addresses()) == 0 || l.fencedFor() != "" {
		w.Min = l.resumes.Min
	}
	return w, ok
}

// startsOn returns the start of a group on a node after a wait.
func (l *loss) startsOn(node string, w config.Wait, note string) api.Transition {
	x := transition(api.TransitionMove, node, "would start on %s after %s%s", node, w, note)
	if w.Operator {
		x = transition(api.TransitionWait, node,
			"would wait, and start on %s once you have verified that %s is powered off%s: haven node confirm-fenced %[2]s",
			node, l.lost, note)
	}
	x.After = &w
	return x
}

// timeFromLoss converts d, the time for which a rule waits, into a wait that counts from the loss. The rule counts from
// the lost node's last answer or, under a new coordinator, from the election.
func (l *loss) timeFromLoss(d time.Duration) config.Wait {
	w := l.resumes
	if d > 0 && l.elects {
		w.Min = max(w.Min, w.Min-l.headStart+d-d/50)
		w.Max = w.Max + d
	} else if d > 0 {
		w.Min = max(w.Min, d-d/50-l.Member.Keepalive())
		w.Max = max(w.Max, d+l.Member.Slack())
	}
	return w
}

// fencedFor returns the first group for which the lost node would be fenced, or "". That fencing lets the node's other
// groups fail over too.
func (l *loss) fencedFor() string {
	s := l.State
	if l.cause == nil {
		l.cause = new(string)
		for _, g := range s.OrderedGroups() {
			keepsOwner := g.Owner != "" && g.Owner != l.lost
			if keepsOwner || s.Frozen(g) || !l.NeedsFencing(g, l.lost) {
				continue
			}
			if p, _ := l.place(g); p.Node != "" && slices.Contains(l.PossibleHosts(g), l.lost) {
				*l.cause = g.Spec.Name
				break
			}
		}
	}
	return *l.cause
}

// timeToFence returns when a silent node would count as fenced, assuming that the given group waits for the fencing.
func (l *loss) timeToFence(node, group string) config.Wait {
	s, w := l.State, l.resumes
	l.MarkForFencing(node, group)
	if l.IsFenceable(node) {
		w.Fencing = config.FencingTime(s.DevicesOf(node))
	}
	w.Operator = w.Fencing == 0
	if d, ok := l.AdvanceUntil(func() bool { return l.IsResetByWatchdog(node) }); ok {
		reset := l.timeFromLoss(d)
		if !w.Operator {
			reset.Min = w.Min // the fence device may finish before the watchdog
		}
		return reset
	}
	return w
}

// withDatabase adds to a prediction what the loss of a node means for the group's database.
func (l *loss) withDatabase(g *state.Group, x api.Transition) api.Transition {
	res, ok := g.Spec.Database()
	losesLastReplica := slices.Equal(l.State.DatabaseOf(g).InSync, []string{l.lost})
	switch {
	case !ok || g.Owner == "":
	case x.What == api.TransitionMove && g.Owner == l.lost && res.Replication == config.Asynchronous:
		x.Text += ", losing writes that were not yet replicated"
	case x.What == api.TransitionStay && losesLastReplica && res.Replication == config.Strict:
		x.Text += ", but no commit would be acknowledged until a replica is back"
	case x.What == api.TransitionStay && losesLastReplica:
		x.Text += ", without a replica"
	}
	return x
}
