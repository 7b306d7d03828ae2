package simulation

import (
	"testing"
	"time"

	"haven/cluster/api"
)

// A dry run counts the stop of the old resources and the start of the new ones: 5s for each, and neighbouring addresses count once.
func TestPreviewSaysHowLong(t *testing.T) {
	for _, c := range []struct {
		next   string
		what   api.TransitionKind
		within time.Duration
	}{
		{`group web "n1 10.0.9.2 10.0.9.3"`, api.TransitionRestart, 10 * time.Second},
		{`group web "n1 10.0.9.1 10.0.9.2"`, api.TransitionChange, 0},
		{`group web "n2 10.0.9.1" nodes=n2,n3`, api.TransitionMove, 10 * time.Second},
	} {
		w := NewWorld(Options{})
		for _, line := range []string{"cluster nodes=n1,n2,n3", `group web "n1 10.0.9.1"`, "boot all", "run 30s", c.next} {
			if err := w.Do(line); err != nil {
				t.Fatal(err)
			}
		}
		asked := w.apply(w.byName["n2"], true)
		w.Run(5 * time.Second)
		if got := asked.result.Changes; len(got) != 1 || got[0].What != c.what || got[0].Within != c.within {
			t.Errorf("%s: %+v", c.next, asked.result)
		}
	}
}
