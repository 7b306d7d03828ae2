package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/control"
)

// loseMajority powers all other members off, and tells the target to continue without them. They come back
// with their old disks after that command has returned.
func (t *turn) loseMajority() error {
	if len(t.members) < 3 {
		return errSkipped
	}

	// Never wait for a lock: a concurrent step may hold one, which could deadlock.
	var names []string
	for _, m := range t.members {
		if m != t.on {
			if !m.power.TryLock() {
				return errSkipped
			}
			defer m.power.Unlock()
			names = append(names, m.Name())
		}
	}
	t.ledger.note(edit{}) // like an edit without a base: a concurrent one may be lost with the majority
	for _, m := range t.members {
		if m != t.on {
			_ = m.PowerCut()
		}
	}

	deadline := time.Now().Add(15 * time.Second)
	for time.Now().Before(deadline) && t.on.isOn() && t.ctx.Err() == nil {
		var r control.Report
		err := t.on.ask(t.ctx, "status", &r)
		notLost := func(name string) bool { return !slices.Contains(r.Lost, name) }
		if err == nil && !slices.ContainsFunc(names, notLost) {
			return t.on.do(t.ctx, "haven node confirm-fenced --force "+strings.Join(names, " "))
		}
		t.pause(poll)
	}
	return fmt.Errorf("%s does not name the lost voters", t.on.Name())
}
