package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/process"
)

// rename gives a member another name, perhaps reboots it, and gives it its own again: the audit knows nodes by
// their machines' names. For the same reason no member is given up meanwhile. The operator ends a rename that was cut off.
func (t *turn) rename() error {
	if !t.naming.TryLock() {
		return errSkipped
	}
	defer t.naming.Unlock()
	m := pick(t.dice, t.members)
	there := fmt.Sprintf("haven node rename --timeout 15s %s x%[1]s", m.Name())
	back := fmt.Sprintf("haven node rename --timeout 15s x%s %[1]s", m.Name())
	t.say("%s", there)
	err := t.on.do(t.ctx, there)
	if err == nil && t.dice.IntN(3) == 0 {
		other := *t
		other.on = m
		other.ctx = t.life.ctx // killing the command does not cut a reboot off
		err = other.reboot()
	} else if err == nil {
		if err = t.on.do(t.ctx, back); err == nil {
			return nil
		}
	}
	for since := t.watcher.stopwatch(); process.Pause(t.life.ctx, time.Second) == nil && !t.hasOwnName(m); {
		if since() > stopTime { // the audit cures what is in the way, and tries again
			return errors.Join(err, fmt.Errorf("%s does not get its name back", m.Name()))
		}
		t.repair()
		t.bootMembers(nil)
		_ = t.on.do(t.life.ctx, back)
	}
	return err
}

// hasOwnName reports whether t.on knows m by its machine's name, and no rename is under way.
func (t *turn) hasOwnName(m *machine) bool {
	var r control.Report
	return t.on.ask(t.life.ctx, "status", &r) == nil && r.Quorum && r.Renaming == nil &&
		slices.ContainsFunc(r.Nodes, func(n api.NodeStatus) bool { return n.Name == m.Name() })
}
