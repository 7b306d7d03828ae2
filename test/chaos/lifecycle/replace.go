package main

import (
	"errors"
	"fmt"
	"time"

	"haven/control"
	"haven/test/chaos/remedy"
)

// replace loses a machine with its disk, and lets a fresh one join under its name. The operator
// retries a failed or interrupted join until it succeeds.
func (t *stepRun) replace() error {
	return t.withTargetOffline(func(*machine) error {
		uninterrupted := *t
		uninterrupted.ctx = t.harness.ctx // only the first join can be killed
		if err := t.target.PowerOn(uninterrupted.ctx); err != nil {
			return err
		}
		for { // retry, because its power may be cut meanwhile
			if err := t.target.reinstall(uninterrupted.ctx); err == nil || uninterrupted.ctx.Err() != nil {
				break
			}
			_ = t.target.PowerOn(uninterrupted.ctx)
			uninterrupted.pause(pollInterval)
		}
		_ = t.target.PowerCut()

		first := t.joinAsReplacement()
		err := first
		deadline := time.Now().Add(commandTimeout)
		for err != nil && time.Now().Before(deadline) && uninterrupted.ctx.Err() == nil {
			t.logf("the join is repeated: %v", err)
			t.repair()
			uninterrupted.pause(time.Second)
			err = uninterrupted.joinAsReplacement()
		}
		return errors.Join(first, err)
	})
}

// joinAsReplacement runs haven join on t.on, with a token of the first node that makes one.
func (t *stepRun) joinAsReplacement() error {
	// A join that was nearly finished needs no token.
	invited := control.Invitation{Token: "none", Address: t.target.Address(0).String()}
	t.bootMembers(t.target)
	for _, m := range t.members {
		if m == t.target || m == t.witness {
			continue
		}
		var invitation control.Invitation
		if err := m.query(t.ctx, "invite", &invitation); err == nil {
			invited = invitation
			break
		}
		if !t.target.isOn() || t.target.exec(t.ctx, "test ! -e "+configFile) == nil { // as the refusal advises
			_ = m.exec(t.ctx, "haven node confirm-fenced --force --no-wait "+t.target.Name())
			t.cancelStuckConfiguration(m)
		}
	}

	if err := t.target.boot(t.harness.ctx); err != nil {
		return err
	}
	return t.target.exec(t.ctx, fmt.Sprintf("echo %s | haven join --witness=%t %s",
		invited.Token, t.target == t.witness, invited.Address))
}

// bootMembers boots all members except the given one and those that another step keeps off.
func (l *harness) bootMembers(except *machine) {
	for _, m := range l.members {
		if m == except {
			continue
		}
		if m.power.TryLock() {
			_ = m.boot(l.ctx)
			m.power.Unlock()
		}
	}
}

// joinAgain runs init or join on a machine that is a node. If it has left meanwhile, both fail: one
// lacks a token, the other an address.
func (t *stepRun) joinAgain() error {
	if t.target != t.witness && t.random.IntN(2) == 0 {
		return t.target.exec(t.ctx, "haven init")
	}
	return t.target.exec(t.ctx, fmt.Sprintf("haven join --witness=%t %s </dev/null",
		t.target == t.witness, pick(t.random, t.members).Address(0)))
}

// cancelStuckConfiguration cancels a configuration that stays pending, such as the removal of another node that needs
// the vote of the lost one.
func (t *stepRun) cancelStuckConfiguration(m *machine) {
	var before, after control.Report
	if m.query(t.ctx, "status", &before) != nil || before.Pending == "" {
		return
	}
	t.pause(10 * time.Second)
	if m.query(t.ctx, "status", &after) == nil && after.Pending == before.Pending {
		t.runFix(remedy.Command{Node: m.Name(), Line: "haven configure rollback"})
	}
}
