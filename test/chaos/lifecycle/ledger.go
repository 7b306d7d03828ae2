package main

import (
	"fmt"
	"slices"
	"sync"
)

// edit is an operator's attempt to add or remove a group.
type edit struct {
	group        group
	added        bool
	acknowledged bool // the command has succeeded
	hasBase      bool // the command has named the configuration that it replaces
}

// ledger records the edits since all nodes were last OK. Without it, the audit would not notice a group
// that has vanished from the configuration.
type ledger struct {
	mu    sync.Mutex
	edits []edit
	loss  error // of an edit that is neither active nor saved
}

func (l *ledger) record(e edit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.edits = append(l.edits, e)
}

func (l *ledger) recordLoss(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loss = fmt.Errorf("an edit is neither active nor saved: %w", err)
}

// verify returns an error unless the edits explain how the groups have changed. It clears the ledger.
func (l *ledger) verify(before, now []group) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	edits := l.edits
	l.edits = nil

	// An edit without a base may overwrite a concurrent one, as with any file.
	overwritten := len(edits) > 1 && slices.ContainsFunc(edits, func(e edit) bool { return !e.hasBase })
	for g := group(1); g <= lastGroup; g++ {
		own := slices.DeleteFunc(slices.Clone(edits), func(e edit) bool { return e.group != g })
		has := slices.Contains(now, g)
		changed := len(before) > 0 && has != slices.Contains(before, g)
		mustPersist := len(own) == 1 && own[0].acknowledged && !overwritten
		switch {
		case len(own) == 0 && changed:
			return fmt.Errorf("the groups were %v and are %v, but nobody has changed %s", before, now, g.name())
		case mustPersist && has != own[0].added:
			return fmt.Errorf("a change of %s was acknowledged and is lost: the groups are %v", g.name(), now)
		}
	}
	return l.loss
}
