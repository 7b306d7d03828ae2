package jobs

import (
	"testing"
	"time"

	"haven/agents/systemd"
)

func TestNextPeriodWithoutACalendar(t *testing.T) {
	began := time.Now()
	for want, timer := range map[time.Duration]systemd.Timer{
		0:         {}, // another node may run a timer that does not recur at once
		time.Hour: {Intervals: []time.Duration{24 * time.Hour, time.Hour}},
	} {
		if next, err := NextPeriod(t.Context(), timer, began); err != nil || next.Sub(began) != want {
			t.Errorf("%+v: got %v, %v; want %v", timer, next.Sub(began), err, want)
		}
	}
}
