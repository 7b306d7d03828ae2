package director

import (
	"testing"

	"haven/test/repository/pinned"
)

// The next daemon reads this file.
func TestPinned(t *testing.T) { pinned.JSON(t, map[string]any{"table": &record{}}) }
