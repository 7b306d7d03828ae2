package e2e

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"haven/test/lab/namespaces"
	"haven/test/lab/scenario"
	"haven/test/support/machine"
)

// TestScenarios plays the lab scenarios that need neither systemd nor their own kernel.
func TestScenarios(t *testing.T) {
	machine.Require(t, machine.Namespaces)
	files, err := filepath.Glob("../../scenarios/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	p, err := scenario.ReadPrograms(programs.Havend, programs.Haven, "../../../etc/systemd/havend.service")
	if err != nil {
		t.Fatal(err)
	}
	played := 0
	for _, file := range files {
		s, err := scenario.Load(file)
		if err != nil {
			t.Fatal(err)
		}
		if !s.Supports("namespaces") {
			continue
		}
		played++
		text, _ := os.ReadFile(file)
		if bytes.Contains(text, []byte("/tmp/")) {
			t.Errorf("%s uses /tmp, which its hosts share with this machine; each has a /root of its own", file)
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			slowUnlessListed(t)
			machine.Require(t, s.Requires...)
			if !s.IsPlayedAlone("namespaces") {
				t.Parallel()
			}
			l, err := namespaces.Open(t.Context(), s.Topology)
			if errors.Is(err, namespaces.ErrMissing) {
				machine.Skip(t, machine.Program, err)
			}
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			player := &scenario.Player{Programs: p, Out: t.Output(), Repository: "../../.."}
			if err := player.Play(t.Context(), s, l); err != nil {
				t.Error(err)
			}
			for _, name := range s.Topology.Members() {
				checkCrashes(t, l, name)
			}
		})
	}
	if played == 0 {
		t.Error("there is no scenario for namespaces")
	}
}

// checkCrashes fails the test if a host's daemon has raced or crashed. A scenario need not notice: the daemon is restarted.
func checkCrashes(t *testing.T, l scenario.Lab, name string) {
	h, err := l.Host(name)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // a paused host does not answer
	defer cancel()
	const find = `[ -f /var/log/havend.log ] && grep -a -A 60 -E '^(WARNING: DATA RACE|panic: |fatal error: )' /var/log/havend.log`
	if out, code, err := h.Run(ctx, find); err == nil && code == 0 {
		t.Errorf("the daemon of %s has raced or crashed:\n%s", name, out)
	}
}
