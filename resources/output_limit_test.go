package resources_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/internal/process"
	"haven/resources"
	"haven/test/support/capped"
)

// The script ends only when its output has been truncated, and Manager.BoundLogs does not run.
func TestOutputOfAStartIsBounded(t *testing.T) {
	b := newFixture(t)
	r := b.script("flood", fmt.Sprintf(`#!/bin/sh
case $1 in
start)
	head -c 5000000 /dev/zero
	while [ "$(stat -L -c %%s /proc/$$/fd/1)" -gt %d ]; do sleep 0.01; done;;
status) echo running;;
esac`, process.LogLimit))
	capped.Run(t, func() { b.want(api.Running, api.Start, r) })
}

func TestOutputOfAProgramIsBounded(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	flood := process.Command{Path: "/bin/sh", Args: []string{"-c", "echo first; head -c 20000000 /dev/zero; echo last"}}
	capped.Run(t, func() {
		out, err := resources.Programs{}.Run(ctx, flood)
		if err != nil || len(out.All) > 65<<10 || !strings.HasPrefix(out.All, "first") || !strings.HasSuffix(out.All, "last\n") {
			t.Errorf("%d bytes, %v", len(out.All), err)
		}
		flood.SeparateStdout = true
		if out, err := (resources.Programs{}).Run(ctx, flood); !errors.Is(err, process.ErrOutputTooLong) || out.Stdout != "" {
			t.Errorf("for a parser: %d bytes, %v", len(out.Stdout), err)
		}
	})
}
