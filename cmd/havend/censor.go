package main

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/director/status"
	"haven/internal/process"
)

// censor cleans the words of programs and servers where they enter the daemon's state or its log.
// The status, the history, the alerts and the other nodes then never have a password or a terminal's
// command. The zero value is ready to use, and it is safe for concurrent use.
type censor struct {
	known atomic.Pointer[func(string) string] // of the configuration in force
}

// maxReason is the length in bytes of the longest text that is kept. Reasons go into heartbeats and the log.
const maxReason = 2000

// clean returns a text without passwords, in one printable line of limited length. It never blocks.
func (c *censor) clean(text string) string {
	if text == "" {
		return ""
	}
	hide := config.HidePasswords
	if known := c.known.Load(); known != nil {
		hide = *known
	}
	text = hide(process.Printable(text))
	if len(text) > maxReason {
		text = strings.ToValidUTF8(text[:maxReason], "") + "…"
	}
	return text
}

// followSecrets tells the censor the passwords of the configuration in force. It reads their files again
// every minute, because they may change without a reload.
func (d *daemon) followSecrets(ctx context.Context) {
	again := time.NewTicker(time.Minute)
	defer again.Stop()
	var seen *config.Cluster
	for ctx.Err() == nil {
		changed := d.Changed()
		if c, _ := d.Config(); c != seen {
			seen = c
			hide := config.Censor(c)
			d.censor.known.Store(&hide)
			again.Stop()
			if config.HasSecretFiles(c) {
				again.Reset(time.Minute)
			}
		}
		select {
		case <-changed:
		case <-again.C:
			seen = nil
		case <-ctx.Done():
		}
	}
}

// event cleans the events that quote a program or a server.
func (c *censor) event(ev protocol.Event) protocol.Event {
	switch e := ev.(type) {
	case protocol.Result:
		e.Reason = c.clean(e.Reason)
		return e
	case protocol.HookEnded:
		e.Failure = c.clean(e.Failure)
		return e
	case protocol.Checked:
		e.Reason = c.clean(e.Reason)
		return e
	case protocol.Inspected:
		e.Lacks = c.clean(e.Lacks)
		return e
	case protocol.DatabaseReported:
		e.Report.Trouble, e.Report.Progress = c.clean(e.Report.Trouble), c.clean(e.Report.Progress)
		return e
	case protocol.FenceResult:
		e.Reason = c.clean(e.Reason)
		return e
	case protocol.FenceHealth:
		e.Reason = c.clean(e.Reason)
		return e
	}
	return ev
}

// directors cleans the answers of real servers, in place.
func (c *censor) directors(all []status.Director) []status.Director {
	for i := range all {
		all[i].Trouble = c.clean(all[i].Trouble)
		for _, v := range all[i].Services {
			for j := range v.Servers {
				v.Servers[j].Reason = c.clean(v.Servers[j].Reason)
			}
		}
	}
	return all
}

// censoredLog is a log handler that cleans errors and sentences. Names, which are one word, and stack traces stay as they are.
type censoredLog struct {
	slog.Handler
	censor *censor
}

func (h censoredLog) Handle(ctx context.Context, r slog.Record) error {
	clean := slog.NewRecord(r.Time, r.Level, config.HidePasswords(process.Printable(r.Message)), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		_, failure := a.Value.Any().(error)
		if text := fmt.Sprint(a.Value); a.Key != "stack" && (failure || a.Key == "reason" || strings.Contains(text, " ")) {
			a.Value = slog.StringValue(h.censor.clean(text))
		}
		clean.AddAttrs(a)
		return true
	})
	return h.Handler.Handle(ctx, clean)
}

func (h censoredLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return censoredLog{h.Handler.WithAttrs(attrs), h.censor}
}
