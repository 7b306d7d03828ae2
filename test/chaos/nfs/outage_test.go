package main

import (
	"syscall"
	"testing"
	"time"

	"haven/test/bench/nfsincident"
)

func TestTimeWithoutService(t *testing.T) {
	const begin, end = 10, 30
	for name, c := range map[string]struct {
		successes, failures []int64
		want                nfsincident.Result
		steady              time.Duration
	}{
		"short gaps are service": {
			successes: []int64{12, 14, 16, 18, 20, 22, 24, 26, 28},
			steady:    18 * time.Second,
		},
		"two outages add up": {
			successes: []int64{9, 15, 16, 27, 28, 30},
			want:      nfsincident.Result{Lost: 16 * time.Second},
			steady:    3 * time.Second,
		},
		"an earlier incident does not count": {
			successes: []int64{1, 9, 30},
			failures:  []int64{5},
			want:      nfsincident.Result{Lost: 20 * time.Second},
		},
		"errors are no service": {
			successes: []int64{11, 12, 31},
			failures:  []int64{28, 29},
			want:      nfsincident.Result{Lost: 18 * time.Second, SawErrors: true, NeedsOperator: true},
		},
	} {
		var o observer
		for _, second := range c.successes {
			o.record(at(second), nil)
		}
		for _, second := range c.failures {
			o.record(at(second), syscall.EROFS)
		}
		got, steady := o.judge(at(begin), at(end))
		if got != c.want || steady != c.steady {
			t.Errorf("%s: got %+v, steady for %v; want %+v and %v", name, got, steady, c.want, c.steady)
		}
	}
}
