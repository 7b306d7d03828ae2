package main

import (
	"context"
	"strings"
	"testing"

	"haven/agents/drbd/drbdtest"
	"haven/cmd/haven/internal/clitest"
	"haven/control"
)

func TestDRBDStatus(t *testing.T) {
	var b strings.Builder
	for _, recording := range []string{
		"proc/connected", "proc/source", "proc/target", "proc/alone", "proc/outdated", "proc/new", "proc/standalone",
		"proc/detached", "proc/down", "", "nine/source.json",
	} {
		x := clitest.NewFixture(t, clitest.Office())
		x.Drbd = drbdtest.Kernel(t, recording)
		b.WriteString(x.Show(t, "drbd status"))
	}
	x := clitest.NewFixture(t, clitest.Office())
	x.Drbd = drbdtest.Kernel(t, "proc/source")
	b.WriteString(x.Show(t, "drbd status r1", "--json drbd status r0", "drbd", "drbd status r0 r1"))
	clitest.Golden(t, "drbd", b.String())
}

// TestFencePeerCommand: the input is in the environment, and the answer is the exit code.
func TestFencePeerCommand(t *testing.T) {
	s := clitest.Office()
	s.Nodes[1].State, s.Nodes[1].Fenced = "fenced", true
	x := clitest.NewFixture(t, s)
	x.Drbd = drbdtest.Kernel(t, "proc/alone")
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		return control.Configuration{Active: clitest.OfficeConfig()}, nil
	}
	t.Setenv("DRBD_PEER", "n2")
	for _, c := range []struct {
		resource, timeout string
		code              int
		text              string
	}{
		{"r0", "20s", 7, "haven drbd: r0: fence-peer n2 returns 7: n2 was fenced"},
		{"r0", "1ns", 1, "timed out"},
		{"", "20s", 64, "this handler is meant to be called by DRBD"},
	} {
		t.Setenv("DRBD_RESOURCE", c.resource)
		if text, code := x.Haven(t, "drbd", "fence-peer", "--timeout", c.timeout); code != c.code || !strings.Contains(text, c.text) {
			t.Errorf("exit code %d, want %d: %s", code, c.code, text)
		}
	}
}

func TestUnfencePeer(t *testing.T) {
	t.Setenv("DRBD_RESOURCE", "r0")
	t.Setenv("DRBD_PEER", "n1")
	x := clitest.NewFixture(t, clitest.Office())
	if text, code := x.Haven(t, "drbd", "unfence-peer"); code != 0 || !strings.Contains(text, "r0: this node has finished resyncing from n1") {
		t.Errorf("exit code %d: %s", code, text)
	}
}
