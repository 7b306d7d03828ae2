package prediction

import (
	"slices"
	"sync"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
	"haven/config"
)

// Forecast predicts the loss of single nodes, and shares that work among groups. It is valid for one Step.
type Forecast struct {
	rules   coordinator.Rules
	losses  map[string]*loss // by node
	fragile func() bool      // whether the loss of one voter may cost the quorum
}

// NewForecast returns a Forecast for the cluster as it is now.
func NewForecast(c coordinator.Rules) Forecast {
	fragile := sync.OnceValue(func() bool { return c.FailureTolerance() == 0 })
	return Forecast{rules: c, losses: map[string]*loss{}, fragile: fragile}
}

// lossOf returns the prediction for a node that is present.
func (f Forecast) lossOf(node string) *loss {
	if f.losses[node] == nil {
		f.losses[node] = predictLoss(f.rules, node)
	}
	return f.losses[node]
}

// DescribeFailover adds to the status of a running group which node would take it over, at what risk, and which
// loss it would not survive.
func (f Forecast) DescribeFailover(out *api.GroupStatus, g *state.Group) {
	out.Stranded = f.whyStranded(g)
	if f.rules.PresenceOf(g.Owner) != coordinator.Present {
		return
	}
	x := f.lossOf(g.Owner).predict(g)
	if x.What == api.TransitionMove {
		out.Takeover = x.To
		out.Risks = x.Risks
		out.Evidence = f.rules.ReportOf(x.To, g).Evidence
	}
	needsOperator := x.What == api.TransitionWait && x.After != nil && x.After.Operator
	hasManualFencing := slices.ContainsFunc(f.rules.State.DevicesOf(g.Owner), state.HasFenceAgent)
	out.ManualFailover = needsOperator && !hasManualFencing
	if out.ManualFailover {
		out.ManualTakeover = x.To
	}
}

// decisiveNodes returns the nodes whose loss may affect a group. The list may contain duplicates, absent nodes and empty
// names.
func (f Forecast) decisiveNodes(g *state.Group) []string {
	c := f.rules
	nodes := []string{g.Owner}
	for _, prerequisite := range config.Reachable(c.State.Prerequisites, g) {
		if prerequisite.Owner != "" && !slices.Contains(nodes, prerequisite.Owner) {
			nodes = append(nodes, prerequisite.Owner)
		}
	}
	if f.fragile() {
		nodes = append(nodes, c.Member.Config().Voters()...)
	}
	for _, other := range c.State.PlannedWith(g.Spec.Name) {
		nodes = append(nodes, c.State.Groups[other].Owner) // after a failover, the other group may need this group's node
	}
	return nodes
}

// whyStranded returns why a running group would not survive the loss of one node, or "".
func (f Forecast) whyStranded(g *state.Group) string {
	for _, n := range f.decisiveNodes(g) {
		if n == "" || f.rules.PresenceOf(n) != coordinator.Present {
			continue
		}
		if x := f.lossOf(n).predict(g); x.What == api.TransitionStop || x.What == api.TransitionWait {
			return "without " + n + ", " + x.Text
		}
	}
	return ""
}
