package simulation

import (
	"slices"
	"strings"
)

// Shrink looks for the shortest script that still breaks the same rule: it
// leaves out faults, then single actions, then groups (delta debugging). runs
// limits the number of attempts.
func Shrink(s *Script, opts Options, rule string, runs int) *Script {
	fails := func(c *Script) bool {
		if runs <= 0 {
			return false
		}
		runs--
		b := c.Run(opts).Violation()
		return b != nil && b.Rule == rule
	}
	best := s

	best = reduce(best, actionSets(best), fails)
	singles := make([][]int, len(best.Actions))
	for i := range singles {
		singles[i] = []int{i}
	}
	best = reduce(best, singles, fails)
	for i := len(best.Setup) - 1; i > 0; i-- {
		if !strings.HasPrefix(best.Setup[i], "group ") {
			continue
		}
		c := *best
		c.Setup = slices.Delete(slices.Clone(best.Setup), i, i+1)
		if fails(&c) {
			best = &c
		}
	}
	// A script without noise is easier to read.
	if first := best.Setup[0]; strings.Contains(first, "seed=") {
		c := *best
		c.Setup = slices.Clone(best.Setup)
		words := strings.Fields(first)
		c.Setup[0] = strings.Join(slices.DeleteFunc(words, func(w string) bool { return strings.HasPrefix(w, "seed=") }), " ")
		calm := opts
		calm.Noise = false
		calm.Seed = 0
		if b := c.Run(calm).Violation(); b != nil && b.Rule == rule {
			best = &c
		}
	}
	return best
}

// actionSets returns the indices of the actions of each Set, without the first
// boots.
func actionSets(s *Script) [][]int {
	var sets [][]int
	at := map[int]int{}
	for i, a := range s.Actions {
		if a.Set == 0 {
			continue
		}
		k, ok := at[a.Set]
		if !ok {
			k = len(sets)
			at[a.Set] = k
			sets = append(sets, nil)
		}
		sets[k] = append(sets[k], i)
	}
	return sets
}

// reduce is delta debugging over sets of actions.
func reduce(s *Script, sets [][]int, fails func(*Script) bool) *Script {
	always := map[int]bool{}
	for i := range s.Actions {
		always[i] = true
	}
	for _, set := range sets {
		for _, i := range set {
			delete(always, i)
		}
	}
	with := func(sets [][]int) *Script {
		keep := map[int]bool{}
		for i := range always {
			keep[i] = true
		}
		for _, set := range sets {
			for _, i := range set {
				keep[i] = true
			}
		}
		c := *s
		c.Actions = nil
		for i, a := range s.Actions {
			if keep[i] {
				c.Actions = append(c.Actions, a)
			}
		}
		return &c
	}
	parts := 2
	for len(sets) > 0 {
		size := (len(sets) + parts - 1) / parts
		shrunk := false
		for at := 0; at < len(sets); at += size {
			rest := slices.Concat(sets[:at], sets[min(at+size, len(sets)):])
			if fails(with(rest)) {
				sets, shrunk = rest, true
				parts = max(parts-1, 2)
				break
			}
		}
		if !shrunk {
			if size == 1 {
				break
			}
			parts = min(parts*2, len(sets))
		}
	}
	return with(sets)
}
