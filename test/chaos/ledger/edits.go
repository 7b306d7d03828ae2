// Package ledger records what a cluster has acknowledged to its operator, and checks that none of it is lost: orders,
// such as to stop a group, and edits of the configuration.
package ledger

import (
	"fmt"
	"slices"
	"sync"

	"haven/test/chaos/draft"
)

// Edit is an operator's attempt to add or remove a group.
type Edit struct {
	Group        draft.Group
	Added        bool
	Acknowledged bool // the command has succeeded
	HasBase      bool // the command has named the configuration that it replaces
}

// Edits records the edits since the cluster has last converged. Without them, the audit would not notice a group that
// has vanished from the configuration. The zero value is ready, and safe for concurrent use.
type Edits struct {
	mu    sync.Mutex
	edits []Edit
	loss  error
}

// Record adds an edit that may be concurrent with the others.
func (l *Edits) Record(e Edit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.edits = append(l.edits, e)
}

// Supersede records an acknowledged edit that has replaced all earlier ones.
func (l *Edits) Supersede(g draft.Group, added bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.edits = []Edit{{Group: g, Added: added, Acknowledged: true}}
}

// Expects reports whether a group is in the configuration after its last acknowledged edit. had is the answer if there
// is none.
func (l *Edits) Expects(g draft.Group, had bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.edits {
		if e.Group == g && e.Acknowledged {
			had = e.Added
		}
	}
	return had
}

// RecordLoss makes Verify fail, because a command has neither applied nor saved an edit.
func (l *Edits) RecordLoss(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loss = fmt.Errorf("an edit is neither active nor saved: %w", err)
}

// Verify returns an error unless the edits explain how the groups have changed. It forgets the edits.
func (l *Edits) Verify(before, now []draft.Group) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	edits := l.edits
	l.edits = nil

	// An edit without a base may overwrite a concurrent one, as with any file.
	overwritten := len(edits) > 1 && slices.ContainsFunc(edits, func(e Edit) bool { return !e.HasBase })
	for _, g := range draft.Groups {
		own := slices.DeleteFunc(slices.Clone(edits), func(e Edit) bool { return e.Group != g })
		has := slices.Contains(now, g)
		changed := len(before) > 0 && has != slices.Contains(before, g)
		mustPersist := len(own) == 1 && own[0].Acknowledged && !overwritten
		switch {
		case len(own) == 0 && changed:
			return fmt.Errorf("the groups were %v and are %v, but nobody has changed %s", before, now, g.Name())
		case mustPersist && has != own[0].Added:
			return fmt.Errorf("a change of %s was acknowledged and is lost: the groups are %v", g.Name(), now)
		}
	}
	return l.loss
}
