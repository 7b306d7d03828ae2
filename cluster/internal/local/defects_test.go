package local

import "testing"

func TestUnexpectedEventIsReportedAndChangesNothing(t *testing.T) {
	f := newFixture(t, webServer)
	defects := 0
	f.Options.OnDefect = func(error) { defects++ }
	lg := f.addGroup(f.logged.Spec)
	lr := lg.resources[0]

	lg.on(groupPermitArrived)
	if defects != 1 || lg.phase != groupNotHeld {
		t.Errorf("a permit without a request: %d defects and the phase %d, want 1 and %d", defects, lg.phase, groupNotHeld)
	}
	lr.on(startSucceeded)
	if defects != 2 || lr.phase != resourceUnknown {
		t.Errorf("the end of a start that has not begun: %d defects and the phase %d, want 2 and %d", defects, lr.phase, resourceUnknown)
	}
}
