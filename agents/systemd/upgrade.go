package systemd

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"haven/agents"
	"haven/internal/packagelock"
)

// Many packages stop their unit, replace its files, and start it at the end. If Haven started the unit in between, the
// package's start would do nothing, and the old program or settings would stay in use. So a unit that is cleanly stopped
// while its package is being changed is not started on this node. Haven starts it when the package is configured, because
// Debian's packages do not start a disabled unit, or when the time for such a restart is over.

// awaitsPackage reports whether a unit that should run, and has stopped cleanly, must be left alone for now.
func (a *Agent) awaitsPackage(s state, limit time.Duration) bool {
	return a.isBeingUpgraded(s.ID) && a.units.history.beginUpgrade(a.unit, s.Ended) < limit
}

// isBeingUpgraded reports whether a package that could have stopped the unit has yet to be configured. id is the unit's
// own name, because the one in the configuration may be an alias.
func (a *Agent) isBeingUpgraded(id string) bool {
	a.units.noteService(id)
	return a.units.isUpgrading(serviceName(a.unit), serviceName(id))
}

func (u *Units) isUpgrading(services ...string) bool {
	if u.mayHaveStopped != nil {
		return u.mayHaveStopped(services...)
	}
	return packagelock.MayHaveStopped(services...)
}

func (u *Units) noteService(unit string) { u.services.Store(serviceName(unit), true) }

// IsUpgradingAny reports whether a package is being changed that may stop any unit for which u has returned an agent or a
// Service. It reads the package manager's files, and is safe for concurrent use.
func (u *Units) IsUpgradingAny() bool {
	var services []string
	for name := range u.services.Range {
		services = append(services, name.(string))
	}
	return len(services) > 0 && u.isUpgrading(services...)
}

// serviceName returns a unit's name without its instance and type, as a package's script would write it.
func serviceName(unit string) string {
	name, _, _ := strings.Cut(strings.TrimSuffix(unit, filepath.Ext(unit)), "@")
	return name
}

// AwaitsPackage reports whether the service is stopping or stopped for the upgrade of its package, and must not be started
// yet. The result is false if systemd does not answer.
func (s *Service) AwaitsPackage(ctx context.Context) (awaits bool) {
	a := &s.agent
	_ = s.withSession(func(t *session) error {
		current, err := t.inspect(ctx, a.unit)
		isStopping := current.Active == "deactivating" && current.Result == "success"
		awaits = err == nil && (isStopping || current.isStoppedWithoutCrash()) && a.awaitsPackage(current, stallTimeout)
		return err
	})
	return awaits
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
	if a.awaitsPackage(s, restartLimit(c)) {
		return agents.Reportf(agents.Upgrading, "%s is stopped for the upgrade of its package", a.unit), true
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
