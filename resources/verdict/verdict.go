package verdict

import (
	"cmp"
	"strings"

	"haven/agents"
	"haven/cluster/api"
	"haven/internal/diag"
)

// Of returns the outcome of an operation, and its reason. The first row that applies decides:
//
//	   if                                            the outcome is
//	1  a shortage may have caused the answer         NoResult, or Late for a start that may be partly done
//	2  something of the operation may still act      Unfinished
//	3  the operation has failed                      Failed, but Unable if a start was refused before it did
//	                                                 anything, and Late if its lease has ended
//	4  earlier operations contradict a probe         Failed, Unmonitored or NoResult
//	5  otherwise                                     the agent's answer
//
// Row 1 comes first, because during a shortage none of the other facts can be believed, and a failure or a block would
// punish a healthy resource. Row 2 precedes row 3, because the core takes the state after a failure for settled, and
// may stop the resource and start it elsewhere. Row 4 only doubts an answer that would otherwise stand. Row 5 is last,
// and alone yields Stopped: so a stop is proven only if no fact speaks against it.
func Of(f *Facts) (api.Outcome, diag.Message) {
	switch {
	case f.Shortage != nil && !f.ShortagePersists && !f.RulesOutShortage():
		return f.ofShortage()
	case f.mayStillAct():
		return api.Unfinished, f.whyUnfinished()
	case f.hasFailed():
		return f.ofFailure()
	case f.UsesHistory():
		return f.ofProbe()
	}
	return f.ofAnswer()
}

// Outcome returns the outcome according to the facts that are known so far.
func (f *Facts) Outcome() api.Outcome {
	outcome, _ := Of(f)
	return outcome
}

// RulesOutShortage reports whether the operation has had a result that no shortage can cause.
func (f *Facts) RulesOutShortage() bool {
	answer := f.Report.Outcome
	hasFound := answer == agents.Running || answer == agents.Soft || answer == agents.Contested
	return hasFound && !f.mayStillAct() && !f.hasCallFailed()
}

// WhyNoResult returns the reason of an operation that err has kept from running.
func WhyNoResult(action api.Action, err error) diag.Message {
	return diag.Sprintf("its %s operation returned no result and will be retried: %v", action, err)
}

func (f *Facts) ofShortage() (api.Outcome, diag.Message) {
	reason := WhyNoResult(f.Op.Action, f.Shortage)
	if f.Op.Action == api.Start && !f.NothingDone {
		return api.Late, reason // the resource is stopped before the next attempt
	}
	return api.NoResult, reason
}

// mayStillAct reports whether the agent, or a process that should have ended, may still change the resource.
func (f *Facts) mayStillAct() bool {
	isAgentBusy := f.Overdue > 0 || f.Report.Outcome == agents.Unfinished
	return isAgentBusy || f.hasStrayProgram() || f.Survivors != diag.Message{}
}

// hasStrayProgram reports whether a program of the operation may be left, and matters. A probe or monitor changes
// nothing, so a program that cannot be killed does not undo what the agent has concluded without it.
func (f *Facts) hasStrayProgram() bool {
	isReadOnly := f.Op.Action == api.Probe || f.Op.Action == api.Monitor
	isConclusive := !f.hasCallFailed() && f.Report.Outcome != agents.Unfinished
	return f.Unlisted != nil || f.Unkillable != nil && !(isReadOnly && isConclusive)
}

func (f *Facts) whyUnfinished() diag.Message {
	reason := cmp.Or(f.Survivors, f.callReason())
	switch {
	case f.Unkillable != nil:
		reason.Cause += "; " + f.Unkillable.Error()
	case f.Unlisted != nil:
		reason.Cause += "; cannot check whether its processes have exited: " + f.Unlisted.Error()
	}
	reason.Cause = strings.TrimPrefix(reason.Cause, "; ")
	return reason
}

// hasFailed reports whether the operation has failed, for a reason of its own or a shortage that does not pass.
//
// A stop that the agent could not verify fails only if the service has been active. Otherwise a status that hangs on a
// standby would block the group.
func (f *Facts) hasFailed() bool {
	isUnverifiedStop := f.Op.Action == api.Stop && f.Report.Outcome == agents.Undetectable && f.WasActive
	return f.hasCallFailed() || isUnverifiedStop || f.ShortagePersists && !f.RulesOutShortage()
}

