package checks

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"

	"haven/config"
)

// suspend stops this process for the given time.
func suspend(t *testing.T, d time.Duration) {
	script := fmt.Sprintf("kill -STOP %d; sleep %.1f; kill -CONT %[1]d", os.Getpid(), d.Seconds())
	if err := exec.Command("sh", "-c", script).Run(); err != nil {
		t.Error(err)
	}
}

// The test must not run in parallel with others, because it suspends the process.
func TestAProbeThatFailsInAnOwnPauseIsRepeated(t *testing.T) {
	const timeout = 400 * time.Millisecond
	for name, c := range map[string]struct {
		pause time.Duration
		hangs bool // the server does not answer the next probes either
	}{
		"the pause outlasts the timeout":    {pause: 600 * time.Millisecond},
		"the pause ends before the timeout": {pause: 300 * time.Millisecond},
		"the server hangs too":              {pause: 600 * time.Millisecond, hangs: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFixture(func(ctx context.Context, _ netip.AddrPort, n int) Result {
				if n == 0 {
					suspend(t, c.pause)
				} else if !c.hangs {
					return Result{OK: true, Weight: 7}
				}
				<-ctx.Done()
				return failed("timed out")
			})
			changes := make(chan Health, 1)
			e := newEngine(Options{AssumeUp: true, Changed: func(_ string, h Health) { changes <- h }}, s.prepare)
			defer e.Close()
			e.Set([]Target{aTarget(1, aCheck(func(check *config.HealthCheck) { check.Interval, check.Timeout = time.Hour, timeout }))})

			select {
			case h := <-changes:
				if h.Up == c.hangs || h.Probes != 1 || e.Stats().Probes < 2 {
					t.Errorf("after %d probes: %+v", e.Stats().Probes, h)
				}
			case <-time.After(time.Minute):
				t.Error("the probe was not repeated")
			}
		})
	}
}
