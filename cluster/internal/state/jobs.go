package state

import (
	"slices"

	"haven/cluster/api"
)

// The job of a systemd timer asks for a RequestBeginJob before it begins, and runs only if the log has accepted that.
// So the next owner knows of every run, however the previous owner has ended. The log does not know the timer's schedule:
// the node judges whether a new period has begun, and the log ensures that the node has judged by the newest run.

// Job is the newest run of one timer.
type Job struct {
	Run   api.JobRun `json:"run"`
	Index uint64     `json:"index"` // the entry that has begun the run
	Boot  string     `json:"boot"`  // of Run.Node at that time
}

// GroupOfTimer returns the group with the timer that the node may run, or nil. Two groups have the same timer only if
// they share no node.
func (s *State) GroupOfTimer(timer, node string) *Group {
	for _, g := range s.OrderedGroups() {
		if !g.Removed() && slices.Contains(g.Spec.Nodes, node) && g.ResourceOfTimer(timer) != "" {
			return g
		}
	}
	return nil
}

// groupOfJob returns the group that a job belongs to, or nil if its timer is no longer configured. The job follows its
// timer into another group, as when groups are renamed, merged or split.
func (s *State) groupOfJob(job *Job) *Group {
	hasTimer := func(g *Group) bool { return g != nil && !g.Removed() && g.ResourceOfTimer(job.Run.Timer) != "" }
	if g := s.Groups[job.Run.Group]; hasTimer(g) {
		return g
	}
	if g := s.GroupOfTimer(job.Run.Timer, job.Run.Node); g != nil {
		return g
	}
	groups := s.OrderedGroups()
	if i := slices.IndexFunc(groups, hasTimer); i >= 0 {
		return groups[i]
	}
	return nil
}

// jobOf returns the job of a group's timer, or nil.
func (s *State) jobOf(g *Group, timer string) *Job {
	for i := range s.Jobs {
		if job := &s.Jobs[i]; job.Run.Timer == timer && s.groupOfJob(job) == g {
			return job
		}
	}
	return nil
}

// isRunning reports whether a job of the group has begun, and nothing since shows that it is over.
func (s *State) isRunning(job *Job, g *Group) bool {
	isOpen := job.Run.Invocation != "" && job.Run.Ended == 0
	node := s.Node(job.Run.Node)
	sameBoot := node.Joined && node.Boot == job.Boot
	mayHaveGroup := g.MayRunOn(job.Run.Node) || s.mayRunByHand(g, job.Run.Node)
	hasStopped := g.IsKnownWithheld(job.Run.Node, g.ResourceOfTimer(job.Run.Timer)) && !s.mayRunByHand(g, job.Run.Node)
	return isOpen && sameBoot && mayHaveGroup && !hasStopped && g.Started < job.Index
}

// ResourceOfTimer returns the name of the resource that is the given systemd timer, or "".
func (g *Group) ResourceOfTimer(timer string) string {
	for i := range g.Spec.Resources {
		if r := &g.Spec.Resources[i]; r.Timer() == timer {
			return r.Name
		}
	}
	return ""
}

// mayRunByHand reports whether an operator or another cluster manager may run the group on a node that is not its owner.
// The jobs must go on there. The comparison with the newest run still keeps two nodes from sharing a period.
func (s *State) mayRunByHand(g *Group, node string) bool {
	return s.IsLeftToOperator(g) || s.Node(node).Maintenance || g.Adoption.FoundOn(node)
}

// JobRuns returns the newest run of each configured timer that has a record.
func (s *State) JobRuns() (runs []api.JobRun) {
	for i := range s.Jobs {
		job := &s.Jobs[i]
		if g := s.groupOfJob(job); g != nil {
			run := job.Run
			run.Group = g.Spec.Name
			run.Running = s.isRunning(job, g)
			runs = append(runs, run)
		}
	}
	return runs
}

// RunningTimer returns a timer of the group whose job is running, or "".
func (s *State) RunningTimer(g *Group) string {
	for i := range s.Jobs {
		if job := &s.Jobs[i]; s.groupOfJob(job) == g && s.isRunning(job, g) {
			return job.Run.Timer
		}
	}
	return ""
}

// RejectBeginJob returns why a job must not begin, or nil. The check is repeated when the request is applied, because a
// grant or another run may have been committed first.
func (s *State) RejectBeginJob(req *api.Request) *api.RequestResult {
	if req.Job == nil {
		return Refuse(api.CodeUsage, "%s requires a job", req.Verb)
	}
	timer := req.Job.Run.Timer
	g := s.GroupOfTimer(timer, req.Node)
	if g == nil {
		return Refuse(api.CodeNoSuch, "no group of %s has the timer %s", req.Node, timer)
	}
	if g.Owner != req.Node && !s.mayRunByHand(g, req.Node) {
		return Refuse(api.CodeUnsatisfied, "%s does not own the group %s", req.Node, g.Spec.Name)
	}
	var newest int64
	if job := s.jobOf(g, timer); job != nil {
		newest = job.Run.Began
	}
	if newest != req.Job.After {
		return Refuse(api.CodeAgain, "%s does not know the newest run of %s yet", req.Node, timer)
	}
	return nil
}

// beginJob records a run. The history is left out, because frequent jobs would displace everything else.
func (s *State) beginJob(req *appliedRequest) {
	if res := s.RejectBeginJob(req.Request); res != nil {
		s.refuse(req, res)
		return
	}
	asked := req.Job.Run
	g := s.GroupOfTimer(asked.Timer, req.Node)
	s.Jobs = slices.DeleteFunc(s.Jobs, func(job Job) bool {
		group := s.groupOfJob(&job)
		return group == nil || group == g && job.Run.Timer == asked.Timer
	})
	run := api.JobRun{Group: g.Spec.Name, Timer: asked.Timer, Node: req.Node, Invocation: asked.Invocation, Began: asked.Began}
	s.Jobs = append(s.Jobs, Job{Run: run, Index: req.index, Boot: s.Node(req.Node).Boot})
}

// endJob records the result of a run, unless the run has one already, or a later run has begun.
func (s *State) endJob(req *appliedRequest) {
	if req.Job == nil || req.Job.Run.Invocation == "" {
		return
	}
	for i := range s.Jobs {
		if run := &s.Jobs[i].Run; run.Invocation == req.Job.Run.Invocation && run.Ended == 0 {
			run.Ended = req.Job.Run.Ended
			run.Result = req.Job.Run.Result
		}
	}
}
