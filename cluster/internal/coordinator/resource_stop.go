package coordinator

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
)

func aboutWithheld(group string) string { return "withheld " + group }

// checkResourceStop refuses to stop a resource that can stop only with its group.
func (c *Coordinator) checkResourceStop(req *api.Request) *api.RequestResult {
	return c.log.State.RejectResourceStop(req)
}

func (c *Coordinator) checkResourceRestart(req *api.Request) *api.RequestResult {
	if res := c.checkRestart(req); res != nil {
		return res
	}
	if c.log.State.Groups[req.Group].Owner == "" {
		return state.Refuse(api.CodeUnsatisfied, "%s is not running, so there is nothing to restart: see `haven status --why`", req.Group)
	}
	return c.checkResourceStop(req)
}

func (c *Coordinator) checkResourceStart(req *api.Request) *api.RequestResult {
	if _, exists := c.log.State.Groups[req.Group].Resource(req.Resource); !exists {
		return state.Refuse(api.CodeNoSuch, "%s has no resource %q", req.Group, req.Resource)
	}
	return c.checkUnblocked(req)
}

// decideResourceStops takes the next step towards the stop of single resources of a group that has an owner.
func (c *Coordinator) decideResourceStops(g *state.Group, p placement.Decision) {
	if g.Withholding != 0 && c.ownersReport(g).Withheld == g.Withholding {
		c.proposeOnce(&state.WithheldRecord{Group: g.Spec.Name, Prev: g.Withholding})
		return
	}
	if stops := g.DueStops(); len(stops) > 0 && !c.stopDependentsFirst(g, p) {
		c.proposeOnce(&state.WithholdRecord{Group: g.Spec.Name, Prev: g.Index, Resources: stops})
	}
}

// whyWithheld returns why a group lacks resources that its dependents may rely on although nothing has failed, or "".
func whyWithheld(g *state.Group) string {
	if len(g.Withheld) == 0 {
		return ""
	}
	return g.Spec.Name + "/" + g.Withheld[0] + " was stopped by an operator"
}
