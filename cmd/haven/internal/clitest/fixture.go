// Package clitest runs haven command lines against a fake daemon, and compares their output with golden files. It
// is for tests only.
package clitest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/root"
	"haven/control"
	"haven/control/controltest"
	"haven/control/health"
	"haven/control/server"
)

// Update is the flag -update.
var Update = flag.Bool("update", false, "rewrite the golden files and the generated pages in docs/reference")

// Fixture is the environment of a command: a fake daemon, its journal, and a terminal.
type Fixture struct {
	Daemon  *controltest.Daemon
	Journal *server.Journal
	Socket  string // empty: no daemon runs
	Typed   string // terminal input; empty: no terminal
	Drbd    *drbd.Kernel
	Restart func(context.Context) error
	Reboot  func(context.Context) error
	Actions []string // what the commands have done to the daemon, such as "stop"
	Next    error    // why the next daemon would not start
	Machine func(context.Context, bool) (control.Diagnosis, error)

	// TimesOutAt, if set, makes a command time out as soon as it has printed this text. A short --timeout
	// would not do: on a busy machine, it can expire before the command has got that far.
	TimesOutAt string
}

// NewFixture starts a fake daemon with a status.
func NewFixture(t *testing.T, s api.Status) *Fixture {
	t.Helper()
	away := 0
	for _, n := range s.Nodes {
		if n.State == "offline" || n.State == "fenced" {
			away++
		}
	}
	s.FailureTolerance = max(1-away, 0) // of three
	x := &Fixture{Daemon: controltest.New(s), Journal: server.NewJournal(100)}
	x.Daemon.LinksFunc = func() []health.Link { return Links() }
	x.Socket = controltest.Serve(t, x.Daemon, x.Journal)
	return x
}

// Haven runs the program. It returns stdout and stderr interleaved, as on a terminal.
func (x *Fixture) Haven(t *testing.T, args ...string) (text string, code int) {
	t.Helper()
	var both bytes.Buffer
	code = x.Run(t, &both, &both, args...)
	return strings.ReplaceAll(both.String(), x.Socket, control.DefaultSocket), code
}

// Run runs the program with separate stdout and stderr, and returns its exit code.
func (x *Fixture) Run(t *testing.T, out, err *bytes.Buffer, args ...string) int {
	t.Helper()
	socket := x.Socket
	if socket == "" {
		socket = filepath.Join(t.TempDir(), "none")
		x.Socket = socket
	}
	env := &cli.Env{
		In: strings.NewReader(x.Typed), Interactive: x.Typed != "", Out: out, Err: err,
		Now: func() time.Time { return controltest.Now }, Zone: time.UTC,
		Host: cli.Host{
			DRBD: x.Drbd, ControlDaemon: x.controlDaemon, Diagnose: x.Machine, PollInterval: time.Millisecond,
			CheckDaemonStart: func(context.Context) error { return x.Next },
			Reboot:           x.Reboot,
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if x.TimesOutAt != "" {
		printed := &WatchedBuffer{Want: x.TimesOutAt, Seen: make(chan struct{})}
		env.Out = io.MultiWriter(out, printed)
		env.Err = io.MultiWriter(err, printed)
		ctx = expiringContext{Context: context.Background(), expired: printed.Seen}
	}
	return root.Run(ctx, env, append([]string{"--socket", socket}, args...))
}

func (x *Fixture) controlDaemon(ctx context.Context, action string) error {
	x.Actions = append(x.Actions, action)
	if (action == "restart" || action == cli.HandOver) && x.Restart != nil {
		return x.Restart(ctx)
	}
	return nil
}

// Show runs the commands and returns a terminal transcript.
func (x *Fixture) Show(t *testing.T, commands ...string) string {
	t.Helper()
	var b strings.Builder
	for _, command := range commands {
		text, code := x.Haven(t, strings.Fields(command)...)
		fmt.Fprintf(&b, "$ haven %s\n%s", command, text)
		if code != 0 {
			fmt.Fprintf(&b, "[exit code %d]\n", code)
		}
	}
	return b.String()
}

// Golden compares with testdata/NAME.txt.
func Golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".txt")
	if *Update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		t.Fatalf("%s is missing: go test -update", path)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs\n--- got\n%s--- want\n%s", path, got, want)
	}
}

func init() { cli.CompletionTimeout = time.Minute } // the machine may be busy
