package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// sabotage is a deliberate fault that shows that test/core/promises can find a broken promise.
type sabotage struct {
	mutant
	promise int
	family  string // of the seeds that must catch it
	seed    uint64 // the first one to try
}

// sabotageSeeds is how many seeds may be needed, if a change has made the first one useless.
const sabotageSeeds = 1000

var sabotages = []sabotage{
	{promise: 1, family: "hand",
		rule: "a start does not wait for the other nodes", seed: 3, file: "internal/coordinator/gate.go",
		old: "len(c.awaitedByStart(g)) == 0",
		new: "true"},
	{promise: 2, family: "machines",
		rule: "an outdated DRBD replica counts as up to date", seed: 1, file: "internal/state/newest_copy.go",
		old: "return n.Exists() && (!n.Holder.Is(node) || n.Disputed)",
		new: "return false",
		also: []edit{
			{"internal/state/newest_copy.go", "st.Newest.Exists() && !st.Newest.Holder.Is(req.Node)", "false"},
			{"../agents/drbd/stale.go", "return s.Configured && !s.Primary() && isSettled &&", "return false && isSettled &&"}, // DRBD's own mark
		}},
	{promise: 3, family: "standby",
		rule: "the owner of a pair stops its groups when it loses its standby", seed: 15, file: "internal/local/lease.go",
		old: "if ln.survivesLeaseExpiry(lg) {\n\t\t\tlg.dropPermit()",
		new: "if false {\n\t\t\tlg.dropPermit()"},
	{promise: 4, family: "hand",
		rule: "the status does not say how to confirm that a node is off", seed: 165, file: "../control/health/fencing.go",
		old: "powered off: haven node confirm-fenced %[1]s",
		new: "powered off, continue without %[1]s"},
	{promise: 5, family: "standby",
		rule: "the coordinator predicts a failover, but does not grant the group", seed: 1, file: "internal/coordinator/grant.go",
		old: "if o.kind == noObstacle {",
		new: "if o.kind == noObstacle && g.Owner == \"\" {"},
	{promise: 6, family: "one-server",
		rule: "a slow restart of the daemon moves its groups", seed: 11, file: "internal/coordinator/restart.go",
		old: "if !c.consensus.MayBeRestarting(node) {",
		new: "if true {"},
	{promise: 6, family: "one-server",
		rule: "only an operator ends a restart that a power cut has interrupted", seed: 12, file: "internal/coordinator/restart.go",
		old:  "cause != \"\" {",
		new:  "cause != \"\" && false {",
		also: []edit{{"internal/state/join.go", "if ns.Boot != r.Boot || ns.RunID != r.RunID {", "if ns.Boot == r.Boot && ns.RunID != r.RunID {"}}},
	{promise: 6, family: "one-server",
		rule: "a false alarm restarts the last instance that works", seed: 1, file: "internal/local/instance_restart.go",
		old: " || x.failsToStartElsewhere() {",
		new: " {"},
	{promise: 6, family: "one-server",
		rule: "a failing helper moves the address for ever", seed: 5, file: "internal/coordinator/retry.go",
		old: " || len(g.Spec.Needs) > 0 {",
		new: " {"},
}

// runSabotages checks that each sabotage breaks its promise, and prints a line for each.
func runSabotages(out io.Writer) error {
	dir, err := os.MkdirTemp("", "haven-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var faults []mutant
	for _, s := range sabotages {
		faults = append(faults, s.mutant)
	}
	if err := build(dir, faults, "./test/core/promises"); err != nil {
		return err
	}

	var missed []error
	for _, s := range sabotages {
		caught, err := s.try(filepath.Join(dir, "promises"))
		if err != nil {
			missed = append(missed, fmt.Errorf("%s: %w", s.rule, err))
			caught = "NOT NOTICED"
		}
		fmt.Fprintf(out, "promise %d: %-70s %s\n", s.promise, s.rule, caught)
	}
	fmt.Fprintf(out, "%d passed, %d failed, 0 skipped\n", len(sabotages)-len(missed), len(missed))
	return errors.Join(missed...)
}

// try says which seed breaks the promise with the sabotage, and passes without it.
func (s *sabotage) try(program string) (string, error) {
	pattern := regexp.MustCompile(fmt.Sprintf(`(?m)^# \S+, seed (\d+): promise %d is broken`, s.promise))
	play := func(rule, from string, seeds int) (string, int, error) {
		return simulator{program: program, rule: rule}.run("-only", "^"+s.family+"$", "-from", from, "-seeds", strconv.Itoa(seeds),
			"-breaks", strconv.Itoa(s.promise), "-stop", "1", "-shrink=false")
	}
	first := strconv.FormatUint(s.seed, 10)
	out, _, err := play(s.rule, first, sabotageSeeds)
	if err != nil {
		return "", err
	}
	hit := pattern.FindStringSubmatch(out)
	if hit == nil {
		return "", fmt.Errorf("none of %d seeds of the family %s breaks promise %d", sabotageSeeds, s.family, s.promise)
	}
	if _, code, err := play("", hit[1], 1); err != nil || code != 0 {
		return "", errors.Join(err, fmt.Errorf("seed %s of the family %s fails without the sabotage too", hit[1], s.family))
	}
	return fmt.Sprintf("%s, seed %s", s.family, hit[1]), nil
}
