package systemd

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestActive(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		for _, c := range []struct {
			s    state
			text string
		}{
			{state{Active: "active"}, ""},
			{state{Active: "reloading"}, ""},
			{state{Active: "activating", Sub: "start"}, "web.service is activating (start)"},
			{state{Active: "inactive", Sub: "dead"}, "web.service is inactive (dead)"},
			{state{Active: "failed", Sub: "failed", Result: "signal", ExecMainCode: 2, ExecMainStatus: 9},
				"web.service is failed; Result=signal, main process killed by signal 9 (killed)"},
			{state{Load: "masked"}, "systemd unit web.service is masked and cannot be started: systemctl unmask web.service"},
		} {
			c.s.ID = web
			w.put(&unit{state: c.s})
			text := ""
			if err := (&Units{Root: w.root, dial: w.dial}).Active(t.Context(), "web"); err != nil {
				text = err.Error()
			}
			if text != c.text {
				t.Errorf("%+v: %q, want %q", c.s, text, c.text)
			}
		}
		go w.drop(time.Hour)
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := (&Units{Root: w.root, dial: w.dial}).Active(ctx, "web"); err == nil || !strings.Contains(err.Error(), "systemd is not responding") {
			t.Errorf("without systemd: %v", err)
		}
		time.Sleep(2 * time.Hour)
	})
}
