package verdict

import (
	"errors"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
)

var (
	start        = protocol.Operation{Action: api.Start}
	stop         = protocol.Operation{Action: api.Stop}
	monitor      = protocol.Operation{Action: api.Monitor}
	idleMonitor  = protocol.Operation{Action: api.Monitor, Idle: true}
	probe        = protocol.Operation{Action: api.Probe}
	checkedProbe = protocol.Operation{Action: api.Probe, Resource: config.Resource{Check: &config.ResourceCheck{}}}
	foreignProbe = protocol.Operation{Action: api.Probe, Foreign: true}
	cleanedProbe = protocol.Operation{Action: api.Probe, Cleaned: true}
)

func TestOf(t *testing.T) {
	err := errors.New("the error")
	left := diag.Message{Cause: "a worker is left"}
	for _, c := range []struct {
		name   string
		op     protocol.Operation
		answer agents.Outcome
		facts  Facts
		want   api.Outcome
		reason string // a part of it
	}{
		// 1. A shortage
		{"a script that cannot fork says stopped", stop, agents.Stopped, Facts{Shortage: err}, api.NoResult, "will be retried"},
		{"a shortage cannot cause running", monitor, agents.Running, Facts{Shortage: err}, api.Running, ""},
		{"a start may be partly done", start, agents.Failed, Facts{Shortage: err}, api.Late, "will be retried"},
		{"a start has done nothing", start, agents.Failed, Facts{Shortage: err, NothingDone: true}, api.NoResult, ""},
		{"a shortage hides the processes", stop, agents.Stopped, Facts{Shortage: err, Unlisted: err}, api.NoResult, ""},
		{"a shortage hides the mark", probe, agents.Stopped, Facts{Shortage: err, MarkUnreadable: err}, api.NoResult, ""},

		// 2. Something may still act
		{"the agent has not returned", stop, "", Facts{Overdue: time.Second, Timeout: err}, api.Unfinished, "1s after its timeout"},
		{"the agent says so", start, agents.Unfinished, Facts{LeaseEnded: true}, api.Unfinished, ""},
		{"a program survives a stop", stop, agents.Stopped, Facts{Unkillable: err}, api.Unfinished, "the error"},
		{"a program survives a failure", start, agents.Failed, Facts{Unkillable: err}, api.Unfinished, "the error"},
		{"a program survives a failed monitor", monitor, agents.Failed, Facts{Unkillable: err}, api.Unfinished, ""},
		{"a monitor has concluded without its program", monitor, agents.Soft, Facts{Unkillable: err}, api.Soft, ""},
		{"the programs cannot be listed", probe, agents.Stopped, Facts{Unlisted: err}, api.Unfinished, "cannot check"},
		{"the service outlives its stop", stop, agents.Stopped, Facts{Survivors: left}, api.Unfinished, "a worker"},
		{"a lasting shortage ends no program", stop, agents.Stopped, Facts{Shortage: err, ShortagePersists: true, Unlisted: err}, api.Unfinished, ""},

		// 3. A failure
		{"the agent has failed", monitor, agents.Failed, Facts{}, api.Failed, ""},
		{"the answer is unknown", stop, "gone", Facts{}, api.Failed, "unknown state"},
		{"a start succeeds too late", start, agents.Running, Facts{Timeout: err}, api.Failed, "too late"},
		{"a start finds a conflict at its timeout", start, agents.Contested, Facts{Timeout: err}, api.AddressInUse, ""},
		{"a stop leaves programs at work", stop, agents.Stopped, Facts{Killed: "sleep"}, api.Failed, "timed out: sleep"},
		{"a monitor leaves programs at work", monitor, agents.Running, Facts{Killed: "sleep"}, api.Running, ""},
		{"the stop of an active service is unverified", stop, agents.Undetectable, Facts{WasActive: true}, api.Failed, ""},
		{"the stop on a standby is unverified", stop, agents.Undetectable, Facts{}, api.Stopped, ""},
		{"a shortage lasts", monitor, agents.Stopped, Facts{Shortage: err, ShortagePersists: true}, api.Failed, "the error"},
		{"a start was refused", start, agents.Failed, Facts{Refused: err, LeaseEnded: true}, api.Unable, "the error"},
		{"the lease has ended", start, agents.Failed, Facts{LeaseEnded: true}, api.Late, ""},

		// 4. What earlier operations have left
		{"a start has not passed its check", checkedProbe, agents.Running, Facts{Mark: StartIncomplete}, api.Failed, "its check"},
		{"a start without a check has completed", probe, agents.Running, Facts{Mark: StartIncomplete}, api.Running, ""},
		{"the mark of a running resource is damaged", checkedProbe, agents.Running, Facts{MarkUnreadable: err}, api.Running, ""},
		{"the mark of a stopped resource is damaged", probe, agents.Stopped, Facts{MarkUnreadable: err}, api.Failed, "cannot be read"},
		{"a script has no status", foreignProbe, agents.Undetectable, Facts{Mark: Unmonitored, Remains: left}, api.Unmonitored, ""},
		{"the last start has failed", probe, agents.Stopped, Facts{Mark: StartIncomplete}, api.Failed, "last start"},
		{"the last stop has failed", foreignProbe, agents.Undetectable, Facts{Mark: StopIncomplete}, api.Failed, "last stop"},
		{"the workers remain", probe, agents.Stopped, Facts{Remains: left}, api.Failed, "a worker"},
		{"the workers cannot be listed", probe, agents.Stopped, Facts{RemainsUnlisted: err}, api.NoResult, ""},
		{"an operator has cleaned up", cleanedProbe, agents.Stopped, Facts{Mark: StopIncomplete, Remains: left}, api.Stopped, ""},
		{"a monitor ignores the mark", monitor, agents.Stopped, Facts{Mark: StopIncomplete}, api.Stopped, ""},

		// 5. The agent's answer
		{"a stop is proven", stop, agents.Stopped, Facts{WasActive: true}, api.Stopped, ""},
		{"a start without a status", start, agents.Unmonitored, Facts{}, api.Unmonitored, ""},
		{"doubt about an adoption", foreignProbe, agents.Undetectable, Facts{}, api.Undetectable, ""},
		{"doubt about no adoption", probe, agents.Undetectable, Facts{}, api.Stopped, ""},
		{"no answer on a standby", idleMonitor, agents.Unanswered, Facts{}, api.Unanswered, ""},
		{"no answer on the owner", monitor, agents.Unanswered, Facts{}, api.Unable, ""},
	} {
		c.facts.Op = c.op
		c.facts.Report.Outcome = c.answer
		got, reason := Of(&c.facts)
		if got != c.want || !strings.Contains(reason.String(), c.reason) {
			t.Errorf("%s: got %s (%s), want %s (%s)", c.name, got, reason, c.want, c.reason)
		}
	}
}

