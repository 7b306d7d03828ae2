package systemd

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestKill(t *testing.T) {
	for name, c := range map[string]struct {
		unit          state
		killed, fails bool
	}{
		"service":        {unit: state{SendSIGKILL: true, MainPID: 7}, killed: true},
		"SendSIGKILL=no": {unit: state{MainPID: 7}, fails: true},
		"no process":     {unit: state{SendSIGKILL: true, RemainAfterExit: true, Started: time.Second}},
		"container":      {unit: state{SendSIGKILL: true, MainPID: 7, Start: execStart{Args: []string{"/usr/bin/docker", "run", "app"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			within(t, func(t *testing.T, w *fakeSystemd) {
				// The service is a member, as the job of a timer is.
				w.put(&unit{ID: "app.timer", Active: "active", Activates: []string{"app.service"}})
				c.unit.ID, c.unit.Active = "app.service", "active"
				service := w.put(&unit{state: c.unit})
				err := w.agent(t, "app.timer").Kill(t.Context())
				synctest.Wait()
				if killed := service.Active == "failed"; killed != c.killed || (err != nil) != c.fails {
					t.Errorf("killed: %v, error: %v", killed, err)
				}
			})
		})
	}
}
