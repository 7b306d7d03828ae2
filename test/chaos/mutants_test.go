package main

import (
	"strings"
	"testing"

	"haven/test/chaos/campaign"
)

// TestListedMutantsFit: every mutant still applies to the source. `make -C test chaos-life-mutants` plays them.
func TestListedMutantsFit(t *testing.T) {
	t.Chdir("../..")
	for _, m := range mutants {
		if _, err := m.sources(); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
		for name := range strings.SplitSeq(m.only, "|") {
			only, err := campaign.Matching(name)
			if err == nil {
				_, err = m.playedMix().actions.deck(shape{}, only)
			}
			if err != nil {
				t.Errorf("%s: action %s: %v", m.name, name, err)
			}
		}
	}
}
