package main

import "slices"

// rotateKey replaces the key, sometimes from two nodes at once. Then at least one may fail.
func (t *stepRun) rotateKey() error {
	// A node that is removed while it is off needs a valid key to learn of its removal.
	if !t.keyMu.TryRLock() {
		return errSkipped
	}
	defer t.keyMu.RUnlock()
	if slices.ContainsFunc(t.members, func(m *machine) bool { return !m.isOn() }) {
		return errSkipped
	}

	other := t.otherNode()
	if other == nil || t.random.IntN(3) > 0 {
		return t.target.exec(t.ctx, "haven key rotate")
	}
	t.logf("rotate-key on %s too", other.Name())
	ended := make(chan error)
	go func() { ended <- other.exec(t.ctx, "haven key rotate") }()
	err := t.target.exec(t.ctx, "haven key rotate")
	otherErr := <-ended
	if err != nil && otherErr != nil {
		return t.target.exec(t.ctx, "haven key rotate")
	}
	return nil
}
