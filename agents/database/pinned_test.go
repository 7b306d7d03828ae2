package database

import (
	"testing"

	"haven/test/repository/pinned"
)

// The next daemon reads these files, and a job outlives the daemon that has started it.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"job": job{}, "outcome": jobStatus{}, "unfinished": unfinishedMarker{},
		"introductions": introductions{}, "introduction-call": introductionCall{}})
	pinned.Lines(t, "roles.txt", pinned.Constants(t, "mark"))
}
