package diagnosis

import (
	"strings"
	"testing"

	"haven/control"
	"haven/problem"
)

func TestWitnessDiagnosisIsOnlyShown(t *testing.T) {
	e := sanitizeDiagnosis("w1", control.Diagnosis{
		Node:     "../n1",
		Findings: []problem.Problem{{Fix: "\x1b[2Jreboot"}},
		Files:    map[string]string{"journal.txt": "", "../../.profile": "", "/etc/passwd": "", ".\x00./.profile": ""},
	})
	if _, kept := e.Files["journal.txt"]; e.Node != "w1" || !kept || len(e.Files) != 1 || strings.Contains(e.Findings[0].Fix, "\x1b") {
		t.Errorf("%+v", e)
	}
}
