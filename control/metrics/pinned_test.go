package metrics

import (
	"strings"
	"testing"

	"haven/test/repository/pinned"
)

func TestPinned(t *testing.T) {
	var today []string
	for name, typeAndLabels := range shown(t) {
		today = append(today, strings.TrimSpace(name+" "+typeAndLabels))
	}
	pinned.Lines(t, "metrics.txt", today)
}
