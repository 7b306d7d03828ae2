package main

import (
	"path/filepath"

	"haven/control"
	"haven/internal/process"
)

// maxWitnessValues limits the lists in a witness's reply. Decoded, they take thirty times their size.
const maxWitnessValues = 1 << 17

// sanitizeDiagnosis returns a witness's diagnosis under its own name, and without anything that a terminal or tar would act on.
func sanitizeDiagnosis(witness string, e control.Diagnosis) control.Diagnosis {
	plain := process.Printable
	out := control.Diagnosis{
		Node: witness, Unknown: plain(e.Unknown), Timestamp: e.Timestamp, Version: plain(e.Version),
		Facts: map[string]string{}, Files: map[string]string{},
	}
	for _, f := range e.Findings {
		out.Findings = append(out.Findings,
			control.Finding{Check: plain(f.Check), Level: f.Level, Symptom: plain(f.Symptom), Cause: plain(f.Cause), Fix: plain(f.Fix)})
	}
	for name, value := range e.Facts {
		out.Facts[plain(name)] = plain(value)
	}
	for name, text := range e.Files {
		name = plain(name)
		if filepath.IsLocal(name) {
			out.Files[name] = text
		}
	}
	return out
}
