package prediction

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
	"haven/config"
)

// DryRun applies the requests to a copy of the state, and runs the coordinator's rules on that copy. The simulator checks
// the result (TestDryRunHolds).
func (p Predictor) DryRun(c coordinator.Rules, requests []api.Request) *api.RequestResult {
	s := c.State.WithRequests(c.Member.Log.Applied+1, requests)
	after := prediction{c.WithState(s, nil)}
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
	res := &api.RequestResult{Text: "dry run: nothing was changed", Changes: predictChanges(c, after, concerned)}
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
	return res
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
