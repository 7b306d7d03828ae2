package main

import (
	"slices"
	"testing"
)

// A case skips the commands that are impossible, so a misspelled fault would pass unnoticed.
func TestEveryFaultIsPossible(t *testing.T) {
	clusters := validClusters()
	c := clusters[slices.IndexFunc(clusters, func(c cluster) bool { return c.setup.name == "three" && c.fenceAgent() == powerAgent })]
	for _, f := range faults {
		possible := func(member string) bool {
			w := play(options, c.past())
			for _, command := range slices.Concat(c.expand(member, f.begin...), c.expand(member, f.end)) {
				if err := w.Do(command); err != nil {
					t.Log(err)
					return false
				}
			}
			return true
		}
		if !slices.ContainsFunc(c.setup.members(), possible) {
			t.Errorf("no member can have the fault %q", f.name)
		}
	}
}
