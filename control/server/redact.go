package server

import (
	"haven/control"
	"haven/internal/diag"
)

// Redact returns a copy of a response for read-only users: with all of Haven's own text, and without any api.Output.
func Redact[T any](answer T) T {
	if report, ok := any(answer).(control.Report); ok {
		report.Public = true
		answer = any(report).(T)
	}
	return diag.Hide(answer)
}
