package main

import (
	"strings"
	"testing"

	"haven/test/repository/pinned"
)

func TestPinnedFlags(t *testing.T) {
	for _, line := range pinned.Samples(t, "flags.txt", []string{
		"--config c --key k --node n1 --state-dir s --run-dir r --socket s --listen 10.0.0.11:694 --verbose --check",
		"--heartbeat h --split-brain accepted", "--instance office", "--dir d",
	}) {
		if s, code := parse(strings.Fields(line)); s == nil {
			t.Errorf("havend %s ends with %d; %s", line, code, pinned.Advice)
		}
	}
	pinned.Lines(t, "exit-codes.txt", pinned.Constants(t, "exit"))
}
