package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
)

// colorNames makes the escape sequences readable in a golden file.
var colorNames = strings.NewReplacer("\x1b[32m", "<green>", "\x1b[33m", "<yellow>", "\x1b[1;31m", "<red>", "\x1b[1m", "<bold>", "\x1b[0m", "</>")

func TestStatusOnATerminal(t *testing.T) {
	trouble := clitest.Office()
	trouble.Nodes[0].State = api.NodeStandby
	trouble.Nodes[1].State, trouble.Nodes[1].Silent = api.NodeOffline, 754_000
	for _, name := range []string{"web", "db"} {
		clitest.SetUnplaced(clitest.Group(&trouble, name), api.Reason{Node: "n1", Code: "standby", Text: "n1 is in standby"},
			api.Reason{Node: "n2", Code: "silent", Text: "no heartbeat from n2"})
	}
	trouble.Devices = []api.DeviceStatus{{Name: "ipmi2", Agent: "fence_ipmilan", Targets: []string{"n2"}, State: api.CheckFailed,
		FailedTargets: []string{"n2"},
		Reason:        "monitor timed out after 1m0s, and so did the attempt before it"}}

	var out bytes.Buffer
	for _, s := range []api.Status{clitest.Office(), trouble} {
		env := &cli.Env{Out: &out, Err: &out, Zone: time.UTC, Terminal: true, Color: true, TerminalSize: func() (int, int) { return 24, 80 }}
		out.WriteString("$ haven status\n")
		root.Run(t.Context(), env, []string{"--socket", clitest.NewFixture(t, s).Socket, "status"})
	}
	clitest.Golden(t, "terminal", colorNames.Replace(out.String()))
}
