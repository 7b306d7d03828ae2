// Package unitstate describes the systemd unit of a service that runs on all nodes. The systemd agent reports these facts,
// and the core decides by them.
package unitstate

import (
	"time"

	"haven/internal/diag"
)

// Status is what systemd shows of a unit.
type Status struct {
	Name   string // with its type, as in nginx.service
	State  State
	Detail string // systemd's own words for the state, such as "activating (start)"
	// Reason says what is wrong with a unit that is unusable, has crashed, or keeps exiting.
	Reason string
	Output diag.Output // the end of the journal of a unit that has ended, if that was read

	SinceStart  time.Duration // since the unit has last become active
	SinceChange time.Duration // since its state has last changed, for example by a reload

	// Installing means that the unit's package is being upgraded, and ShuttingDown that the machine is shutting down. They are
	// set only for a watched unit that is down.
	Installing, ShuttingDown bool
}

// State is the state of a unit, and how its last run has ended.
type State int

// The states of a unit.
const (
	Unknown    State = iota // systemd does not answer
	Active                  // it runs, with all members that it requires
	Changing                // systemd is starting, stopping or restarting it
	Recovering              // it has crashed, and systemd is about to start it again
	Looping                 // systemd keeps starting it, and it keeps exiting at once without an error
	Stopped                 // it is inactive, and has not crashed
	Expired                 // systemd has ended it because of its RuntimeMaxSec
	Failed                  // it has crashed or failed to start, and systemd does not start it again
	Unusable                // it cannot be started, for example because it is masked
)

// IsDown reports whether the unit could be started, and stays down unless somebody does that.
func (s State) IsDown() bool { return s == Stopped || s == Expired || s == Failed }