// hasCallFailed reports whether the agent has reported a failure, or has not kept to its contract.
func (f *Facts) hasCallFailed() bool {
	return f.Report.Outcome == agents.Failed || !f.Report.Outcome.Valid() || f.isStartTooLate() || f.isStopTooLate()
}

// HasStarted reports whether the operation is a start that has succeeded in time. No other operation may leave
// processes.
func (f *Facts) HasStarted() bool {
	answer := f.Report.Outcome
	return f.Op.Action == api.Start && f.Timeout == nil && (answer == agents.Running || answer == agents.Unmonitored)
}

// isStartTooLate reports whether a start has neither succeeded in time, nor admitted that it has not.
func (f *Facts) isStartTooLate() bool {
	switch f.Report.Outcome {
	case agents.Failed, agents.Unfinished, agents.Contested, agents.Unable, agents.Unanswered:
		return false
	}
	return f.Op.Action == api.Start && !f.HasStarted()
}

// isStopTooLate reports whether a stop has left processes that were still at work at its timeout.
func (f *Facts) isStopTooLate() bool { return f.Op.Action == api.Stop && f.Killed != "" }

// callReason returns the agent's reason, or how the agent has broken its contract.
func (f *Facts) callReason() diag.Message {
	switch {
	case f.Overdue > 0:
		return diag.Sprintf("the agent was still running %s after its timeout (%v)", f.Overdue, f.Timeout)
	case !f.Report.Outcome.Valid():
		return diag.Sprintf("the agent returned the unknown state %q", f.Report.Outcome)
	case f.isStartTooLate():
		return diag.Sprintf("the start completed too late: %v", f.Timeout)
	case f.isStopTooLate():
		return diag.Sprintf("killed processes that were still running when the stop timed out: %s", diag.Own(f.Killed))
	}
	return f.Report.Message()
}

// ofFailure keeps a start from counting as a failure of the resource if the node is to blame.
func (f *Facts) ofFailure() (api.Outcome, diag.Message) {
	reason := f.callReason()
	if f.ShortagePersists {
		reason = cmp.Or(reason, diag.Of(f.Shortage))
	}
	switch {
	case f.Refused != nil:
		return api.Unable, diag.Of(f.Refused)
	case f.LeaseEnded:
		return api.Late, reason
	}
	return api.Failed, reason
}

// ofProbe compares a probe's answer with what earlier operations have left. Failed causes a stop before the next start.
func (f *Facts) ofProbe() (api.Outcome, diag.Message) {
	isStartInterrupted := f.Mark == StartIncomplete && f.Op.Resource.Check != nil
	switch {
	case f.Report.Outcome == agents.Running && isStartInterrupted:
		return api.Failed, diag.Message{Cause: "it is running, but its last start on this node ended before its check had passed"}
	case !f.Report.Outcome.SeemsStopped():
		return f.ofAnswer() // an unreadable mark is no reason to restart a running resource
	case f.MarkUnreadable != nil:
		return api.Failed, diag.Sprintf("its status is stopped, but the record of its last start or stop cannot be read: %v", f.MarkUnreadable)
	case f.Mark == Unmonitored: // the processes that remain are those of the running service
		return api.Unmonitored, diag.Message{Cause: "it was started on this node and has not been stopped since; it has no usable status"}
	case f.Mark == StartIncomplete:
		return api.Failed, diag.Message{Cause: "its status is stopped, but its last start on this node did not succeed"}
	case f.Mark == StopIncomplete:
		return api.Failed, diag.Message{Cause: "its status is stopped, but its last stop on this node did not succeed"}
	case f.RemainsUnlisted != nil:
		return api.NoResult, WhyNoResult(f.Op.Action, f.RemainsUnlisted)
	case f.Remains != diag.Message{}:
		return api.Failed, f.Remains
	}
	return f.ofAnswer()
}

// ofAnswer passes the agent's answer on. The core learns of the agent's doubt only where it would draw a wrong
// conclusion otherwise: that a group cannot be adopted, or that a standby is known not to run the resource.
func (f *Facts) ofAnswer() (api.Outcome, diag.Message) {
	outcome := api.Outcome(f.Report.Outcome)
	switch {
	case outcome == api.Undetectable && !f.Op.Foreign:
		outcome = api.Stopped
	case outcome == api.Unanswered && !f.Op.Idle:
		outcome = api.Unable
	}
	return outcome, f.Report.Message()
}
