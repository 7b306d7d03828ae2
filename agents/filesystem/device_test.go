package filesystem

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"haven/agents"
	"haven/internal/process"
)

// silentProgram ends with an exit code, and prints nothing.
type silentProgram struct {
	process.Spawner
	exit int
}

func (p silentProgram) Run(context.Context, process.Command) (process.Output, error) {
	return process.Output{Exit: p.exit}, nil
}

func TestFailureOfFindfsIsNoMissingDevice(t *testing.T) {
	a := &Agent{Path: []string{t.TempDir()}}
	if err := os.WriteFile(filepath.Join(a.Path[0], "findfs"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	for exit, isMissing := range map[int]bool{0: false, 1: true, 127: false, 137: false} {
		_, err := a.findByTag(t.Context(), &agents.Call{Runner: silentProgram{exit: exit}}, "LABEL", "haven-no-such-label")
		if err == nil || errors.Is(err, errNoDevice) != isMissing {
			t.Errorf("exit code %d: %v", exit, err)
		}
	}
}
