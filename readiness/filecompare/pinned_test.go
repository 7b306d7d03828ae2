package filecompare

import (
	"testing"

	"haven/test/repository/pinned"
)

// A call between daemons.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"query": query{}, "answer": answer{}})
}
