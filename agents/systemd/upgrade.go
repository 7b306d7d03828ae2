package systemd

import (
	"context"
	"time"

	"haven/agents"
	"haven/internal/packagelock"
)

// Many packages stop their unit, replace its files, and start it at the end. If Haven started the unit in between, the
// package's start would do nothing, and the old program or settings would stay in use. So a unit that is cleanly stopped
// while a package manager is at work counts as being restarted by hand. Haven starts it when the package manager has
// finished, because Debian's packages do not start a disabled unit, or when the time for such a restart is over.

// awaitsPackageManager reports whether a unit that should run, and has stopped cleanly, must be left alone for now.
func (u *Units) awaitsPackageManager(unit string, limit time.Duration) bool {
	return u.IsInstalling() && u.history.beginUpgrade(unit) < limit
}

// IsInstalling reports whether a package manager is at work on this machine.
func (u *Units) IsInstalling() bool {
	if u.isInstalling != nil {
		return u.isInstalling()
	}
	return packagelock.IsInstalling()
}

// hasFailedInItsStop reports whether a unit counts as failed only because of its exit code in a stop that somebody has asked
// for. Java and many scripts exit with 143 on SIGTERM. In a crash, the process ends before the stop begins. The state must
// come from inspect.
func (s state) hasFailedInItsStop() bool {
	return s.Active == "failed" && s.Result == "exit-code" && s.wasActive() && s.Started <= s.StopBegan && s.StopBegan < s.MainEnded
}

// isStoppedWithoutCrash reports whether a unit is stopped, and has neither crashed nor failed to start.
func (s state) isStoppedWithoutCrash() bool { return s.Active == "inactive" || s.hasFailedInItsStop() }

// hasStoppedCleanly reports whether a unit, or a member that must run, is stopped without having crashed.
func hasStoppedCleanly(s state, members []member) bool {
	if !s.isUp() && !anyMemberActive(members) {
		return s.isStoppedWithoutCrash()
	}
	m, found := findDeadMember(members)
	return found && m.isStoppedWithoutCrash()
}

// followUpgrade is part of every monitor. It returns the monitor's report if a package manager has stopped the unit.
func (a *Agent) followUpgrade(ctx context.Context, t *session, c *agents.Call, s state, members []member) (report agents.Report, isFinal bool) {
	history := &a.units.history
	if !c.MayRestart || !hasStoppedCleanly(s, members) {
		history.endUpgrade(a.unit)
		return agents.Report{}, false
	}
	if a.units.awaitsPackageManager(a.unit, restartLimit(c)) {
		return agents.Reportf(agents.Soft, "%s is stopped while a package manager is at work", a.unit), true
	}
	if !history.isInUpgrade(a.unit) {
		return agents.Report{}, false
	}

	history.endUpgrade(a.unit)
	c.Log.Info("a package manager has left a unit stopped: starting it", "unit", a.unit)
	if err := t.queueStart(ctx, s.ID); err != nil {
		return agents.Fail("start %s after a package upgrade: %w", a.unit, err), true
	}
	return agents.Report{Outcome: agents.Running}, true
}
