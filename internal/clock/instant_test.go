package clock

import (
	"testing"
	"time"
)

func TestReachedByMajority(t *testing.T) {
	at := func(boot, raw time.Duration) Instant { return Instant{Boot: boot, Raw: raw} }
	for _, c := range []struct {
		name  string
		times []Instant
		want  Instant
	}{
		{"none", nil, Instant{}},
		{"one", []Instant{at(5, 4)}, at(5, 4)},
		{"both of two", []Instant{at(5, 4), at(3, 2)}, at(3, 2)},
		{"two of three", []Instant{{}, at(5, 4), at(3, 2)}, at(3, 2)},
		{"three of four", []Instant{at(9, 8), at(7, 6), at(5, 4), at(3, 2)}, at(5, 4)},
		{"one clock of one is false", []Instant{at(5, 4), at(5, 1), at(5, 4)}, at(5, 4)},
	} {
		if got := ReachedByMajority(c.times); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
