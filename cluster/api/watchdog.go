package api

import (
	"fmt"
	"time"
)

// WatchdogTest is a test of a node's watchdog with a real reset.
type WatchdogTest struct {
	// Index is the log entry of the request.
	Index uint64 `json:"index"`
	// Outcome is "testing", "silent", "passed", "late", "missing" or "interrupted".
	Outcome WatchdogOutcome `json:"outcome"`
	// Limit is the time within which the watchdog had to reset the node, in milliseconds.
	Limit int64 `json:"limit_ms"`
	// Survived is the time from the last feed to the node's last heartbeat, in milliseconds.
	Survived int64 `json:"survived_ms,omitempty"`
}

// WatchdogOutcome is the phase or the result of a WatchdogTest.
type WatchdogOutcome string

// The phases and results of a test.
const (
	WatchdogTesting     WatchdogOutcome = "testing"     // the node does not feed its watchdog
	WatchdogSilent      WatchdogOutcome = "silent"      // the node has fallen silent in time; only its next boot proves a reset
	WatchdogPassed      WatchdogOutcome = "passed"      // the node was reset in time
	WatchdogLate        WatchdogOutcome = "late"        // the node has outlived the limit
	WatchdogMissing     WatchdogOutcome = "missing"     // the node was not reset, and feeds its watchdog again
	WatchdogInterrupted WatchdogOutcome = "interrupted" // the test proves nothing
)

// IsOpen reports whether a test has begun, and has no result yet.
func (o WatchdogOutcome) IsOpen() bool { return o == WatchdogTesting || o == WatchdogSilent }

// Describe returns a sentence about the test of the named node.
func (t WatchdogTest) Describe(node string) string {
	limit := time.Duration(t.Limit) * time.Millisecond
	survived := (time.Duration(t.Survived) * time.Millisecond).Round(100 * time.Millisecond)
	switch t.Outcome {
	case WatchdogTesting:
		return fmt.Sprintf("the watchdog of %s must reset the node within %v", node, limit)
	case WatchdogSilent:
		return fmt.Sprintf("%s sent its last heartbeat %v after the last feed; the test of its watchdog ends when it has booted", node, survived)
	case WatchdogPassed:
		return fmt.Sprintf("the watchdog of %s has reset the node in time: its last heartbeat came after %v, and the limit is %v", node, survived, limit)
	case WatchdogLate:
		return fmt.Sprintf("the watchdog of %s was late: the node was still running %v after the last feed, and the limit is %v", node, survived, limit)
	case WatchdogMissing:
		return fmt.Sprintf("the watchdog of %s did not reset the node in %v, and the limit is %v", node, survived, limit)
	}
	return "the test of the watchdog of " + node + " was interrupted, and proves nothing"
}
