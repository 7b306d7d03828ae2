package coordinator

import (
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// A planned move does not interrupt the job of a timer. A move waits for a job that has begun, and no job begins once a
// move is due. Both also wait while any request is on its way into the log, because it may be the other one. The move of a
// group also stops its dependents, so their jobs count too.

// checkBeginJob refuses to begin a job that a move or a stop is about to interrupt. The next start of the timer makes it
// up.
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
	if slices.Contains(g.UnwantedResources(), g.ResourceOfTimer(req.Job.Run.Timer)) {
		return state.Refuse(api.CodeAgain, "an operator is stopping %s", req.Job.Run.Timer)
	}
	for _, needed := range append(config.Reachable(s.Prerequisites, g), g) {
		if c.aboutToStop(needed) {
			return state.Refuse(api.CodeAgain, "%s is about to stop", needed.Spec.Name)
		}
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
		timer, node := c.runningJob(c.schedulersOf(g))
		switch {
		case timer == "":
			return state.Refuse(api.CodeAgain, "another command is being stored: try again")
		case isReboot:
			return state.Refuse(api.CodeAgain, "the job of %s is running on %s", timer, node)
		}
		return state.Refuse(api.CodeAgain, "the job of %s is running on %s, and moving %s would interrupt it: "+
			"try again when the job has ended, or use --force to interrupt it", timer, node, g.Spec.Name)
	}
	return nil
}

// awaitsJob reports whether a planned move of the group has to wait, because a job is running or may be about to begin.
func (c *Coordinator) awaitsJob(g *state.Group) bool {
	schedulers := c.schedulersOf(g)
	timer, _ := c.runningJob(schedulers)
	return timer != "" || len(schedulers) > 0 && c.hasProposedRequest()
}

// runningJob returns a timer of these groups whose job is running, and the node of that job. Both are "" if there is none.
func (c *Coordinator) runningJob(schedulers []*state.Group) (timer, node string) {
	for _, scheduler := range schedulers {
		if timer := c.log.State.RunningTimer(scheduler); timer != "" {
			return timer, scheduler.Owner
		}
	}
	return "", ""
}

// schedulersOf returns the groups with timers that a planned move of g would stop. There are none if its owner is lost.
func (c *Coordinator) schedulersOf(g *state.Group) []*state.Group {
	isRunning := func(g *state.Group) bool { return g.Owner != "" && c.presenceOf(g.Owner) == Present }
	if !isRunning(g) {
		return nil
	}
	stopped := append(config.Reachable(c.log.State.Dependents, g), g)
	return slices.DeleteFunc(stopped, func(g *state.Group) bool { return !g.Spec.HasTimers() || !isRunning(g) })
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
