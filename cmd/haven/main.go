// Command haven shows and controls a Haven cluster. It is a thin client of the API that havend
// serves on a unix socket; see docs/reference/commands.md.
package main

import (
	"context"
	"log/syslog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/convert"
	"haven/cmd/haven/internal/doctor"
	"haven/cmd/haven/internal/setup"
	"haven/cmd/haven/root"
	"haven/control"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	env := &cli.Env{
		In:           os.Stdin,
		Out:          os.Stdout,
		Err:          os.Stderr,
		Now:          time.Now,
		Zone:         time.Local,
		Interactive:  isTerminal(os.Stdin),
		Terminal:     isTerminal(os.Stdout),
		TerminalSize: func() (int, int) { return terminalSize(os.Stdout) },
	}
	env.Color = env.Terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	env.Host = cli.Host{
		Syslog:           writeSyslog,
		ControlDaemon:    func(ctx context.Context, action string) error { return setup.ControlDaemon(ctx, env, action) },
		CheckDaemonStart: func(ctx context.Context) error { return setup.CheckStart(ctx, env) },
		Reboot:           setup.Reboot,
		Diagnose: func(ctx context.Context, files bool) (control.Diagnosis, error) {
			return doctor.DiagnoseLocally(ctx, env, files)
		},
		Site: convert.LocalSite,
	}

	os.Exit(root.Run(ctx, env, os.Args[1:]))
}

// writeSyslog writes a line to syslog, if it is available.
func writeSyslog(text string) {
	if w, err := syslog.New(syslog.LOG_DAEMON|syslog.LOG_NOTICE, "haven-drbd"); err == nil {
		_ = w.Notice(text)
		_ = w.Close()
	}
}

// terminalSize returns 0, 0 if the size is unknown.
func terminalSize(f *os.File) (rows, columns int) {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, 0
	}
	return int(size.Row), int(size.Col)
}

func isTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}
