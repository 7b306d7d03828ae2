// Command gotest runs `go test` once or several times, and sums up the results.
//
//	gotest [-complete] [-v] -- ARGUMENT… [-- ARGUMENT…]…
//
// Each "--" begins the arguments of one `go test`. They run one after the other, also after a
// failure. gotest prints a line for each package and the output of each failed test. Then it lists
// the skipped tests by reason, and ends with the line "N passed, N failed, N skipped". Subtests
// count. Slow cases that -short has left out (machine.Slow) are counted on a line of their own.
// It exits with 1 if anything has failed or nothing has run. It never retries a test.
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
)

func main() {
	r := newReport(os.Stdout)
	flag.BoolVar(&r.complete, "complete", false, "a test fails if this machine lacks what it needs")
	flag.BoolVar(&r.verbose, "v", false, "print all output of all tests")
	flag.Parse()
	for _, args := range splitRuns(flag.Args()) {
		failedBefore := len(r.failed)
		err := goTest(r, args)
		// go test can fail without an event, for example on a wrong flag.
		if err != nil && len(r.failed) == failedBefore {
			r.failed = append(r.failed, fmt.Sprintf("go test: %v", err))
		}
	}
	passed := r.summarize()
	if !passed {
		os.Exit(1)
	}
}

// splitRuns splits the arguments at each "--".
func splitRuns(args []string) [][]string {
	var runs [][]string
	for len(args) > 0 {
		end := slices.Index(args, "--")
		if end < 0 {
			return append(runs, args)
		}
		runs = append(runs, args[:end])
		args = args[end+1:]
	}
	return runs
}

func goTest(r *report, args []string) error {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	r.read(events)
	return cmd.Wait()
}
