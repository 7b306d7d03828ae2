package systemd

import "testing"

func TestQueuedJobIsAChangeOnce(t *testing.T) {
	var h history
	stopped := state{ID: "postfix.service", Active: "inactive", Changed: 1}
	if got := h.lastChange(stopped); got != stopped.Changed {
		t.Errorf("a unit without a job has changed at %v", got)
	}
	waiting := stopped
	waiting.Job = 120
	first := h.lastChange(waiting)
	if first <= stopped.Changed {
		t.Errorf("a unit with a new job has changed at %v", first)
	}
	if again := h.lastChange(waiting); again != first {
		t.Errorf("the same job has changed the unit at %v and at %v", first, again)
	}
}
