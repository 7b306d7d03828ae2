package resources

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/nodefile"
	"haven/resources/verdict"
)

// A dirtyMark is the record of a verdict.Mark. It survives a daemon restart, but not a reboot.
//
// A script is marked before each start and stop, and so is any start that waits for its check. Other resources are
// marked only afterwards; see verdict.MarkAfter.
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

func (m *Manager) dirtyMarkFile(op protocol.Operation) nodefile.File {
	return runFile(filepath.Join(m.options.Dir, "doubts", resourceFile(op)))
}

// markDirty writes the mark of a resource.
func (m *Manager) markDirty(op protocol.Operation, outcome api.Outcome) {
	if err := m.dirtyMarkFile(op).WriteJSON(dirtyMark{m.options.Boot, op.Action, outcome}); err != nil {
		m.options.Log.Warn("cannot save the resource's state: after a restart, havend may treat it as stopped",
			"group", op.Group, "resource", op.Resource.Name, "error", err)
	}
}

// readDirtyMark returns the mark of this boot, or the zero value.
func (m *Manager) readDirtyMark(op protocol.Operation) (dirtyMark, error) {
	d, err := m.dirtyMarkFile(op).ReadJSON[dirtyMark]()
	if errors.Is(err, nodefile.ErrAbsent) {
		return dirtyMark{}, nil
	}
	if err != nil || d.Boot != m.options.Boot {
		return dirtyMark{}, err
	}
	return d, nil
}

// observeMark adds the resource's mark to the facts of a probe.
func (m *Manager) observeMark(f *verdict.Facts) {
	if !f.UsesHistory() {
		return
	}
	switch d, err := m.readDirtyMark(f.Op); {
	case err != nil:
		f.MarkUnreadable = err
	case d.Outcome == api.Unmonitored:
		f.Mark = verdict.Unmonitored
	case d != dirtyMark{}:
		f.Mark = verdict.Incomplete(d.Action)
	}
}

// updateMark records the mark that an operation has left.
func (m *Manager) updateMark(f *verdict.Facts, outcome api.Outcome) {
	mark, changes := verdict.MarkAfter(f, outcome)
	switch {
	case !changes:
	case mark == verdict.Clean:
		m.clearDirtyMark(f.Op)
	case mark == verdict.Unmonitored:
		m.markDirty(f.Op, api.Unmonitored)
	default:
		m.markDirty(f.Op, "")
	}
}

func (m *Manager) clearDirtyMark(op protocol.Operation) {
	if err := m.dirtyMarkFile(op).Remove(); err != nil {
		m.options.Log.Warn("cannot save the resource's state: after a restart, havend may treat it as running",
			"group", op.Group, "resource", op.Resource.Name, "error", err)
	}
}
