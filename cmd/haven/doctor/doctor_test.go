package doctor_test

import (
	"context"
	"encoding/json"
	"testing"

	"haven/cmd/haven/clitest"
	"haven/control"
	"haven/control/health"
)

func TestDoctor(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.DiagnoseFunc = func(files bool) []control.Diagnosis {
		if files {
			t.Error("files were asked for")
		}
		return clitest.Diagnoses()
	}
	text := x.Show(t, "doctor", "--json doctor")
	x.Daemon.DiagnoseFunc = func(bool) []control.Diagnosis { return []control.Diagnosis{{Node: "n1"}, {Node: "n2"}} }
	clitest.Golden(t, "doctor", text+x.Show(t, "doctor"))

	var all []control.Diagnosis
	if text, code := x.Haven(t, "--json", "doctor"); code != 0 || json.Unmarshal([]byte(text), &all) != nil || len(all) != 2 {
		t.Errorf("%d %s", code, text)
	}
}

// TestDoctorAlone: without a daemon, as before the first start, doctor checks the local
// machine.
func TestDoctorAlone(t *testing.T) {
	x := &clitest.Fixture{Machine: func(context.Context, bool) (control.Diagnosis, error) {
		return control.Diagnosis{Findings: []control.Finding{{Check: "managers", Level: health.Crit,
			Symptom: "two cluster managers claim the same virtual IP, or stop each other's services",
			Cause:   "keepalived runs", Fix: "systemctl disable --now keepalived, once Haven has adopted its groups"}}}, nil
	}}
	text := x.Show(t, "doctor")
	x.Machine = func(context.Context, bool) (control.Diagnosis, error) { return control.Diagnosis{}, nil }
	clitest.Golden(t, "doctor-alone", text+x.Show(t, "doctor"))
}
