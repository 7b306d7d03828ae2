package watchdog

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// The other nodes may rely on an earlier deadline as soon as Feed returns. So the next daemon must not find the old one.
func TestEarlierDeadlineIsRecordedAtOnce(t *testing.T) {
	mark := t.TempDir() + "/mark"
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		now := fakeClock(f.began)
		w, err := start(Options{Timeout: 8 * time.Second, Now: now}, f)
		if err != nil {
			t.Fatal(err)
		}
		g := NewGuard(GuardOptions{Mark: mark, Boot: "b1", Now: now, Log: slog.New(slog.DiscardHandler)})
		g.Start()
		defer g.Close(t.Context())
		synctest.Wait()
		g.work <- func() { g.armed = &Mark{Boot: "b1", Device: "fake"} }
		g.setCurrent(w)
		g.Feed(now().Add(time.Hour))

		g.work <- func() { time.Sleep(markWriteTimeout / 2) }
		earlier := now().Add(5 * time.Second)
		g.Feed(earlier)
		if m, err := readMark(mark, "b1"); err != nil || m == nil || m.Until != earlier {
			t.Errorf("the next daemon would find %+v, and not %v", m, earlier)
		}

		g.work <- func() { time.Sleep(time.Minute) }
		began := time.Now()
		if g.Feed(now()); time.Since(began) > markWriteTimeout {
			t.Errorf("a write that hangs holds up Feed for %s", time.Since(began))
		}
	})
}
