package coordinator

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/internal/phrase"
)

// explainOrdering returns the reasons for which a group's owner waits for a prerequisite or for dependents. p is the
// group's placement.
func (c *Coordinator) explainOrdering(g *state.Group, p placement.Decision) (reasons []api.Reason) {
	switch {
	case g.Interrupted != "" && c.ownersReport(g).State != "":
		reasons = append(reasons, api.Reason{
			Code: placement.ReasonInterrupted,
			Text: "it must be stopped: " + g.Interrupted,
		})
	case p.Node == "" || p.Node != g.Owner || c.ownersReport(g).State == api.GroupRunning:
	default:
		if prerequisite := c.awaitedPrerequisite(g); prerequisite != nil {
			reasons = append(reasons, c.explainPrerequisite(prerequisite))
		}
	}
	if len(c.log.State.Dependents(g)) == 0 || c.whyStopping(g, p) == "" {
		return reasons
	}
	for _, stop := range c.pendingStops(g, p) {
		if stop.node != "" {
			reasons = append(reasons, c.explainPendingStop(stop))
		}
	}
	return reasons
}

func (c *Coordinator) explainPrerequisite(prerequisite *state.Group) api.Reason {
	return api.Reason{
		Code: placement.ReasonWaitingAfter,
		Text: "it depends on " + prerequisite.Spec.Name + ", which " + c.whyPrerequisiteAwaited(prerequisite),
	}
}

func (c *Coordinator) whyPrerequisiteAwaited(prerequisite *state.Group) string {
	switch {
	case c.whyDown(prerequisite) != "":
		return "is not running"
	case !c.reportedRunning(prerequisite):
		return "is not confirmed to be running"
	case c.ownersReport(prerequisite).AwaitHooks:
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
		return r.Until("haven resource cleanup %s", phrase.Shell(name))
	case len(blocks) > 0:
		r.Text += ", but " + stop.group.DescribeBlock(blocks[0])
	case stop.silent:
		r.Text += ", but that node is unresponsive"
	}
	return r
}
