package span

import (
	"testing"
	"time"
)

func TestSpans(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	s := Span{at(0), at(10)}
	for _, c := range []struct {
		others []Span
		left   time.Duration
	}{
		{nil, 10 * time.Second},
		{[]Span{{at(2), at(4)}}, 8 * time.Second},
		{[]Span{{at(3), at(5)}, {at(2), at(4)}}, 7 * time.Second},
		{[]Span{{at(-5), at(1)}, {at(9), at(20)}}, 8 * time.Second},
		{[]Span{{at(-5), at(20)}}, 0},
		{[]Span{{at(20), at(30)}, {at(-3), at(0)}}, 10 * time.Second},
	} {
		if got := Total(s.Subtract(c.others)); got != c.left {
			t.Errorf("without %v: %v, not %v", c.others, got, c.left)
		}
	}
}
