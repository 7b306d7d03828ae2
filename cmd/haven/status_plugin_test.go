package main

import (
	"bytes"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/control/server"
	"haven/internal/diag"
	"haven/problem"
)

// pluginUnknown is the exit code of a monitoring plugin that could not determine the status.
const pluginUnknown problem.Level = 3

// pluginStates are the names of a monitoring plugin's exit codes.
var pluginStates = []string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}

// plugin runs a command, and expects one line on stdout, nothing on stderr, and the exit code of a state.
func plugin(t *testing.T, x *clitest.Fixture, command string, want problem.Level) string {
	t.Helper()
	var out, errs bytes.Buffer
	code := x.Run(t, &out, &errs, strings.Fields(command)...)
	line := regexp.MustCompile(`^CLUSTER ` + pluginStates[want] + `: [^|\n]+(\|( [a-z_]+=\d+;;;0(;\d+)?)+)?\n$`)
	if code != int(want) || errs.Len() > 0 || !line.Match(out.Bytes()) || out.Len() > 1024 {
		t.Errorf("%s: exit code %d, want %d; stdout %q, stderr %q", command, code, want, &out, &errs)
	}
	return out.String()
}

func TestPluginSaysUnknown(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	for _, command := range []string{"status -s nosuch", "status -s --why", "status -ws", "status --typo -s", "--typo status --simple-status",
		"status -s -t soon", "status -s -t 0", "status -s -t"} {
		plugin(t, x, command, pluginUnknown)
	}
	plugin(t, x, "status -st 20 web", problem.OK)

	x = &clitest.Fixture{Socket: x.Socket + "2"}
	mute, err := server.Listen(x.Socket)
	if err != nil {
		t.Fatal(err)
	}
	plugin(t, x, "status -s --timeout 10ms", pluginUnknown)
	mute.Close()
	plugin(t, x, "status -s", problem.Crit)

	for code, want := range map[api.Code]problem.Level{api.CodeNoPermission: pluginUnknown, api.CodeUnavailable: problem.Crit} {
		x.Socket = filepath.Join(filepath.Dir(x.Socket), "refuses")
		server, err := server.ServeError(x.Socket, code, diag.Message{Cause: "two\nlines"})
		if err != nil {
			t.Fatal(err)
		}
		plugin(t, x, "status -s", want)
		server.Close()
	}
}

func TestPluginPrintsOneLineWithOneBar(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.Problems = []problem.Problem{{Level: problem.Warn, Headline: "ps | grep x=1\nhas failed" + strings.Repeat(" ä", 1000)}}
	if line := plugin(t, x, "status -s", problem.Warn); !strings.Contains(line, "| problems=1;;;0 nodes_present=3;;;0;3 groups_running=2;;;0;2 ") {
		t.Errorf("the performance data: %s", line)
	}
}
