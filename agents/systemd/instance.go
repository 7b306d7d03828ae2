package systemd

import (
	"context"
	"time"

	"haven/agents"
)

// Finding is the result of Examine.
type Finding int

// The findings.
const (
	FoundNothing    Finding = iota // systemd does not answer
	FoundRestarting                // the unit is being started or restarted, or has just been
	FoundUnhealthy                 // the unit is active, and has had time to pass its check
	FoundDown                      // the unit has failed, or cannot start
)

// reloadTime is how long the check of an instance may fail after a reload.
const reloadTime = 5 * time.Second

// Examine says why a unit of KeepRunning fails its check, which has last passed sincePassed ago. cause is set if the unit
// itself shows what is wrong.
//
// Like a resource on one node, a unit that has been restarted gets the default start timeout to pass its check. A unit
// that is merely stopped is about to be started, and KeepRunning knows whether that stop was a failure.
func (u *Units) Examine(ctx context.Context, name string, sincePassed time.Duration) (found Finding, cause string) {
	agent, _, err := u.Unit(name)
	if err != nil {
		return FoundNothing, ""
	}
	a := agent.(*Agent)
	t := u.session()
	defer t.close()
	s, err := t.queryUnlessEnded(ctx, a.unit)
	if err != nil {
		return FoundNothing, ""
	}

	isWarmingUp := isWithin(s.Started, min(sincePassed, agents.ScriptTiming.Start)) || s.changedWithin(min(sincePassed, reloadTime))
	switch reason := a.unusableReason(s); {
	case s.isUp() && (isWarmingUp || u.history.isInUpgrade(a.unit)):
		return FoundRestarting, ""
	case s.isUp():
		return FoundUnhealthy, ""
	case reason != "" && !u.history.isInUpgrade(a.unit):
		return FoundDown, reason
	case s.isDown() && s.Active == "failed" && !s.hasOutlivedLimit() && !s.hasFailedInItsStop():
		return FoundDown, a.describeFailure(ctx, nil, a.unit+" has failed", s, time.Time{}).Cause
	case !s.isDown() && !s.changedWithin(stallTimeout):
		return FoundDown, a.unit + " is still " + s.describe()
	}
	return FoundRestarting, a.unit + " is " + s.describe()
}
