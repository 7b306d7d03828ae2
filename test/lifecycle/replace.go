package main

import (
	"errors"
	"fmt"
	"time"

	"haven/control"
)

// replace loses a machine with its disk, and lets a fresh one join under its name. The operator
// retries a failed or interrupted join until it succeeds.
func (t *turn) replace() error {
	return t.lose(func(*machine) error {
		rest := *t
		rest.ctx = t.life.ctx // only the first join can be killed
		if err := t.on.PowerOn(rest.ctx); err != nil {
			return err
		}
		for { // retry, because its power may be cut meanwhile
			if err := t.on.reinstall(rest.ctx); err == nil || rest.ctx.Err() != nil {
				break
			}
			_ = t.on.PowerOn(rest.ctx)
			rest.pause(poll)
		}
		_ = t.on.PowerCut()

		first := t.joinUnderItsName()
		err := first
		deadline := time.Now().Add(commandTime)
		for err != nil && time.Now().Before(deadline) && rest.ctx.Err() == nil {
			t.say("the join is repeated: %v", err)
			t.repair()
			rest.pause(time.Second)
			err = rest.joinUnderItsName()
		}
		return errors.Join(first, err)
	})
}

// joinUnderItsName runs haven join on t.on, with a token of the first node that makes one.
func (t *turn) joinUnderItsName() error {
	// A join that was nearly finished needs no token.
	invited := control.Invitation{Token: "none", Address: t.on.Address(0).String()}
	t.bootMembers(t.on)
	for _, m := range t.members {
		if m == t.on || m == t.witness {
			continue
		}
		var invitation control.Invitation
		if err := m.ask(t.ctx, "invite", &invitation); err == nil {
			invited = invitation
			break
		}
		if !t.on.isOn() || t.on.do(t.ctx, "test ! -e "+configFile) == nil { // as the refusal advises
			_ = m.do(t.ctx, "haven node confirm-fenced --force "+t.on.Name())
		}
	}

	if err := t.on.boot(t.life.ctx); err != nil {
		return err
	}
	return t.on.do(t.ctx, fmt.Sprintf("echo %s | haven join --witness=%t %s",
		invited.Token, t.on == t.witness, invited.Address))
}

// bootMembers boots all members except the given one and those that another step keeps off.
func (l *life) bootMembers(but *machine) {
	for _, m := range l.members {
		if m == but {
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
func (t *turn) joinAgain() error {
	if t.on != t.witness && t.dice.IntN(2) == 0 {
		return t.on.do(t.ctx, "haven init")
	}
	return t.on.do(t.ctx, fmt.Sprintf("haven join --witness=%t %s </dev/null",
		t.on == t.witness, pick(t.dice, t.members).Address(0)))
}
