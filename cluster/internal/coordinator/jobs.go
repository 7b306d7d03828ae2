package coordinator

import (
	"strings"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// A planned move does not interrupt the job of a timer. A move waits for a job that has begun, and no job begins once a
// move is due. Both also wait while any request is on its way into the log, because it may be the other one.

// checkBeginJob refuses to begin a job that a move is about to interrupt. The next owner makes it up.
func (c *Coordinator) checkBeginJob(req *api.Request) *api.RequestResult {
	s := c.log.State
	if res := s.RejectBeginJob(req); res != nil {
		return res
	}
	g := s.GroupOfTimer(req.Job.Run.Timer, req.Node)
	name := g.Spec.Name
	if c.isProposed(aboutGroup(name)) || c.hasProposedRequest() {
		return state.Refuse(api.CodeAgain, "another change is being stored")
	}
	if s.Frozen(g) || g.Owner != req.Node {
		return nil
	}
	if reason := c.whyReleased(name, g, c.placer.place(g)); reason != "" {
		return state.Refuse(api.CodeAgain, "%s", reason)
	}
	return nil
}

// checkRunningJobs refuses a request that would take a group from its owner during a job, unless it is forced or reacts
// to a failure.
func (c *Coordinator) checkRunningJobs(req *api.Request) *api.RequestResult {
	isReboot := req.Verb == api.RequestReboot
	if req.Force || req.Automatic || !req.Verb.Forceable() && !isReboot {
		return nil
	}
	for _, g := range c.log.State.OrderedGroups() {
		leaves := evicts(req, g) || isReboot && req.Node == g.Owner
		if !leaves || !c.awaitsJob(g) {
			continue
		}
		timer := c.log.State.RunningTimer(g)
		switch {
		case timer == "":
			return state.Refuse(api.CodeAgain, "another command is being stored: try again")
		case isReboot:
			return state.Refuse(api.CodeAgain, "the job of %s is running on %s", timer, g.Owner)
		}
		return state.Refuse(api.CodeAgain, "the job of %s is running on %s, and moving %s would interrupt it: "+
			"try again when the job has ended, or use --force to interrupt it", timer, g.Owner, g.Spec.Name)
	}
	return nil
}

// awaitsJob reports whether a planned move of the group has to wait, because a job is running or may be about to begin.
func (c *Coordinator) awaitsJob(g *state.Group) bool {
	if g.Owner == "" || !g.Spec.HasTimers() || c.presenceOf(g.Owner) != Present {
		return false
	}
	return c.log.State.RunningTimer(g) != "" || c.hasProposedRequest()
}

// hasProposedRequest reports whether any request is proposed and not committed yet.
func (c *Coordinator) hasProposedRequest() bool {
	for subject := range c.proposed {
		if strings.HasPrefix(subject, aboutRequest("")) {
			return true
		}
	}
	return false
}
