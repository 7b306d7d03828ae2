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

// DryRun applies the orders to a copy of the state, and asks the rules that decide. The simulator checks the result
// (TestDryRunHolds).
func (p Predictor) DryRun(c coordinator.Rules, orders []api.Order) *api.OrderResult {
	s := c.State.WithOrders(c.Member.Log.Applied+1, orders)
	after := prediction{c.WithState(s, nil)}
	for _, o := range orders {
		if o.Shutdown {
			after.AssumeShutdown(o.Node)
		}
		if !o.Verb.PowersOff() {
			continue
		}
		if c.PresenceOf(o.Node) == coordinator.Present && predictLoss(c, o.Node).noQuorum != "" {
			return p.WhatIf(c, o.Node)
		}
		after.AssumePoweredOff(o.Node)
	}

	concerned := func(g *state.Group) bool {
		return slices.ContainsFunc(orders, func(o api.Order) bool { return concerns(&o, g) })
	}
	res := &api.OrderResult{Text: "dry run: nothing was changed", Changes: predictChanges(c, after, concerned)}
	for i, x := range res.Changes {
		if x.To == "" {
			continue
		}
		if fails := after.Fitness(s.Groups[x.Group], x.To).Fails; fails.Code != "" {
			res.Changes[i].Text += ", although " + fails.Text
		}
		if k := slices.IndexFunc(orders, func(o api.Order) bool { return o.Group == x.Group && o.Loses != "" }); k >= 0 {
			res.Changes[i].Loses = orders[k].Loses
			res.Changes[i].Text += "; this loses " + orders[k].Loses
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

// concerns reports whether the operator who gives an order wants to hear of a group, even if the order does not
// change the plan for it. A confirmation, for one, only ends a wait.
func concerns(o *api.Order, g *state.Group) bool {
	switch {
	case o.Group != "":
		return g.Wanted() && o.Group == g.Spec.Name
	case o.Verb == api.OrderOnline:
		return g.Wanted() && slices.Contains(g.Preferred(), o.Node)
	case g.Owner == "":
		return g.Wanted() && o.Verb.PowersOff()
	}
	return g.Owner == o.Node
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
