package resources

import (
	"context"
	"errors"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/process"
	"haven/resources/verdict"
)

// lingerTimeout is how long to wait for processes left by a probe or monitor.
const lingerTimeout = time.Second

// closeScope ends the processes of an operation, and adds to the facts how that went. Only a successful start may leave
// processes. Those of a failed operation are killed at once, those of a stop at the deadline, and those of a monitor
// after one second. late is not nil if the agent has not returned.
func (m *Manager) closeScope(ctx context.Context, s *scope, f *verdict.Facts, late <-chan agents.Report) {
	f.Timeout = context.Cause(ctx)
	if late != nil {
		f.Overdue = returnTimeout
	}

	var err error
	switch outcome := f.Outcome(); {
	case f.HasStarted():
	case f.Op.Action == api.Start, outcome == api.Failed, outcome == api.Unfinished:
		err = s.kill()
	default:
		var killed []process.Process
		killed, err = m.drain(ctx, s, f.Op)
		if len(killed) > 0 {
			f.Killed = describeProcesses(killed)
		}
	}
	if err == nil && late == nil {
		s.close()
		return
	}

	if unkillable, ok := errors.AsType[*unkillableError](err); ok {
		f.Unkillable = unkillable
	} else {
		f.Unlisted = err
	}
	_ = s.noteShortage(err)
	// Keep the record, so that the next daemon ends the operation.
	m.addLeftover(operationKey(f.Op), leftover{
		scope:    s.Processes(),
		record:   s.record,
		returned: late,
		readOnly: f.Outcome() != api.Unfinished,
	})
}

// drain waits for the processes that an operation has left, and returns those it had to kill.
func (m *Manager) drain(ctx context.Context, s *scope, op protocol.Operation) ([]process.Process, error) {
	if op.Action != api.Stop {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lingerTimeout)
		defer cancel()
	}
	killed, err := s.drain(ctx)
	if len(killed) > 0 {
		m.options.Log.Warn("killed processes that an operation had left running", "action", op.Action,
			"group", op.Group, "resource", op.Resource.Name, "processes", describeProcesses(killed))
	}
	return killed, err
}
