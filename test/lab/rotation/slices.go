package main

import (
	"cmp"
	"fmt"
	"math/big"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/test/lab/scenario"
)

const (
	// sliceTime is the most that a slice should take on average.
	sliceTime = 10 * time.Minute
	// labsAtOnce is how many scenarios are played side by side, unless one is played alone.
	labsAtOnce = 2
)

// patterns match the scenarios of the rotation, below their directory. Each of those in long/ has a step of its own in
// .ci/run, because it would fill a slice.
var patterns = []string{"*.txt", "upgrade/*.txt"}

// entry is a scenario with the lab in which the rotation plays it.
type entry struct {
	*scenario.Scenario
	lab string
}

// cost is the entry's share of the time of its slice.
func (e entry) cost() time.Duration {
	if e.IsPlayedAlone(e.lab) {
		return e.Estimate(e.lab)
	}
	return e.Estimate(e.lab) / labsAtOnce
}

// loadEntries returns the scenarios of the rotation, each with the first lab that it names. The exceptions are paths
// below dir, without ".txt".
func loadEntries(dir string, exceptions []string) ([]entry, error) {
	var entries []entry
	for _, pattern := range patterns {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			isThisFile := func(name string) bool { return filepath.Join(dir, name+".txt") == file }
			if slices.ContainsFunc(exceptions, isThisFile) {
				continue
			}
			s, err := scenario.Load(file)
			if err != nil {
				return nil, err
			}
			entries = append(entries, entry{Scenario: s, lab: s.Labs[0]})
		}
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("there is no scenario in %s; run this at the top of the repository", dir)
	}
	return entries, nil
}

// compareEntries makes neighbors of the scenarios whose hosts have the same Debian tree, so that a slice builds few.
func compareEntries(a, b entry) int {
	return cmp.Or(
		strings.Compare(a.lab, b.lab),
		slices.Compare(a.Topology.Debian, b.Topology.Debian),
		slices.Compare(slices.Sorted(slices.Values(a.Topology.Packages)), slices.Sorted(slices.Values(b.Topology.Packages))),
		strings.Compare(a.File, b.File),
	)
}

// cut divides the entries into slices of about equal cost. Each has a share of every lab, which is a run of neighbors.
// So a new or longer scenario only shifts the borders a little. Balancing the slices better would reshuffle them, and
// some scenarios would miss their turn.
//
// The number of slices is a prime. A merge may bring many commits at once, and then every stride that is not a
// multiple of that number still reaches every slice.
func cut(entries []entry) [][]entry {
	totals := map[string]time.Duration{} // by lab
	for _, e := range entries {
		totals[e.lab] += e.cost()
	}
	parts := make([][]entry, primeFrom(int(totalCost(entries)/sliceTime)+1))
	dealt := map[string]time.Duration{}
	for _, e := range slices.SortedFunc(slices.Values(entries), compareEntries) {
		middle := dealt[e.lab] + e.cost()/2
		i := middle * time.Duration(len(parts)) / totals[e.lab]
		parts[i] = append(parts[i], e)
		dealt[e.lab] += e.cost()
	}
	return parts
}

func totalCost(entries []entry) time.Duration {
	var total time.Duration
	for _, e := range entries {
		total += e.cost()
	}
	return total
}

// primeFrom returns the smallest prime that is not below n.
func primeFrom(n int) int {
	for !big.NewInt(int64(n)).ProbablyPrime(0) { // exact for such small numbers
		n++
	}
	return n
}

// sliceOfTurn returns the slice that a commit plays. Slices are numbered from 1.
func sliceOfTurn(turn uint64, count int) int {
	return int(turn%uint64(count)) + 1
}
