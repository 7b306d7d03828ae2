package main

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"haven/test/chaos/site"
)

// This file has the flag -mixed, with which every cluster is in the middle of a rolling upgrade.

// withMixedVersions returns the mix with clusters in which some members run the released programs in dir.
func (m mix) withMixedVersions(dir string) (mix, error) {
	// A cluster that grows can lose its last member with the released version, and then rightly refuses that version.
	if m.isSoak() || slices.ContainsFunc(m.shapes, func(s shape) bool { return s.grows }) {
		return mix{}, fmt.Errorf("the mix %s cannot have mixed versions: use faults or hands", m.name)
	}
	m.released = dir
	return m, nil
}

// drawVersions returns a function for each of at least two members, which draws the version for each start of its
// daemon. One member always has the released version, so that the upgrade never ends and the others may go back.
// Another one begins with the current version.
func drawVersions(random *rand.Rand, members int) []func() site.Version {
	draws := make([]func() site.Version, members)
	for rank, member := range random.Perm(members) {
		own := rand.New(rand.NewPCG(random.Uint64(), 0)) // the members restart in an order that the seed does not fix
		starts := 0
		draws[member] = func() site.Version {
			starts++
			switch {
			case rank == 0:
				return site.Released
			case rank == 1 && starts == 1:
				return site.Current
			}
			// A pair is mixed only while its second member has the current version.
			return pick(own, []site.Version{site.Current, site.Current, site.Released})
		}
	}
	return draws
}

// mixVersions lets the members change their versions whenever their daemons start.
func (c *cluster) mixVersions() {
	draws := drawVersions(c.newRandom(partVersions), len(c.members))
	for i, m := range c.members {
		m.ChooseVersions(func() site.Version {
			version := draws[i]()
			c.logf("%s starts the %s version", m, version)
			c.Stats.Count(fmt.Sprintf("starts of the %s version", version))
			return version
		})
	}
}
