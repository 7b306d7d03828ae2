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
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c := &cli{in: os.Stdin, out: os.Stdout, err: os.Stderr, now: time.Now, zone: time.Local}
	c.interactive = isTerminal(os.Stdin)
	c.syslog = noteInSyslog
	c.restart = c.restartDaemon
	c.wouldStart = c.checkStart
	c.machine = c.diagnoseLocally
	c.site = localSite
	c.terminal = isTerminal(os.Stdout)
	c.size = func() (int, int) { return terminalSize(os.Stdout) }
	c.color = c.terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	os.Exit(c.run(ctx, os.Args[1:]))
}

// noteInSyslog writes a line to syslog, if it is available.
func noteInSyslog(text string) {
	if w, err := syslog.New(syslog.LOG_DAEMON|syslog.LOG_NOTICE, "haven-drbd"); err == nil {
		_ = w.Notice(text)
		_ = w.Close()
	}
}
