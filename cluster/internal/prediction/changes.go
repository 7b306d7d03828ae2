package prediction

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
)

// Preview returns what a configuration would do to groups and nodes, if it were active now. It
// leaves out what is about to happen anyway.
func (Predictor) Preview(c coordinator.Rules, req *api.Request) []api.Transition {
	next := req.Config
	s := c.State.WithConfig(c.Member.Log.Applied+1, req)
	after := prediction{c.WithState(s, req.MissingDependencies)}.newOutlook()
	scope := c.State.ScopeOf(next)
	groups := predictChanges(c, after, func(g *state.Group) bool { return scope.Regroups(g.Spec.Name) })
	groups = withRegrouping(groups, scope, c.State, s)
	for i, x := range groups {
		if x.StopsAndStarts() && s.Groups[x.Group].Owner == "" { // the group stops before the activation
			groups[i] = after.withRestartability(s.Groups[x.Group], x)
		}
	}
	return slices.Concat(previewTiming(c, next), previewProtection(c.State, next), groups, after.fencingsFor(groups), previewNodes(c, next))
}

// predictChanges returns what the coordinator would do with the groups in the changed state of after. A change that is
// about to happen anyway is left out, unless concerned returns true for its group.
func predictChanges(c coordinator.Rules, after outlook, concerned func(*state.Group) bool) (changes []api.Transition) {
	s := after.State
	planned := prediction{c.Without("")}.newOutlook()
	for _, g := range s.OrderedGroups() {
		ch := after.predictInOrder(g)
		old := c.State.Groups[g.Spec.Name]
		starts := after.predictResourceStarts(old, g)
		if ch.What == "" && starts.What == "" {
			continue
		}
		if old != nil && !concerned(g) {
			was := planned.predictInOrder(old)
			same := was.What == ch.What && was.To == ch.To && was.Deferred == ch.Deferred
			if same && state.SameResources(old.Spec.Resources, g.Spec.Resources) {
				continue
			}
		}
		if ch.What == "" {
			ch = starts
		}
		state.Itemize(&ch, old, g)
		itemizeResourceStops(&ch, g, old)
		if ch.What == api.TransitionChange && len(ch.Stops) == 0 && g.Redefined() {
			ch.Text += ", and nothing is stopped"
		}
		ch.Group = g.Spec.Name
		ch.From = g.Owner
		if ch.Deferred && s.Frozen(g) {
			ch.Text += "; but not while " + s.FrozenBy(g)
		}
		changes = append(changes, ch)
	}
	return changes
}

// previewNodes returns the nodes that would join or leave under the next configuration.
func previewNodes(c coordinator.Rules, next *config.Cluster) (changes []api.Transition) {
	for _, n := range next.Nodes {
		if _, known := c.State.Config.Node(n.Name); !known {
			changes = append(changes, api.Transition{
				What: api.TransitionJoin, To: n.Name,
				Text: fmt.Sprintf("%s will join the cluster when havend starts there with this file and the cluster key", n.Name),
			})
		}
	}
	for _, n := range c.State.Config.Nodes {
		if _, stays := next.Node(n.Name); !stays {
			changes = append(changes, api.Transition{
				What: api.TransitionLeave, From: n.Name,
				Text: fmt.Sprintf("%s will leave the cluster once it has stopped all groups, shut down or been fenced",
					n.Name),
			})
		}
	}
	return changes
}

