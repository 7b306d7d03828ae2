package lab

import (
	"fmt"
	"time"
)

// pollInterval is the interval between checks of a condition.
const pollInterval = 20 * time.Millisecond

// Eventually polls until condition returns nil. After the timeout it returns
// the last error.
func Eventually(timeout time.Duration, condition func() error) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		err := condition()
		if err == nil {
			return nil
		}
		select {
		case <-timer.C:
			return fmt.Errorf("not within %v: %w", timeout, err)
		case <-tick.C:
		}
	}
}

// Throughout polls for the whole duration and returns condition's first error.
func Throughout(duration time.Duration, condition func() error) error {
	end := time.NewTimer(duration)
	defer end.Stop()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if err := condition(); err != nil {
			return err
		}
		select {
		case <-end.C:
			return nil
		case <-tick.C:
		}
	}
}
