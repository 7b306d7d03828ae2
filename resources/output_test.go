package resources_test

import (
	"context"
	"runtime"
	"strings"
	"testing"

	"haven/internal/process"
	"haven/resources"
)

// The readers of a program's pipes have to wait for the only processor, far longer than the program runs.
func TestBusyDaemonReadsAllOutput(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	busy, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range 15 {
		go func() {
			for busy.Err() == nil {
				continue
			}
		}()
	}
	command := process.Command{Path: "/bin/sh", Args: []string{"-c", "printf %050000d 1; echo warning >&2"}, SeparateStdout: true}
	for range 8 {
		out, err := resources.Programs{Purpose: "test"}.Run(t.Context(), command)
		if err != nil || len(out.Stdout) != 50000 || !strings.Contains(out.All, "warning") {
			t.Fatalf("%d bytes of standard output, %d in all, %v", len(out.Stdout), len(out.All), err)
		}
	}
}

func TestChildThatPrintsForEverDelaysNoResult(t *testing.T) {
	command := process.Command{Path: "/bin/sh", Args: []string{"-c", "echo done; yes >&2 &"}, SeparateStdout: true}
	out, err := resources.Programs{Purpose: "test"}.Run(t.Context(), command)
	if err != nil || out.Stdout != "done\n" {
		t.Errorf("%q, %v", out.Stdout, err)
	}
}
