// Command gotest runs `go test` once or several times, and sums up the results.
//
//	gotest [-complete] [-v] [-leave-to-root FILE | -only FILE] -- ARGUMENT… [-- ARGUMENT…]… [--idle ARGUMENT…]
//
// Each "--" begins the arguments of one `go test`. They run one after the other, also after a
// failure. The one after "--idle" runs beside them all, on the processor time that they leave unused.
// It must have no package in common with them, and none of its tests may depend on the clock.
//
// gotest prints a line for each package and the output of each failed test. Then it lists
// the skipped tests by reason, and ends with the line "N passed, N failed, N skipped". Subtests
// count. Slow cases that -short has left out (machine.Slow) are counted on a line of their own.
// It exits with 1 if anything has failed or nothing has run. It never retries a test.
//
// Two runs with the same arguments can divide the tests between an ordinary user and root. With -leave-to-root, a test
// that lacks a privilege (machine.Require) is written into FILE, and counts neither as skipped nor as failed. With
// -only, just the tests in FILE run, and each that does not is a failure.
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

func main() {
	r := newReport(os.Stdout)
	flag.BoolVar(&r.complete, "complete", false, "a test fails if this machine lacks what it needs")
	flag.BoolVar(&r.verbose, "v", false, "print all output of all tests")
	flag.StringVar(&r.rootFile, "leave-to-root", "", "write the tests that lack a privilege into this file")
	only := flag.String("only", "", "run only the tests in this file, which -leave-to-root has written")
	flag.Parse()
	if *only != "" {
		var err error
		r.only, err = readSelection(*only)
		if err != nil {
			fmt.Fprintln(os.Stderr, "gotest:", err)
			os.Exit(1)
		}
	}
	runAll(r, flag.Args())
	passed := r.summarize()
	if !passed {
		os.Exit(1)
	}
}

// runAll runs every `go test` that the arguments describe, and returns when all have ended.
func runAll(r *report, args []string) {
	var idle sync.WaitGroup
	if i := slices.Index(args, "--idle"); i >= 0 {
		idleArgs := args[i+1:]
		args = args[:i]
		idle.Go(func() {
			makeThreadIdle()
			goTest(r, idleArgs)
		})
	}
	for _, runArgs := range splitRuns(args) {
		goTest(r, runArgs)
	}
	idle.Wait()
}

// makeThreadIdle gives the lowest priority to the calling goroutine's thread, and so to the programs that it starts.
// That needs no privilege, but undoing it does, so the thread ends with the goroutine.
func makeThreadIdle() {
	runtime.LockOSThread()
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_IDLE}, 0); err != nil {
		fmt.Fprintln(os.Stderr, "gotest: all tests run at the same priority, because the idle one is refused:", err)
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

// goTest runs one `go test`, and adds its results to the report.
func goTest(r *report, args []string) {
	if r.only != nil {
		args = r.only.narrow(args)
		if args == nil {
			return
		}
	}
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		r.failRun(err)
		return
	}
	hasFailures := r.read(events)
	// go test can fail without an event, for example on a wrong flag.
	if err := cmd.Wait(); err != nil && !hasFailures {
		r.failRun(err)
	}
}
