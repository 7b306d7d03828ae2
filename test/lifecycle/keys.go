package main

import "slices"

// rotateKey replaces the key, sometimes from two nodes at once. Then at least one may fail.
func (t *turn) rotateKey() error {
	// A machine that is removed while it is off must still be told so, which takes its key.
	if !t.keying.TryRLock() {
		return errSkipped
	}
	defer t.keying.RUnlock()
	if slices.ContainsFunc(t.members, func(m *machine) bool { return !m.isOn() }) {
		return errSkipped
	}
	other := t.another()
	if other == nil || t.dice.IntN(3) > 0 {
		return t.on.do(t.ctx, "haven key rotate")
	}
	t.say("rotate-key on %s too", other.Name())
	ended := make(chan error)
	go func() { ended <- other.do(t.ctx, "haven key rotate") }()
	if first, second := t.on.do(t.ctx, "haven key rotate"), <-ended; first != nil && second != nil {
		return t.on.do(t.ctx, "haven key rotate")
	}
	return nil
}
