package main

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
)

// away returns the office cluster with n2 silent and the state of its group unknown.
func away() api.Status {
	s := clitest.Office()
	s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 754_000, Watchdog: 5000}
	clitest.SetGroupState(clitest.Group(&s, "web"), "unknown", "n2")
	return s
}

// An irreversible request needs --force or a confirmation. Only the node's name confirms it.
func TestConfirmation(t *testing.T) {
	var b strings.Builder
	for _, c := range []struct {
		command, typed string
		code           int
		requests       int
	}{
		{"node fence n2", "", 107, 0},
		{"node fence n2", "yes\n", 1, 0},
		{"node fence n2", "n2\n", 0, 1},
		{"node fence n2 --force", "", 0, 1},
		{"node fence w1", "w1\n", 113, 0},
		{"node confirm-fenced n2", "", 107, 0},
		{"node confirm-fenced n2", "n1\n", 1, 0},
		{"node confirm-fenced n2", "n2\n", 0, 1},
		{"node clearstate n2 --force", "", 0, 1},
		{"node confirm-fenced n1 --force", "", 107, 0},
		{"node forget n2", "n2\n", 0, 1},
		{"node forget n2", "\n", 1, 0},
		{"node forget n1 --force", "", 107, 0},
		{"node test-watchdog n2", "", 107, 0},
		{"node test-watchdog n2", "yes\n", 1, 0},
		{"node test-watchdog n2", "n2\n", 0, 1},
		{"node test-watchdog n1", "n1\n", 113, 0},
		{"--json node fence n2", "", 107, 0},
	} {
		x := clitest.NewFixture(t, away())
		x.AddFenceDevices()
		requests := 0
		x.Daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) {
			requests++
			return api.RequestResult{Text: "done", Bare: true, Unchanged: true}, nil
		}
		x.Typed = c.typed
		if c.typed != "" {
			b.WriteString("(on a terminal, " + strings.TrimSpace(c.typed) + " is typed)\n")
		}
		b.WriteString(x.Show(t, c.command))
		if _, code := x.Haven(t, strings.Fields(c.command)...); code != c.code || requests != 2*c.requests {
			t.Errorf("%s, typed %q: exit code %d and %d requests, want %d and %d", c.command, c.typed, code, requests, c.code, 2*c.requests)
		}
	}
	clitest.Golden(t, "confirm", b.String())
}

// One of two nodes cannot know what its peer has decided alone.
func TestConfirmationWarnsOfLostChanges(t *testing.T) {
	for _, quorum := range []bool{true, false} {
		s := away()
		s.Quorum = quorum
		shown := clitest.NewFixture(t, s).Show(t, "node confirm-fenced n2")
		warns := strings.Contains(shown, "Changes that were stored only on n2 may be lost")
		if warns == quorum {
			t.Errorf("quorum %t: got warning %t, want %t:\n%s", quorum, warns, !quorum, shown)
		}
	}
}

// An interrupt at the prompt ends the command without waiting for input.
func TestConfirmationInterrupted(t *testing.T) {
	x := clitest.NewFixture(t, away())
	x.AddFenceDevices()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	asked := &clitest.WatchedBuffer{Want: "Type n2 to continue: ", Seen: make(chan struct{})}
	var out bytes.Buffer
	block := make(chan struct{})
	defer close(block)
	go func() {
		<-asked.Seen
		cancel()
	}()
	env := &cli.Env{In: silent(block), Interactive: true, Out: &out, Err: asked, Now: time.Now, Zone: time.UTC}
	code := root.Run(ctx, env, []string{"--socket", x.Socket, "node", "fence", "n2"})
	if code != 1 || !strings.Contains(asked.String(), "nothing was changed") {
		t.Errorf("exit code %d:\n%s", code, asked)
	}
}

// silent is a terminal with no input: Read blocks until the channel is closed.
type silent chan struct{}

func (s silent) Read([]byte) (int, error) {
	<-s
	return 0, context.Canceled
}
