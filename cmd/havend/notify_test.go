package main

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestWatchdogNotifier: the loop pings the systemd watchdog in time, whether it is idle or busy, but
// not on every iteration.
func TestWatchdogNotifier(t *testing.T) {
	const limit = 10 * time.Second
	for _, rest := range []time.Duration{time.Millisecond, 3 * time.Second, 10 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			var given []time.Time
			p := Watchdog{timeout: limit, notify: func() { given = append(given, time.Now()) }}
			for began := time.Now(); time.Since(began) < 3*time.Minute; {
				time.Sleep(p.tick(rest))
			}
			for i, at := range given[1:] {
				if gap := at.Sub(given[i]); gap > limit/2 || gap < limit/3 {
					t.Fatalf("core idle for %v: %v between two watchdog pings", rest, gap)
				}
			}
			if len(given) < 30 {
				t.Errorf("core idle for %v: %d watchdog pings in three minutes", rest, len(given))
			}
		})
	}
	if got := (&Watchdog{}).tick(time.Minute); got != time.Minute {
		t.Errorf("without a watchdog the loop sleeps for %v", got)
	}
}
