package drbd

import (
	"testing"

	"haven/test/repository/pinned"
)

// The next daemon reads these files, and the scripts of the package know their names.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"ledger": ledger{}})
	pinned.Lines(t, "files.txt", []string{ledgerFile, helperProgram, new(Kernel).failureMarker("r0").Path()})
}
