package script

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"haven/agents"
	"haven/internal/process"
)

// hangingRunner runs every program until its context ends.
type hangingRunner struct{ process.Spawner }

func (hangingRunner) Run(ctx context.Context, _ process.Command) (process.Output, error) {
	<-ctx.Done()
	return process.Output{}, ctx.Err()
}

func TestSilentTimeoutIsAFailure(t *testing.T) {
	path := filepath.Join(t.TempDir(), "svc")
	if err := os.WriteFile(path, []byte("#!/bin/sh\ncase $1 in\nstatus) sleep 60;;\nesac\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	a := &Agent{Path: path, Kind: agents.LSB}
	if r := a.Monitor(ctx, &agents.Call{Runner: hangingRunner{}}); r.Outcome != agents.Failed {
		t.Errorf("%+v", r)
	}
}
