package api

import (
	"slices"

	"haven/config"
)

// JobRun is a run of the job that a systemd timer in a group starts. The cluster stores a run before the job begins, so
// that no other node repeats its period.
type JobRun struct {
	// Group is the group that has the timer.
	Group string `json:"group,omitempty"`
	// Timer is the name of the timer's unit.
	Timer string `json:"timer"`
	// Node is the node on which the job ran.
	Node string `json:"node"`
	// Invocation is systemd's invocation ID of the run. It is empty if the cluster knows of no run yet. Began is then the
	// time from which the timer counts.
	Invocation string `json:"invocation,omitempty"`
	// Began is when the job began, in Unix milliseconds on the clock of Node.
	Began int64 `json:"began,omitempty"`
	// Ended is when the job ended, in Unix milliseconds on the clock of Node. It is 0 while the job runs, and if it was
	// interrupted.
	Ended int64 `json:"ended,omitempty"`
	// Result is "success" or "unknown", or says how the job has failed. It is set together with Ended.
	Result string `json:"result,omitempty"`
	// Running is true while the job runs. A run that has neither this nor a result was interrupted, as by a power cut.
	Running bool `json:"running,omitempty"`
}

// The values of JobRun.Result that are no failure.
const (
	JobSucceeded     = "success"
	JobResultUnknown = "unknown" // the job could not report its end, and systemd has forgotten the result
)

// JobRequest is the argument of RequestBeginJob and RequestEndJob.
type JobRequest struct {
	Run JobRun `json:"run"`
	// After is Began of the newest run that the node knows, or 0. A RequestBeginJob is refused with CodeAgain if the
	// cluster has another one, because the node has judged by that run whether the job is due.
	After int64 `json:"after,omitempty"`
}

// LastRun returns the newest run of a group's timer. ok is false if the cluster has no record of the timer.
func (s *Status) LastRun(group, timer string) (run JobRun, ok bool) {
	i := slices.IndexFunc(s.Jobs, func(r JobRun) bool { return r.Group == group && r.Timer == timer })
	if i < 0 {
		return JobRun{}, false
	}
	return s.Jobs[i], true
}

// Timer returns the name of the systemd timer that the resource is, or "".
func (r ResourceStatus) Timer() string { return (&config.Resource{Agent: r.Agent}).Timer() }
