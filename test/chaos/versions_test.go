package main

import (
	"slices"
	"testing"

	"haven/test/chaos/site"
)

func TestOneMemberKeepsTheReleasedVersion(t *testing.T) {
	const starts = 100
	for seed := range uint64(20) {
		members := 2 + int(seed%4)
		neverCurrent, beginCurrent, goBack := 0, 0, 0
		for _, draw := range drawVersions(newRandom(seed, 0, partVersions), members) {
			var versions []site.Version
			for range starts {
				versions = append(versions, draw())
			}
			upgrade := slices.Index(versions, site.Current)
			if upgrade < 0 {
				neverCurrent++
				continue
			}
			if upgrade == 0 {
				beginCurrent++
			}
			if slices.Contains(versions[upgrade:], site.Released) {
				goBack++
			}
		}
		if neverCurrent != 1 || beginCurrent == 0 || goBack != members-1 {
			t.Errorf("seed %d: of %d members, %d are never upgraded, %d begin with the current version, and %d go back",
				seed, members, neverCurrent, beginCurrent, goBack)
		}
	}
}

func TestOnlyFixedClustersHaveMixedVersions(t *testing.T) {
	for _, m := range mixes {
		_, err := m.withMixedVersions("bin/v0.6.0")
		if want := m.name == "faults" || m.name == "hands"; (err == nil) != want {
			t.Errorf("the mix %s with mixed versions: %v", m.name, err)
		}
	}
}
