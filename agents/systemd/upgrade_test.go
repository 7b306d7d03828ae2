package systemd

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyThePackagesOfKnownUnitsCount(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		units := w.agent(t, "web").units
		for upgraded, want := range map[string]bool{"web": true, "kernel": false} {
			units.mayHaveStopped = func(names ...string) bool { return slices.Contains(names, upgraded) }
			if got := units.IsUpgradingAny(); got != want {
				t.Errorf("during the upgrade of %s: got %t, want %t", upgraded, got, want)
			}
		}
	})
}

func TestEachUpgradeOfAServiceHasItsOwnLimit(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: web, Active: "inactive"})
		units := w.agent(t, "web").units
		units.mayHaveStopped = func(...string) bool { return true }
		service, err := units.Service("web")
		if err != nil {
			t.Fatal(err)
		}
		for upgrade := range 2 {
			w.set(u, func(u *unit) { u.Ended += time.Second })
			atFirst := service.AwaitsPackage(t.Context())
			time.Sleep(stallTimeout)
			if later := service.AwaitsPackage(t.Context()); !atFirst || later {
				t.Errorf("upgrade %d: the service waits at first: %t, and after the limit: %t", upgrade, atFirst, later)
			}
		}
	})
}

func TestAServiceAwaitsItsPackageUnlessItHasCrashed(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: web})
		units := w.agent(t, "web").units
		units.mayHaveStopped = func(...string) bool { return true }
		service, err := units.Service("web")
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			active, result string
			awaits         bool
		}{
			{"active", "success", false},
			{"deactivating", "success", true},
			{"deactivating", "signal", false},
			{"inactive", "success", true},
			{"failed", "signal", false},
		} {
			w.set(u, func(u *unit) { u.Active, u.Result = c.active, c.result })
			if got := service.AwaitsPackage(t.Context()); got != c.awaits {
				t.Errorf("%s with the result %s: got %t, want %t", c.active, c.result, got, c.awaits)
			}
		}
	})
}
