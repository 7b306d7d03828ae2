package local

import "testing"

// Nothing is monitored in maintenance, so the status would otherwise show a recovery until the maintenance ends.
func TestMaintenanceReportsNoRecovery(t *testing.T) {
	lr := localResource{phase: resourceRunning, recovering: "new opens wait"}
	for inMaintenance, want := range map[bool]string{false: "new opens wait", true: ""} {
		if got := lr.status("n1", inMaintenance).Recovering; got != want {
			t.Errorf("in maintenance: %v: recovering is %q, want %q", inMaintenance, got, want)
		}
	}
}
