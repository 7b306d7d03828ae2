package coordinator

import (
	"testing"
	"time"

	"haven/internal/clock"
)

func TestLagIsNoFalseAlarm(t *testing.T) {
	const k = 500 * time.Millisecond
	var l lagTracker
	var now clock.Instant
	late := func(after time.Duration, has, newest uint64) bool {
		now = now.Add(after)
		l.observe(has, newest, now, k)
		return l.late
	}
	for i := range uint64(100) {
		if late(k, 10*i, 10*i+40) {
			t.Fatal("late in a burst, although each entry takes two seconds")
		}
	}
	if late(k, 2000, 2001) || late(time.Hour, 2000, 2001) {
		t.Fatal("late with the first answer after an absence")
	}
	for range 10 {
		late(k, 2000, 2010)
	}
	if !l.late || !late(k, 2001, 2010) {
		t.Fatal("not late, although an entry took five seconds")
	}
	if late(k, 2010, 2010) {
		t.Fatal("late, although it has everything")
	}
}
