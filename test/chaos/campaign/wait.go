package campaign

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"haven/internal/process"
)

// Violation is a violated guarantee. Waiting does not help, so Await returns it at once.
type Violation struct{ Err error }

func (v Violation) Error() string { return v.Err.Error() }

func (v Violation) Unwrap() error { return v.Err }

// The pause between two attempts of Await grows with the time that an attempt takes, since a slow check takes
// processor time from the hosts.
const (
	minPause = 100 * time.Millisecond
	maxPause = 4 * time.Second
)

// Await retries a condition until it returns nil or a Violation, and logs each new reason to wait. After the timeout it
// returns the last error.
func Await(ctx context.Context, log *Log, timeout time.Duration, condition func() error) error {
	deadline := time.Now().Add(timeout)
	logged := map[string]bool{}
	for {
		begin := time.Now()
		err := condition()
		if _, isViolation := errors.AsType[Violation](err); err == nil || isViolation {
			return err
		}
		if !logged[err.Error()] {
			logged[err.Error()] = true
			log.Printf("waiting: %v", err)
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("after %v: %w", timeout, err)
		}
		if process.Pause(ctx, min(minPause+3*time.Since(begin), maxPause)) != nil {
			return context.Cause(ctx)
		}
	}
}

// Shell is a host of any lab.
type Shell interface {
	Run(ctx context.Context, script string) (output string, code int, err error)
}

// ExitError is the result of a script whose exit code is not 0.
type ExitError struct {
	Code   int
	Output string
}

func (e ExitError) Error() string { return fmt.Sprintf("exit code %d: %s", e.Code, e.Output) }

// Output runs a script on a host, and returns its output without surrounding space. If the script fails, the error is
// an ExitError.
func Output(ctx context.Context, host Shell, timeout time.Duration, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out, code, err := host.Run(ctx, script)
	out = strings.TrimSpace(out)
	if err == nil && code != 0 {
		err = ExitError{code, out}
	}
	return out, err
}
