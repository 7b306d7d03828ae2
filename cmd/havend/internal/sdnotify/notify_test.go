package sdnotify

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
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
			p := Watchdog{timeout: limit, send: func(string) { given = append(given, time.Now()) }}
			for began := time.Now(); time.Since(began) < 3*time.Minute; {
				time.Sleep(p.Tick(rest))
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
	if got := (&Watchdog{}).Tick(time.Minute); got != time.Minute {
		t.Errorf("without a watchdog the loop sleeps for %v", got)
	}
}

// TestWatchdogFollowsDeadtime: systemd waits for at least twice deadtime, unless the unit has disabled its watchdog.
func TestWatchdogFollowsDeadtime(t *testing.T) {
	for _, c := range []struct {
		configured time.Duration
		want       []string
	}{
		{10 * time.Second, []string{"WATCHDOG_USEC=30000000", "WATCHDOG_USEC=10000000"}},
		{time.Minute, nil},
		{0, nil},
	} {
		var sent []string
		w := Watchdog{configured: c.configured, timeout: c.configured, send: func(state string) { sent = append(sent, state) }}
		for _, deadtime := range []time.Duration{2 * time.Second, 15 * time.Second, 15 * time.Second, 2 * time.Second} {
			w.SetDeadtime(deadtime)
		}
		if !slices.Equal(sent, c.want) {
			t.Errorf("WatchdogSec=%v: sent %q, want %q", c.configured, sent, c.want)
		}
	}
}

// TestSystemdBusy: notifications wait for a busy systemd, and their sender does not.
func TestSystemdBusy(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	systemd, err := net.ListenPacket("unixgram", path)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	const many = 2000 // more than the socket holds
	w := openNotifications(path)
	for i := range many {
		fmt.Fprint(w, i)
	}
	systemd.SetReadDeadline(time.Now().Add(time.Minute))
	b := make([]byte, 16)
	for i := range many {
		if n, _, err := systemd.ReadFrom(b); err != nil || string(b[:n]) != fmt.Sprint(i) {
			t.Fatalf("notification %d: %q, %v", i, b[:n], err)
		}
	}
}
