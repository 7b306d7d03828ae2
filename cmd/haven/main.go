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

	"haven/control"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	env := &Env{
		In:           os.Stdin,
		Out:          os.Stdout,
		Err:          os.Stderr,
		now:          time.Now,
		zone:         time.Local,
		interactive:  isTerminal(os.Stdin),
		terminal:     isTerminal(os.Stdout),
		TerminalSize: func() (int, int) { return terminalSize(os.Stdout) },
	}
	env.color = env.terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	env.Host = Host{
		Syslog:           writeSyslog,
		RestartDaemon:    func(ctx context.Context) error { return restartDaemon(ctx, env) },
		CheckDaemonStart: func(ctx context.Context) error { return checkStart(ctx, env) },
		Diagnose: func(ctx context.Context, files bool) (control.Diagnosis, error) {
			return diagnoseLocally(ctx, env, files)
		},
		Site: localSite,
	}

	os.Exit(Run(ctx, env, os.Args[1:]))
}

// writeSyslog writes a line to syslog, if it is available.
func writeSyslog(text string) {
	if w, err := syslog.New(syslog.LOG_DAEMON|syslog.LOG_NOTICE, "haven-drbd"); err == nil {
		_ = w.Notice(text)
		_ = w.Close()
	}
}