// predictGroup returns what the coordinator would do with a group, or the zero Transition if it would do nothing.
//
//nolint:gocyclo // a list of cases in their order
func (c prediction) predictGroup(g *state.Group) api.Transition {
	name, from := g.Spec.Name, g.Owner
	p := c.Place(g)
	if from == "" {
		return c.predictStart(g, p)
	}
	released := c.WouldRelease(g, p)
	if released && (g.Restart || g.LineChanged()) { // the group is placed again after its stop
		stopped := *g
		stopped.Last = from
		stopped.Owner = ""
		p = c.Place(&stopped)
	}
	to := cmp.Or(p.Node, p.Wait)
	check := c.Fitness(g, from).Awaited

	switch {
	case c.IsOut(from) && c.State.Frozen(g):
		return transition(api.TransitionStop, "", "%s will not fail over from %s while %s", name, from, c.State.FrozenBy(g))
	case g.Removed():
		return transition(api.TransitionStop, "", "%s will be stopped on %s and removed", name, from)
	case released && to == "" && g.Target == state.TargetStopped: // the usual reason says "was stopped", which is untrue in a preview
		return transition(api.TransitionStop, "", "%s will stop on %s, as requested", name, from)
	case released && to == "":
		return predictDeparture(g, p)
	case released && to != from:
		move := predictDeparture(g, p)
		move.Text += c.DescribeSwitchover(g, p)
		return move
	case released && !g.LineChanged():
		return transition(api.TransitionRestart, to, "%s will restart on %s", name, from)
	case released:
		return transition(api.TransitionRestart, to,
			"%s will restart on %s: its resources change", name, from)
	case p.Node != "" && p.Node != from && len(g.Blocks) == 0 && c.PresenceOf(from) != coordinator.Present:
		return transition(api.TransitionMove, to,
			"%s will fail over from %s to %s as soon as that is safe", name, from, to)
	case g.Redefined() && len(g.Blocks) > 0:
		return transition(api.TransitionWait, from,
			"%s will get its new resource list after `haven resource cleanup %[1]s`: %s", phrase.Shell(name), g.DescribeBlock(g.Blocks[0]))
	case g.Redefined():
		return transition(api.TransitionChange, from, "%s will get its new resource list on %s", name, from)
	case to == "" && c.IsOut(from):
		return transition(api.TransitionStop, "", "%s cannot fail over from %s: %s", name, from, placement.Summary(p.Reasons))
	case len(g.DueStops()) > 0:
		return predictResourceStops(g)
	case check != "":
		return transition(api.TransitionWait, from,
			"%s stays on %s if check %s passes there; otherwise it may move", name, from, check)
	}
	return api.Transition{}
}

// predictStart is predictGroup for a group without an owner.
func (c prediction) predictStart(g *state.Group, p placement.Decision) api.Transition {
	switch name := g.Spec.Name; {
	case g.Removed() && len(g.Blocks) > 0:
		return transition(api.TransitionStop, "", "%s may still be active, and will be removed after `haven resource cleanup %[1]s`: %s",
			phrase.Shell(name), g.DescribeBlock(g.Blocks[0]))
	case g.Removed() && slices.ContainsFunc(g.MayRunOnNodes, func(node string) bool { return !c.IsOut(node) }):
		return transition(api.TransitionStop, "", "%s will be removed when its stop is confirmed on %s", name, strings.Join(g.MayRunOnNodes, " and "))
	case g.Removed():
		return transition(api.TransitionRemove, "", "%s will be removed; it is not running", name)
	case len(g.Blocks) > 0:
		return transition(api.TransitionNowhere, "", "%s cannot start: %s", name, g.DescribeBlock(g.Blocks[0]))
	case p.Node != "" && g.Adoption.Possible(): // a dry run probes nothing
		return transition(api.TransitionStart, p.Node,
			"%s will start on %s, or be adopted where it is already running", name, p.Node)
	case p.Node != "":
		return transition(api.TransitionStart, p.Node, "%s will start on %s", name, p.Node)
	case p.Wait != "":
		return transition(api.TransitionWait, p.Wait,
			"%s will wait for %s before starting: %s", name, p.Wait, placement.Summary(p.Reasons))
	case g.NextRetry(p, c.Retries(g)) != "":
		return transition(api.TransitionNowhere, "",
			"%s has failed, and will start at its next retry, or immediately after `haven resource cleanup %[1]s`", phrase.Shell(name))
	default:
		return transition(api.TransitionNowhere, "", "%s cannot start: %s", name, placement.Summary(p.Reasons))
	}
}
