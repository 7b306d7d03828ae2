package systemd

import (
	"log/slog"
	"testing"
	"time"
)

func TestIsRestartingOnlyWhileTheUnitChanges(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		for active, want := range map[string]bool{
			"activating": true, "deactivating": true, "active": false, "inactive": false, "failed": false,
		} {
			w.put(&unit{ID: web, Active: active})
			if got := w.agent(t, "web").IsRestarting(t.Context()); got != want {
				t.Errorf("IsRestarting of a unit that is %s = %t, want %t", active, got, want)
			}
		}
	})
}

func TestRestartUnlessNewLeavesOtherUnitsAlone(t *testing.T) {
	const longAgo, justNow = -time.Hour, noTimeout
	for name, c := range map[string]struct {
		unit      state
		restarted bool
	}{
		"hung":                    {state{ID: web, Active: "active", Started: longAgo}, true},
		"hung, and just reloaded": {state{ID: web, Active: "active", Started: longAgo, Changed: justNow}, true},
		"just restarted by hand":  {state{ID: web, Active: "active", Started: justNow}, false},
		"starting slowly":         {state{ID: web, Active: "activating", Job: 7, Started: longAgo}, false},
		"stopped":                 {state{ID: web, Active: "inactive", Started: longAgo}, false},
	} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			w.put(&unit{state: c.unit})
			units := &Units{Root: w.root, dial: w.dial}
			units.RestartUnlessNew(t.Context(), "web", time.Minute, slog.New(slog.DiscardHandler))
			if calls := w.called(); (calls != "") != c.restarted {
				t.Errorf("%s: the calls are %q, but a restart is expected: %t", name, calls, c.restarted)
			}
		})
	}
}
