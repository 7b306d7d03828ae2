package watchdog

import (
	"errors"
	"fmt"
	"time"

	"haven/internal/clock"
	"haven/internal/nodefile"
)

// Mark is the file under /run/haven that tells a restarted daemon that the
// previous daemon left a watchdog counting.
type Mark struct {
	Boot    string        `json:"boot_id"`
	Device  string        `json:"device"`
	Timeout time.Duration `json:"timeout"` // as read back from the device; zero while the device is being opened
	Until   clock.Instant `json:"until"`   // the deadline of the newest or a recent Feed; zero: none yet
	// Expiring means that a daemon has set the shortest timeout for an overdue reset. No later daemon may open the
	// device: a daemon that keeps crashing would otherwise postpone the reset for ever.
	Expiring bool `json:"expiring,omitempty"`
}

// overdue returns how long ago the mark's deadline passed.
func (m *Mark) overdue(now clock.Instant) time.Duration {
	if m.Until.IsZero() {
		return 0
	}
	return now.Longest(m.Until)
}

// Write stores the mark for the next daemon. The daemon may be killed at any moment, so the mark must exist from before
// the device is opened until the device is disarmed.
func (m *Mark) Write(path string) error {
	if err := nodefile.Volatile(path).WriteJSON(m); err != nil {
		return fmt.Errorf("record that the watchdog is armed: %w", err)
	}
	return nil
}

// readMark returns the mark left by the previous daemon of this boot, or nil. An error means that a watchdog may be
// counting, but that its device is unknown.
func readMark(path, boot string) (*Mark, error) {
	m, err := nodefile.Volatile(path).ReadJSON[Mark]()
	switch {
	case errors.Is(err, nodefile.ErrAbsent):
		return nil, nil
	case err != nil || m.Boot != boot || boot == "" || m.Device == "":
		return nil, err
	}
	return &m, nil
}

// removeMark records that the watchdog is disarmed. A missing mark is not an
// error.
func removeMark(path string) error {
	if err := nodefile.Volatile(path).Remove(); err != nil {
		return fmt.Errorf("record that the watchdog is disarmed: %w", err)
	}
	return nil
}
