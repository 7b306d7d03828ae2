package exec

import (
	"testing"

	"haven/test/repository/pinned"
)

// The next daemon finds the running command by this file.
func TestPinned(t *testing.T) { pinned.JSON(t, map[string]any{"service": service{}}) }
