package main

import "slices"

// rotateKey replaces the key, sometimes from two nodes at once. Then at least one may fail.
func (t *turn) rotateKey() error {
	// A node that is removed while it is off needs a valid key to learn of its removal.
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
	err := t.on.do(t.ctx, "haven key rotate")
	otherErr := <-ended
	if err != nil && otherErr != nil {
		return t.on.do(t.ctx, "haven key rotate")
	}
	return nil
}
