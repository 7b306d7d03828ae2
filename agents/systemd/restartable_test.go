package systemd

import (
	"testing"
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