func TestMarkAfter(t *testing.T) {
	const stays Mark = -1
	for _, c := range []struct {
		op      protocol.Operation
		answer  agents.Outcome
		outcome api.Outcome
		want    Mark
	}{
		{start, agents.Running, api.Running, Clean},
		{start, agents.Contested, api.AddressInUse, Clean},
		{start, agents.Unable, api.Unable, Clean},
		{start, agents.Unmonitored, api.Unmonitored, Unmonitored},
		{start, agents.Failed, api.Failed, stays},
		{start, agents.Unfinished, api.Unfinished, StartIncomplete},
		{stop, agents.Stopped, api.Stopped, Clean},
		{stop, agents.Stopped, api.Unfinished, StopIncomplete},
		{stop, agents.Failed, api.Failed, StopIncomplete},
		{stop, agents.Unable, api.Unable, stays},
		{stop, agents.Stopped, api.NoResult, stays},
		{probe, agents.Soft, api.Soft, Clean},
		{probe, agents.Failed, api.Unfinished, stays},
		{probe, agents.Undetectable, api.Unmonitored, stays},
		{cleanedProbe, agents.Undetectable, api.Undetectable, Clean},
		{monitor, agents.Running, api.Running, stays},
	} {
		got, changes := MarkAfter(&Facts{Op: c.op, Report: agents.Report{Outcome: c.answer}}, c.outcome)
		if !changes {
			got = stays
		}
		if got != c.want {
			t.Errorf("%s with the answer %s and the outcome %s: got the mark %d, want %d", c.op.Action, c.answer, c.outcome, got, c.want)
		}
	}
}
