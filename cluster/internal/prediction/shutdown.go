package prediction

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/database"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
)

// WhyNeeded returns why an orderly shutdown of a node would leave a group down or cost the quorum, or "".
func (Predictor) WhyNeeded(c coordinator.Rules, node string) string {
	f := NewForecast(c)
	for _, g := range c.State.OrderedGroups() {
		if reason := f.NeededNodes(g)[node]; reason != "" {
			return reason
		}
	}
	return ""
}

// NeededNodes returns the nodes that must not be shut down now for the sake of a group, each with the reason. A group
// that is down anyway needs no node. A group that is starting or moving also depends on its target node.
func (f Forecast) NeededNodes(g *state.Group) (needed map[string]string) {
	c := f.rules
	host := g.Owner
	if !c.State.Frozen(g) {
		host = cmp.Or(c.Place(g).Node, g.Owner)
	}
	if host == "" || !g.Wanted() {
		return nil
	}

	nodes := append(f.decisiveNodes(g), host)
	if c.State.HasNewestCopy(g) || g.HasDatabase() {
		nodes = append(nodes, g.Spec.Nodes...)
	}
	slices.Sort(nodes)
	for _, node := range slices.Compact(nodes) {
		if node == "" || c.PresenceOf(node) != coordinator.Present {
			continue
		}
		reason := f.whyNeeds(g, node)
		if reason == "" {
			continue
		}
		if needed == nil {
			needed = map[string]string{}
		}
		needed[node] = reason
	}
	return needed
}

// whyNeeds returns why a group would suffer more than a move from the shutdown of a node that is present, or "".
// Unlike after a power cut, nobody has to prove that the node has stopped its groups.
func (f Forecast) whyNeeds(g *state.Group, node string) string {
	s, l := f.rules.State, f.lossOf(node)
	p := l.omitLostNode(l.Place(g))
	if p.Node == "" && !slices.ContainsFunc(p.Reasons, canEnd) {
		return "" // the configuration allows the group no other node, so waiting would not help
	}

	givesUpVote := len(s.Voters) == 2 && l.Member.HasOtherNodeVoter(node)
	if l.noQuorum != "" && !givesUpVote {
		return "without " + node + " the cluster would lose quorum"
	}
	obstacle := cmp.Or(f.dataObstacle(g, node), f.moveObstacle(g, node))
	if obstacle == "" && p.Node == "" && !s.Frozen(g) {
		obstacle = placement.Summary(database.BeforeFailure(s, g, p.Reasons))
	}
	if obstacle == "" {
		return ""
	}
	return fmt.Sprintf("without %s, %s would be DOWN: %s", node, g.Spec.Name, obstacle)
}

// canEnd reports whether a reason against a node can end without a change of the configuration.
func canEnd(r api.Reason) bool { return r.Node != "" && r.Code != placement.ReasonApart }

// dataObstacle returns why the data of a group cannot do without a node, or "". That node need not be the owner, because
// an owner with a failed disk writes to its peer's disk.
func (f Forecast) dataObstacle(g *state.Group, node string) string {
	if reason := f.rules.WhyPinned(g); reason != "" && node == g.Owner {
		return reason
	}
	for r, newest := range f.rules.State.NewestCopies(g) {
		if newest.Holder.Is(node) {
			return fmt.Sprintf("only %s has the newest data of %s", node, r.Name)
		}
	}
	res, _ := g.Spec.Database()
	hasOtherReplica := len(g.Spec.Nodes) > 2
	if res.Replication == config.Strict && hasOtherReplica && slices.Equal(f.rules.State.DatabaseOf(g).InSync, []string{node}) {
		return "no other replica is in sync, so no commit would be acknowledged"
	}
	return ""
}

// moveObstacle returns why a group that a node owns would not start elsewhere, whatever placement says, or "".
func (f Forecast) moveObstacle(g *state.Group, node string) string {
	c := f.rules
	switch {
	case node != g.Owner:
		return ""
	case c.State.Frozen(g):
		return c.State.FrozenBy(g)
	case len(g.Blocks) > 0:
		return g.DescribeBlock(g.Blocks[0])
	}
	for _, other := range c.PossibleHosts(g) {
		if c.IsSilent(other) && !c.KnownStopped(g, other) {
			return other + " is offline, and has not confirmed that it stopped the group"
		}
	}
	return ""
}
