package local

import "haven/cluster/internal/lifecycle"

// unitPhase says whether the unit of an instance is kept running, and whether its end would be a failure.
type unitPhase int

const (
	unitLeftAlone unitPhase = iota // The unit is not kept running.
	unitAwaited                    // It has not been seen active since it is kept, or since its last failure.
	unitStarting                   // Haven is starting it.
	unitRunning                    // It has been active, and has not failed since. Somebody may be stopping or restarting it.
	unitUpgrading                  // It has been active, and was stopped while a package manager was at work.
)

// unitEvent is a decision about a unit, or something that systemd has shown of it.
type unitEvent int

const (
	keepingBegan       unitEvent = iota // The unit is kept running from now on.
	keepingEnded                        // An operator may be working on it, or it has left the configuration.
	unitFoundActive                     // It is active.
	unitFoundCrashed                    // It has crashed or failed to start.
	unitFoundInUpgrade                  // It is stopped, and a package manager is at work.
	unitStartOrdered                    // It is down, and its back-off has ended.
	unitStartFailed                     // It is not active after Haven's start.
)

var unitTransitions = lifecycle.Table[unitPhase, unitEvent]{
	{From: []unitPhase{unitLeftAlone}, On: keepingBegan, To: unitAwaited},
	{From: []unitPhase{unitAwaited, unitStarting, unitRunning, unitUpgrading}, On: keepingEnded, To: unitLeftAlone},
	{From: []unitPhase{unitAwaited, unitStarting, unitUpgrading}, On: unitFoundActive, To: unitRunning},
	{From: []unitPhase{unitRunning, unitUpgrading}, On: unitFoundCrashed, To: unitAwaited},
	{From: []unitPhase{unitRunning}, On: unitFoundInUpgrade, To: unitUpgrading},
	{From: []unitPhase{unitAwaited, unitRunning, unitUpgrading}, On: unitStartOrdered, To: unitStarting},
	{From: []unitPhase{unitStarting}, On: unitStartFailed, To: unitAwaited},

	{From: []unitPhase{unitRunning}, On: unitFoundActive, Ignore: true},
	{From: []unitPhase{unitAwaited}, On: unitFoundCrashed, Ignore: true},
	// A package that is not known to have stopped the unit would not start it either.
	{From: []unitPhase{unitAwaited, unitUpgrading}, On: unitFoundInUpgrade, Ignore: true},
}

func (x *instance) onUnit(event unitEvent) {
	x.unit = unitTransitions.Next(x.unit, event, x.local.Options.OnDefect)
}

// isKept reports whether this node keeps the unit running.
func (x *instance) isKept() bool { return x.unit != unitLeftAlone }

// hasRun reports whether the unit has been active since its last failure, so that a crash is a new one.
func (x *instance) hasRun() bool { return x.unit == unitRunning || x.unit == unitUpgrading }
