package systemd

import (
	"testing"
	"time"
)

func TestAServiceIsStoppedAfterItsStart(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: "db.service", Active: "activating", Sub: "start"})
		time.AfterFunc(2*time.Second, func() { w.set(u, func(u *unit) { u.Active, u.Sub = "active", "running" }) })
		began := time.Now()
		s := &Service{agent: *w.agent(t, "db")}
		if err := s.Stop(t.Context()); err != nil || time.Since(began) < 2*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
