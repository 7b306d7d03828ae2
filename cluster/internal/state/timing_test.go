package state

import (
	"math/rand/v2"
	"testing"
	"time"

	"haven/config"
)

// However often the goal changes, no use of a timing is longer than the next use of a node that is one
// step ahead or behind, and the goal is reached.
func TestStepsKeepTheOrderOfUses(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	draw := func() *config.Cluster {
		k := time.Duration(1+random.IntN(3)) * time.Second
		return &config.Cluster{Keepalive: k, Deadtime: k * time.Duration(3+random.IntN(3))}
	}
	goal := draw()
	now, steps := Timing{Short: TimesOf(goal)}, 0
	for range 10000 {
		for now.Is(goal) || random.IntN(8) == 0 {
			goal, steps = draw(), 0
		}
		next := now.toward(TimesOf(goal))
		for u := range numUses - 1 {
			for _, pair := range [][2]Timing{{now, next}, {next, now}, {next, next}} {
				if later := pair[1].Of(u + 1); later.longest(pair[0].Of(u)) != later {
					t.Fatalf("use %d of %#v is longer than the next use of %#v", u, pair[0], pair[1])
				}
			}
		}
		if now, steps = next, steps+1; steps >= 3*int(numUses) {
			t.Fatalf("%#v has not reached %s after %d steps", now, goal.Timing(), steps)
		}
	}
}
