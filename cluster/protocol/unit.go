package protocol

import (
	"time"

	"haven/cluster/api"
	"haven/cluster/unitstate"
)

// These effects and events concern the systemd units of the services that run on all nodes. The driver reports what
// systemd shows, and starts or restarts a unit only when it is told to. The IDs are from the same sequence as those of
// operations.

type (
	// KeepUnit says whether this node keeps a unit running. While it does, the driver orders the unit's stop at a shutdown
	// after that of the daemon. When it ceases to, the unit is left as it is, and the driver need not answer the unit's
	// WatchUnit or StartUnit any more.
	KeepUnit struct {
		Unit string
		Keep bool
	}

	// WatchUnit asks for the state of a kept unit after a time, and is answered by UnitWatched. With UntilEnd, the answer
	// comes earlier if the unit ceases to be active.
	WatchUnit struct {
		ID       uint64
		Unit     string
		After    time.Duration
		UntilEnd bool
	}

	// StartUnit starts a kept unit, and is answered by UnitStarted. Only the unit's own timeout applies.
	StartUnit struct {
		ID   uint64
		Unit string
	}

	// RestartUnit queues the restart of a kept unit. It is not answered.
	RestartUnit struct{ Unit string }

	// ExamineUnits asks for the present state of units, kept or not, and is answered by UnitsExamined within
	// ExamineTimeout.
	ExamineUnits struct {
		ID    uint64
		Units []string
	}
)

// ExamineTimeout limits an ExamineUnits, which delays the report of a failing check.
const ExamineTimeout = time.Second

type (
	// UnitWatched answers WatchUnit.
	UnitWatched struct {
		ID     uint64
		Status unitstate.Status
	}

	// UnitStarted answers StartUnit.
	UnitStarted struct {
		ID     uint64
		OK     bool   // the unit is active
		Reason string // why it is not
		Output api.Output
	}

	// UnitsExamined answers ExamineUnits, with one status for each unit, in the same order.
	UnitsExamined struct {
		ID       uint64
		Statuses []unitstate.Status
	}
)

func (KeepUnit) effect()     {}
func (WatchUnit) effect()    {}
func (StartUnit) effect()    {}
func (RestartUnit) effect()  {}
func (ExamineUnits) effect() {}

func (UnitWatched) event()   {}
func (UnitStarted) event()   {}
func (UnitsExamined) event() {}
