package verdict

import "haven/cluster/api"

// Mark says why a resource's status "stopped" cannot be trusted. A resource without a usable status reports that while
// it runs. Any script may be of that kind, so its state after a failed start or stop is unknown too.
type Mark int

// The marks of a resource.
const (
	Clean           Mark = iota // the status can be trusted
	StartIncomplete             // the last start has not succeeded, or its check has not passed
	StopIncomplete              // the last stop has not succeeded
	Unmonitored                 // it has been started, and has no usable status
)

// Incomplete returns the mark of a start or stop that has not succeeded yet.
func Incomplete(action api.Action) Mark {
	if action == api.Stop {
		return StopIncomplete
	}
	return StartIncomplete
}

// UsesHistory reports whether the operation is a probe that has to respect what earlier operations have left. After a
// cleanup, the operator has vouched for that.
func (f *Facts) UsesHistory() bool { return f.Op.Action == api.Probe && !f.Op.Cleaned }

// MarkAfter returns the mark that an operation with this outcome leaves. If changes is false, the old mark stays.
//
// A mark lasts until a stop succeeds, or the status reports "running". A failed stop leaves one for any agent, because
// the block that follows ends with a report of "stopped", which a restarted daemon must not make on the status alone.
func MarkAfter(f *Facts, outcome api.Outcome) (mark Mark, changes bool) {
	action := f.Op.Action
	if action == api.Monitor || f.UsesHistory() && f.Report.Outcome.SeemsStopped() {
		return Clean, false
	}
	switch outcome {
	case api.Running, api.Soft, api.Stopped, api.Undetectable, api.AddressInUse:
		return Clean, true
	case api.Unable:
		return Clean, action == api.Start
	case api.Unmonitored:
		return Unmonitored, true
	case api.Failed:
		return StopIncomplete, action == api.Stop
	case api.Unfinished:
		return Incomplete(action), action != api.Probe
	}
	return Clean, false
}
