// Package probe switches generated mutants on, and records which operands decide a condition. Only the instrumented
// copy of the core calls it. It serves one simulated world at a time, and is not safe for concurrent use.
package probe

import (
	"fmt"
	"os"
	"strconv"
)

// The environment variables that control an instrumented program.
const (
	// RemoveVariable is the number of the operand to remove.
	RemoveVariable = "HAVEN_OPERANDS_REMOVE"
	// WatchVariable makes the program report each decisive operand once. Its value is Exactly or Roughly.
	WatchVariable = "HAVEN_OPERANDS_WATCH"
)

// The ways to watch operands.
const (
	// Exactly evaluates the operands that a short circuit skips, to see whether the result would have been different.
	// Their side effects can change the run.
	Exactly = "exactly"
	// Roughly takes every short circuit for decisive, and cannot change the run.
	Roughly = "roughly"
)

// Prefix precedes the number of a decisive operand, on a line of the standard error stream.
const Prefix = "decisive-operand="

// Active tells, by number, whether an operand is removed or is still being watched. Other operands cost no call.
var Active [1 << 14]bool

var (
	watch       = os.Getenv(WatchVariable)
	speculating bool // the program is evaluating operands that it would have skipped
)

func init() {
	for id := range Active {
		Active[id] = watch != ""
	}
	if number := os.Getenv(RemoveVariable); number != "" {
		id, err := strconv.Atoi(number)
		if err != nil {
			panic(err)
		}
		Active[id] = true
	}
}

// Ignores is called when an active operand causes a short circuit, and reports whether the operand is removed.
// differs tells whether the whole condition would have another value without the operand.
func Ignores(id int, differs func() bool) bool {
	if watch == "" {
		return true
	}
	if !speculating && (watch == Roughly || speculate(differs)) {
		Active[id] = false
		fmt.Fprintf(os.Stderr, "%s%d\n", Prefix, id)
	}
	return false
}

// speculate calls differs. A panic, which the operand would have prevented, is a difference too.
func speculate(differs func() bool) (result bool) {
	speculating = true
	defer func() {
		speculating = false
		if recover() != nil {
			result = true
		}
	}()
	return differs()
}
