// Command sim runs simulated clusters, one for each seed, and looks for broken
// rules. A seed that breaks one is printed with its shortest script, which can be
// put into cluster/testdata as it is.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"

	"haven/test/core/simulation"
)

func main() {
	seeds := flag.Uint64("seeds", 200, "how many seeds to run")
	from := flag.Uint64("from", 1, "the first seed")
	databases := flag.Bool("databases", false, "run only seeds that have a database")
	storage := flag.Bool("storage", false, "run only seeds that have replicated storage")
	leases := flag.Bool("leases", false, "run only seeds that draw the faults for leases, votes and grants")
	directed := flag.Bool("directed", false, "run only seeds that draw one rare sequence of faults")
	edits := flag.Bool("edits", false, "run only seeds that draw edits of running groups")
	hangs := flag.Bool("hangs", false, "run only seeds that draw data disks that hang")
	one := flag.Uint64("seed", 0, "run only this seed and print its script")
	trace := flag.Bool("trace", false, "with -seed: print everything that happens")
	scripts := flag.String("scripts", "", "instead of seeds, play the scripts that match this pattern, and name those that fail")
	breaks := flag.String("breaks", "", "with -scripts: a script fails only if it breaks this invariant, such as I32")
	workers := flag.Int("workers", 0, "how many at once; 0: one a processor")
	shrink := flag.Int("shrink", 400, "how many runs a search for the shortest script may take; 0: print the whole script")
	stop := flag.Int("stop", 5, "give up after so many failing seeds; 0: never")
	flag.Parse()
	debug.SetGCPercent(-1) // worlds are small; memory is cheaper than time
	debug.SetMemoryLimit(256 << 20)
	if *scripts != "" {
		os.Exit(playTranscripts(*scripts, *breaks))
	}
	if *one > 0 {
		os.Exit(runSeed(*one, *trace, *shrink))
	}

	c := simulation.Campaign{
		From:    *from,
		Seeds:   *seeds,
		Workers: *workers,
		Shrink:  *shrink,
		Stop:    *stop,
		Print:   func(line string) { fmt.Println(line) },
	}
	switch {
	case *databases:
		c.Only = simulation.HasDatabase
	case *storage:
		c.Only = simulation.HasVolume
	case *leases:
		c.Only = simulation.IsLeaseSeed
	case *edits:
		c.Only = simulation.IsEditSeed
	case *hangs:
		c.Only = simulation.IsHangSeed
	case *directed:
		c.Only = simulation.IsDirectedSeed
	}
	summary := c.Run()
	fmt.Println(&summary.Tally)
	fmt.Println(summary)
	if summary.Failed > 0 {
		os.Exit(1)
	}
	// I16 is the command await, which only scripts and the enumeration give.
	unchecked := slices.DeleteFunc(summary.Tally.Unchecked(), func(rule string) bool { return rule == "I16" })
	if len(unchecked) > 0 && c.Only == nil && *seeds >= enoughSeeds {
		fmt.Println("no seed has checked", strings.Join(unchecked, ", "))
		os.Exit(1)
	}
}

// enoughSeeds is how many seeds must check every invariant at least once.
const enoughSeeds = 300

// runSeed runs one seed, and prints its trace or its script.
func runSeed(seed uint64, trace bool, shrink int) int {
	opts := simulation.Options{Seed: seed, Noise: true, Codec: 16}
	script := simulation.Draw(seed)
	traced := opts
	var w *simulation.World
	if trace {
		traced.Trace = func(line string) { fmt.Printf("%8.3f   %s\n", w.Now().Seconds(), line) }
		traced.Notes = func(line string) { fmt.Println(line) }
	}
	w = simulation.NewWorld(traced)
	script.Play(w)
	broken := w.Violation()
	switch {
	case broken == nil && !trace:
		fmt.Println(script)
	case broken == nil:
	case trace || shrink == 0:
		fmt.Println(broken)
	default:
		fmt.Printf("%v\n%s\n", broken, simulation.Shrink(script, opts, broken.Rule, shrink))
	}
	if broken != nil {
		return 1
	}
	return 0
}

// playTranscripts prints the scripts whose output differs from the recorded one, and returns 1. If
// the only failures are panics it returns 2: a mutant that just crashes has tested no rule.
func playTranscripts(pattern, rule string) int {
	differ, panicked, err := simulation.CheckTranscripts(pattern, rule)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	for _, file := range differ {
		fmt.Println(file)
	}
	switch {
	case len(differ) > 0:
		return 1
	case len(panicked) > 0:
		fmt.Fprintln(os.Stderr, "the core panics in", strings.Join(panicked, " "))
		return 2
	}
	return 0
}
