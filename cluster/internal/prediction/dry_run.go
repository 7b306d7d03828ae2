package prediction

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/phrase"
)

// DryRun applies the requests to a copy of the state, and runs the coordinator's rules on that copy. The simulator checks
// the result (TestDryRunHolds).
func (p Predictor) DryRun(c coordinator.Rules, requests []api.Request, missing []string) *api.RequestResult {
	s := c.State.WithRequests(c.Member.Log.Applied+1, requests)
	after := prediction{c.WithState(s, nil)}
	after.AssumeCutOff(missing)
	for _, req := range requests {
		if req.Shutdown {
			after.AssumeShutdown(req.Node)
		}
		if !req.Verb.PowersOff() {
			continue
		}
		if c.PresenceOf(req.Node) == coordinator.Present && predictLoss(c, req.Node).noQuorum != "" {
			return p.WhatIf(c, req.Node)
		}
		after.AssumePoweredOff(req.Node)
	}

	concerned := func(g *state.Group) bool {
		return slices.ContainsFunc(requests, func(req api.Request) bool { return concerns(&req, g) })
	}
	future := after.newOutlook()
	res := &api.RequestResult{Text: "dry run: nothing was changed", Changes: predictChanges(c, future, concerned)}
	res.Changes = append(res.Changes, future.fencingsFor(res.Changes)...)
	for i, x := range res.Changes {
		if x.To == "" {
			continue
		}
		if fails := after.Fitness(s.Groups[x.Group], x.To).Fails; fails.Code != "" {
			res.Changes[i].Text += ", although " + fails.Text
		}
		if k := slices.IndexFunc(requests, func(req api.Request) bool { return req.Group == x.Group && req.Loses != "" }); k >= 0 {
			res.Changes[i].Loses = requests[k].Loses
			res.Changes[i].Text += "; this loses " + requests[k].Loses
		}
	}
	for _, g := range s.OrderedGroups() {
		predicted := slices.ContainsFunc(res.Changes, func(x api.Transition) bool { return x.Group == g.Spec.Name })
		if !predicted && concerned(g) {
			res.Changes = append(res.Changes, after.predictFailback(g)...)
		}
	}
	if slices.ContainsFunc(requests, func(req api.Request) bool { return req.Verb.EndsMaintenance() }) {
		for _, fencing := range after.predictFencing(c) {
			isSame := func(x api.Transition) bool { return x.What == api.TransitionFence && x.From == fencing.From }
			if !slices.ContainsFunc(res.Changes, isSame) {
				res.Changes = append(res.Changes, fencing)
			}
		}
	}
	return res
}

// predictFencing returns the silent nodes that only a maintenance in the state of before protects from fencing. A standby
// counts even while the group seems to be running: the owner may find the group stopped when the maintenance ends.
func (c prediction) predictFencing(before coordinator.Rules) (changes []api.Transition) {
	for _, node := range c.Member.NodeNames() {
		var groups []string
		for _, g := range c.State.OrderedGroups() {
			wasProtected := !before.IsFenceable(node) || before.State.Frozen(before.State.Groups[g.Spec.Name])
			if wasProtected && c.waitsForFencing(g, node) {
				groups = append(groups, g.Spec.Name)
			}
		}
		if len(groups) > 0 {
			text := fmt.Sprintf("%s is not responding, and will be fenced as soon as %s has to fail over or start", node, phrase.Or(groups))
			changes = append(changes, api.Transition{What: api.TransitionFence, From: node, Text: text})
		}
	}
	return changes
}

// waitsForFencing reports whether the next start of a group would have a node fenced.
func (c prediction) waitsForFencing(g *state.Group, node string) bool {
	if c.State.Frozen(g) || !g.Wanted() && g.Owner != node || !slices.Contains(c.PossibleHosts(g), node) {
		return false
	}
	return c.NeedsFencing(g, node) && c.IsFenceable(node) && !c.KnownStopped(g, node)
}

// concerns reports whether the operator who makes a request wants to hear about a group even if the request does not
// change where the group is going. For example, confirm-fenced only lets a failover proceed that is already planned.
func concerns(req *api.Request, g *state.Group) bool {
	switch {
	case req.Group != "":
		return g.Wanted() && req.Group == g.Spec.Name
	case req.Verb == api.RequestOnline:
		return g.Wanted() && slices.Contains(g.Preferred(), req.Node)
	case g.Owner == "":
		return g.Wanted() && req.Verb.PowersOff()
	}
	return g.Owner == req.Node
}

// predictFailback returns the failback of a group that only failback_delay holds up, if there is one.
func (c prediction) predictFailback(g *state.Group) []api.Transition {
	if !g.Spec.AutoFailback || g.Owner == "" || c.State.Frozen(g) {
		return nil
	}
	to := ""
	delay, moves := c.AdvanceUntil(func() bool {
		to = c.Place(g).Node
		return to != g.Owner
	})
	if !moves || to == "" {
		return nil
	}
	text := fmt.Sprintf("%s will fail back from %s to %s in about %s (auto_failback)",
		g.Spec.Name, g.Owner, to, config.FormatDuration(max(delay.Round(time.Second), time.Second)))
	failback := api.Transition{
		Group: g.Spec.Name, What: api.TransitionMove, From: g.Owner, To: to, Text: text,
		Deferred: true, After: &config.Wait{Min: delay, Max: delay},
	}
	state.Itemize(&failback, g, g)
	return []api.Transition{failback}
}
