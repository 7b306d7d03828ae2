package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/control"
)

// loseMajority switches all other members off, and has t.on go on without them. They come back with
// their old disks, once t.on has had its answer.
func (t *turn) loseMajority() error {
	if len(t.members) < 3 {
		return errSkipped
	}
	// One lock after the other, and never a wait: another step may hold one.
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
	t.ledger.note(edit{}) // like an edit without a base: one of the same moment may be lost with the majority
	for _, m := range t.members {
		if m != t.on {
			_ = m.PowerCut()
		}
	}
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end) && t.on.isOn() && t.ctx.Err() == nil; t.pause(poll) {
		var r control.Report
		if t.on.ask(t.ctx, "status", &r) == nil && !slices.ContainsFunc(names, func(n string) bool { return !slices.Contains(r.Lost, n) }) {
			return t.on.do(t.ctx, "haven node confirm-fenced --force "+strings.Join(names, " "))
		}
	}
	return fmt.Errorf("%s does not name the lost voters", t.on.Name())
}
