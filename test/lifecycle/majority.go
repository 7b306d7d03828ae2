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
func (t *stepRun) loseMajority() error {
	if len(t.members) < 3 {
		return errSkipped
	}

	// Never wait for a lock: a concurrent step may hold one, which could deadlock.
	var names []string
	for _, m := range t.members {
		if m != t.target {
			if !m.power.TryLock() {
				return errSkipped
			}
			defer m.power.Unlock()
			names = append(names, m.Name())
		}
	}
	t.ledger.record(edit{}) // like an edit without a base: a concurrent one may be lost with the majority
	for _, m := range t.members {
		if m != t.target {
			_ = m.PowerCut()
		}
	}

	deadline := time.Now().Add(15 * time.Second)
	for time.Now().Before(deadline) && t.target.isOn() && t.ctx.Err() == nil {
		var r control.Report
		err := t.target.query(t.ctx, "status", &r)
		notLost := func(name string) bool { return !slices.Contains(r.Lost, name) }
		if err == nil && !slices.ContainsFunc(names, notLost) {
			return t.target.exec(t.ctx, "haven node confirm-fenced --force --no-wait "+strings.Join(names, " "))
		}
		t.pause(pollInterval)
	}
	return fmt.Errorf("%s does not name the lost voters", t.target.Name())
}
