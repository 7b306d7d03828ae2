// Command operands removes each operand of each condition in turn, in the files of the core that files.go lists, and
// checks that a script or a unit test fails. The core is compiled once with all these mutants (go build -overlay), and
// package probe chooses among them at run time.
//
// Run it at the root of the module. It fails if a mutant survives that is not listed with a reason, or if an entry
// of that list is stale. docs/internals/simulator.md explains the search, and what to do about a survivor.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"regexp"
	"runtime"
	"slices"
)

var (
	only      = flag.String("only", "", "only the mutants whose name matches this `expression`")
	open      = flag.Bool("open", false, "only the mutants that are neither recorded as caught nor listed as survivors")
	printList = flag.Bool("list", false, "print the names of the mutants, and run nothing")
	onlyTests = flag.String("tests", "", "only the scripts and unit tests whose name matches this `expression`")
	show      = flag.String("show", "", "print the transcript of the script in this `file` under each mutant")
	seeds     = flag.Uint64("seeds", 0, "try this many seeds instead of the scripts and unit tests")
	from      = flag.Uint64("from", 1, "with -seeds: the first seed")
	seed      = flag.Uint64("seed", 0, "play this seed under each mutant, and print its shortest script if it breaks a promise")
	family    = flag.String("family", "machines", "with -seeds or -seed: the `name` of a family of test/core/promises")
	recheck   = flag.Bool("recheck", false, "search also for tests that catch the listed survivors")
	update    = flag.Bool("update", false, "record which test has caught each mutant")
	verbose   = flag.Bool("v", false, "print the verdict on every mutant")
	workers   = flag.Int("workers", runtime.GOMAXPROCS(0), "how many tests run at once")
)

func main() {
	flag.Parse()
	log.SetFlags(log.Ltime)
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "operands:", err)
		os.Exit(1)
	}
}

func run() error {
	all, sources, err := generate()
	if err != nil {
		return err
	}
	record, err := readList(caughtFolder)
	if err != nil {
		return err
	}
	survivors, err := readList(survivorsFolder)
	if err != nil {
		return err
	}
	mutants, err := selectMutants(all, record, survivors)
	if err != nil {
		return err
	}
	if *printList {
		for _, m := range mutants {
			fmt.Println(m.name())
		}
		return checkSurvivorsExist(survivors, all)
	}
	if err := writeOverlay(sources); err != nil {
		return err
	}
	switch {
	case *show != "":
		return printRuns(scriptTest(*show), mutants)
	case *seed > 0:
		return printRuns(seedTest(*family, *seed, true), mutants)
	}
	return errors.Join(check(mutants, record, survivors, record.orphans(all)), checkSurvivorsExist(survivors, all))
}

func selectMutants(all []*mutant, record, survivors list) ([]*mutant, error) {
	pattern, err := regexp.Compile(*only)
	if err != nil {
		return nil, err
	}
	mutants := slices.DeleteFunc(slices.Clone(all), func(m *mutant) bool { return !pattern.MatchString(m.name()) })
	if len(mutants) == 0 {
		return nil, errors.New("no mutant matches")
	}
	if *open {
		mutants = slices.DeleteFunc(mutants, func(m *mutant) bool { return record[m.name()] != "" || survivors[m.name()] != "" })
	}
	return mutants, nil
}

func selectTests() ([]*test, error) {
	if *seeds > 0 {
		var tests []*test
		for i := range *seeds {
			tests = append(tests, seedTest(*family, *from+i, false))
		}
		return tests, nil
	}
	pattern, err := regexp.Compile(*onlyTests)
	if err != nil {
		return nil, err
	}
	tests, err := allTests()
	if err != nil {
		return nil, err
	}
	tests = slices.DeleteFunc(tests, func(t *test) bool { return !pattern.MatchString(t.name) })
	if len(tests) == 0 {
		return nil, errors.New("no test matches")
	}
	return tests, nil
}

// check searches for the tests that catch the mutants, and prints the report.
func check(mutants []*mutant, record, survivors list, orphans []string) error {
	tests, err := selectTests()
	if err != nil {
		return err
	}
	s := newSearch(mutants, tests, max(*workers, 1))
	if err := s.tryRecorded(record, orphans); err != nil {
		return err
	}
	remaining := slices.DeleteFunc(s.uncaught(mutants), func(m *mutant) bool { return survivors[m.name()] != "" && !*recheck })
	if len(remaining) > 0 {
		if err := s.explore(remaining); err != nil {
			return err
		}
	}
	// Seeds are not recorded, because each change of the simulator changes what they draw.
	if *update && *seeds == 0 {
		if err := updateRecord(s, record, orphans); err != nil {
			return err
		}
	}
	return s.report(os.Stdout, survivors, *verbose || *seeds > 0)
}

func updateRecord(s *search, record list, orphans []string) error {
	// After a partial run, the orphans may still lead to the tests of renamed mutants.
	if *only == "" && *onlyTests == "" {
		for _, name := range orphans {
			delete(record, name)
		}
	}
	for _, m := range s.uncaught(s.mutants) {
		if slices.ContainsFunc(s.tests, func(t *test) bool { return t.name == record[m.name()] }) {
			delete(record, m.name())
		}
	}
	for m, c := range s.caught {
		record[m.name()] = c.test.name
	}
	return writeCaught(record)
}

// printRuns prints the output of a test under each mutant.
func printRuns(t *test, mutants []*mutant) error {
	for _, m := range mutants {
		r, err := t.try(m, defaultLimit)
		if err != nil {
			return err
		}
		fmt.Printf("# %s: %s\n%s", m.name(), r.outcome, r.output)
	}
	return nil
}
