package lab

import (
	"fmt"
	"time"
)

// poll is the interval between checks of a condition.
const poll = 20 * time.Millisecond

// Eventually polls until condition returns nil. After the timeout it returns
// the last error.
func Eventually(deadline time.Duration, condition func() error) error {
	late := time.NewTimer(deadline)
	defer late.Stop()
	tick := time.NewTicker(poll)
	defer tick.Stop()
	for {
		err := condition()
		if err == nil {
			return nil
		}
		select {
		case <-late.C:
			return fmt.Errorf("not within %v: %w", deadline, err)
		case <-tick.C:
		}
	}
}

// Throughout polls for the whole duration and returns condition's first error.
func Throughout(duration time.Duration, condition func() error) error {
	end := time.NewTimer(duration)
	defer end.Stop()
	tick := time.NewTicker(poll)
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
