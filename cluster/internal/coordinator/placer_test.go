package coordinator

import (
	"testing"

	"haven/cluster/internal/step"
	"haven/internal/clock"
)

// Only failbackReady drops old grants, but is never called for a group without failback.
func TestGrantsDoNotAccumulate(t *testing.T) {
	pl := placer{coordinator: &Coordinator{Context: &step.Context{}}, grantTimes: map[string][]clock.Instant{}}
	for range 100 {
		pl.noteGrant("web")
	}
	if kept := len(pl.grantTimes["web"]); kept != maxCountedStarts {
		t.Errorf("%d grants are kept", kept)
	}
}
