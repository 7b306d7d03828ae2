package configcheck

import (
	"testing"

	"haven/test/repository/pinned"
)

// A call between daemons. Package daemon pins the exported ones.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"trial": trial{}})
}
