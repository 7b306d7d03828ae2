package resources

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/diag"
)

// A dirtyMark records that a "stopped" status cannot be trusted. A resource without a usable
// status reports "stopped" while it runs. Any script may be of that kind, so its state after
// a failed start or stop is unknown too. The mark stays until a stop succeeds or the status
// reports "running". It survives a daemon restart, but not a reboot.
//
// Other agents are marked only once a stop has failed, or a start or stop could not be ended. The resulting block ends
// with a report of "stopped", which a restarted daemon must not make merely because the agent's status says so.
//
// A start that still waits for its check is recorded in the same way.
type dirtyMark struct {
	Boot    string      `json:"boot"`
	Action  api.Action  `json:"action"`            // the last start or stop
	Outcome api.Outcome `json:"outcome,omitempty"` // Unmonitored, or empty if the action did not succeed
}

// resourceFile returns the name of a file about the operation's resource. It includes a hash of the definition, because
// a changed definition is a different resource.
func resourceFile(op protocol.Operation) string {
	r := op.Resource
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", r.Agent, r.Args, r.Params))
	return fmt.Sprintf("%s-%x.json", operationKey(op), sum[:4])
}

func (m *Manager) dirtyMarkFile(op protocol.Operation) string {
	return filepath.Join(m.options.Dir, "doubts", resourceFile(op))
}

// markDirty writes the mark of a resource.
func (m *Manager) markDirty(op protocol.Operation, outcome api.Outcome) {
	b, err := json.Marshal(dirtyMark{m.options.Boot, op.Action, outcome})
	if err == nil {
		err = replaceFile(m.dirtyMarkFile(op), b)
	}
	if err != nil {
		m.options.Log.Warn("cannot save the resource's state: after a restart, havend may treat it as stopped",
			"group", op.Group, "resource", op.Resource.Name, "error", err)
	}
}

// readDirtyMark returns the mark of this boot, or the zero value.
func (m *Manager) readDirtyMark(op protocol.Operation) (dirtyMark, error) {
	b, err := os.ReadFile(m.dirtyMarkFile(op))
	if isAbsent(err) {
		return dirtyMark{}, nil
	}
	var d dirtyMark
	if err == nil {
		err = json.Unmarshal(b, &d)
	}
	if err != nil || d.Boot != m.options.Boot {
		return dirtyMark{}, err
	}
	return d, nil
}

// startWasInterrupted reports whether the resource's last start ended before its check had passed.
func (m *Manager) startWasInterrupted(op protocol.Operation) bool {
	if op.Resource.Check == nil {
		return false
	}
	d, _ := m.readDirtyMark(op) // an unreadable mark is no reason to restart a running resource
	return d == dirtyMark{Boot: m.options.Boot, Action: api.Start}
}

// applyDirtyMark corrects a probe's outcome if the resource is marked dirty, and updates the mark.
func (m *Manager) applyDirtyMark(op protocol.Operation, outcome api.Outcome, reason diag.Message) (api.Outcome, diag.Message) {
	usesMark := op.Action == api.Probe && !op.Cleaned
	switch {
	case op.Action == api.Monitor:
	// Monitors neither read nor change the mark.
	case usesMark && outcome == api.Running && m.startWasInterrupted(op):
		return api.Failed, diag.Message{Cause: "it is running, but its last start on this node ended before its check had passed"}
	case usesMark && outcome == api.Stopped:
		switch d, err := m.readDirtyMark(op); {
		case err != nil:
			return api.Failed, diag.Sprintf("its status is stopped, but the record of its last start or stop cannot be read: %v", err)
		case d == dirtyMark{}:
		case d.Outcome == api.Unmonitored:
			return api.Unmonitored, diag.Message{Cause: "it was started on this node and has not been stopped since; it has no usable status"}
		default:
			return api.Failed, diag.Sprintf("its status is stopped, but its last %s on this node did not succeed", d.Action)
		}
	case outcome == api.Running, outcome == api.Soft, outcome == api.Stopped,
		outcome == api.AddressInUse, outcome == api.Unable && op.Action == api.Start:
		if err := unix.Unlink(m.dirtyMarkFile(op)); err != nil && !errors.Is(err, os.ErrNotExist) {
			m.options.Log.Warn("cannot save the resource's state: after a restart, havend may treat it as running",
				"group", op.Group, "resource", op.Resource.Name, "error", err)
		}
	case outcome == api.Unmonitored:
		m.markDirty(op, outcome)
	case outcome == api.Failed && op.Action == api.Stop, outcome == api.Unfinished && op.Action != api.Probe:
		m.markDirty(op, "")
	}
	return outcome, reason
}
