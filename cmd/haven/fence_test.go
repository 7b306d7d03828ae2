package main

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
)

// devices gives the nodes fence devices.
func (x *fixture) devices() {
	x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		c := officeConfig()
		c.Fencing = []config.FenceDevice{
			{Name: "ipmi2", Agent: "fence_ipmilan", Targets: []string{"n2"}, Level: 1, Action: "reboot"},
			{Name: "pdu-a", Agent: "fence_apc", Targets: []string{"n1", "n2"}, Level: 2, Action: "off"},
			{Name: "pdu-b", Agent: "fence_apc", Targets: []string{"n1", "n2"}, Level: 2, Action: "off"},
		}
		return control.Configuration{InForce: c}, nil
	}
}

// away returns the office cluster with n2 silent and the state of its group unknown.
func away() api.Status {
	s := office()
	s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 754_000}
	setGroupState(group(&s, "web"), "unknown", "n2")
	return s
}

// An irreversible order needs --force or a confirmation. Only the node's name confirms it.
func TestConfirmation(t *testing.T) {
	var b strings.Builder
	for _, c := range []struct {
		command, typed string
		code           int
		orders         int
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
		{"--json node fence n2", "", 107, 0},
	} {
		x := newFixture(t, away())
		x.devices()
		orders := 0
		x.daemon.OrderFunc = func(context.Context, api.Order) (api.OrderResult, error) {
			orders++
			return api.OrderResult{Text: "done", Bare: true}, nil
		}
		x.typed = c.typed
		if c.typed != "" {
			b.WriteString("(on a terminal, " + strings.TrimSpace(c.typed) + " is typed)\n")
		}
		b.WriteString(x.show(t, c.command))
		if _, code := x.haven(t, strings.Fields(c.command)...); code != c.code || orders != 2*c.orders {
			t.Errorf("%s, typed %q: exit code %d and %d orders, want %d and %d", c.command, c.typed, code, orders, c.code, 2*c.orders)
		}
	}
	golden(t, "confirm", b.String())
}

// An interrupt at the prompt ends the command without waiting for input.
func TestConfirmationInterrupted(t *testing.T) {
	x := newFixture(t, away())
	x.devices()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	asked := &watchedBuffer{want: "Type n2 to continue: ", seen: make(chan struct{})}
	var out bytes.Buffer
	block := make(chan struct{})
	defer close(block)
	go func() {
		<-asked.seen
		cancel()
	}()
	env := &Env{In: silent(block), interactive: true, Out: &out, Err: asked, now: time.Now, zone: time.UTC}
	if code := Run(ctx, env, []string{"--socket", x.socket, "node", "fence", "n2"}); code != 1 || !strings.Contains(asked.String(), "nothing has been done") {
		t.Errorf("exit code %d:\n%s", code, asked)
	}
}

// silent is a terminal with no input: Read blocks until the channel is closed.
type silent chan struct{}

func (s silent) Read([]byte) (int, error) {
	<-s
	return 0, context.Canceled
}
