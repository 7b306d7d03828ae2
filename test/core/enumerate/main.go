// Command enumerate injects faults into simulated clusters systematically, where test/core/promises draws them at random.
//
// For each combination of settings that the validation accepts (clusters.go), it injects each fault (faults.go) at
// each step of a start, a move and a failover, and then each pair of faults (cases.go). Every case must keep the
// simulator's invariants, run its group while healthy members may decide, and settle after the repair. A case that
// fails is printed as a script, which can be put into cluster/testdata as it is.
//
// Clusters with storage also get data disks that hang, on one node or on all, at each of those steps (hangs.go).
//
// Its test generates the tables of "Failover behavior" in docs/reference/configuration.md from the same clusters.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/test/core/simulation"
)

// shortStride is the share of the cases that the short form plays, besides the essential ones. It is a prime, so that
// it does not keep hitting the same fault or member.
const shortStride = 31

func main() {
	short := flag.Bool("short", false, fmt.Sprintf("play only the essential cases, and one in %d of the others", shortStride))
	only := flag.String("only", "", "play only the cases whose name matches this expression")
	list := flag.Bool("list", false, "print the names of the cases instead of playing them")
	stop := flag.Int("stop", 5, "give up after so many failing cases; 0: never")
	flag.Parse()
	debug.SetGCPercent(-1) // worlds are small; memory is cheaper than time
	debug.SetMemoryLimit(256 << 20)

	pattern, err := regexp.Compile(*only)
	if err != nil {
		fmt.Fprintln(os.Stderr, "enumerate:", err)
		os.Exit(2)
	}
	cases := slices.DeleteFunc(allCases(*short), func(t testCase) bool { return !pattern.MatchString(t.name) })
	switch {
	case len(cases) == 0:
		fmt.Fprintln(os.Stderr, "enumerate: no case matches; -list prints their names")
		os.Exit(2)
	case *list:
		for _, t := range cases {
			fmt.Println(t.name)
		}
	case run(os.Stdout, cases, *stop) > 0:
		os.Exit(1)
	}
}

// allCases returns the cases of all clusters, or those of the short form.
func allCases(short bool) []testCase {
	var all, chosen []testCase
	for _, c := range validClusters() {
		all = append(all, c.singleFaults()...)
		all = append(all, c.faultPairs()...)
		all = append(all, c.faultPairsInTransitions()...)
	}
	for _, c := range storageClusters() {
		all = append(all, c.hungDisks()...)
	}
	for i, t := range all {
		if !short || t.essential || i%shortStride == 0 {
			chosen = append(chosen, t)
		}
	}
	return chosen
}

// run plays the cases on all processors, prints those that fail, and returns their number.
func run(out io.Writer, cases []testCase, stop int) (failed int) {
	todo := make(chan testCase, len(cases))
	for _, t := range cases {
		todo <- t
	}
	close(todo)

	began := time.Now()
	played := 0
	var mu sync.Mutex // guards played, failed and out
	record := func(report string) (more bool) {
		mu.Lock()
		defer mu.Unlock()
		played++
		if report != "" {
			failed++
			fmt.Fprintln(out, report)
		}
		return stop == 0 || failed < stop
	}
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for t := range todo {
				if !record(t.check()) {
					return
				}
			}
		})
	}
	workers.Wait()
	fmt.Fprintf(out, "%d of %d cases, %d failed, in %s\n", played, len(cases), failed, time.Since(began).Round(time.Second))
	return failed
}

// check plays the case. If it breaks a rule, check returns its script with the events that led there, and otherwise "".
func (t testCase) check() string {
	script := t.script()
	violation := simulation.Run(script, options).Violation()
	if violation == nil {
		return ""
	}
	transcript, _ := simulation.Play(strings.Join(script, "\n"), options)
	return fmt.Sprintf("# %s: rule %s broken\n%s", t.name, violation.Rule, transcript)
}
