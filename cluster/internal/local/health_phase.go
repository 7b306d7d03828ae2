package local

import "haven/cluster/internal/lifecycle"

// healthPhase says whether the monitor or the health check of a resource is failing.
type healthPhase int

const (
	healthGood             healthPhase = iota // No failure is known.
	healthFailing                             // The last monitor has failed, or the health check has not passed since the start.
	healthFailingUnmanaged                    // The last monitor has failed while Haven was not allowed to act on the group.
)

// healthEvent is a result that bears on the health of a resource.
type healthEvent int

const (
	faultSeen       healthEvent = iota // A monitor has failed, or a start or probe has left the resource running with a failing check.
	faultLeftAlone                     // The group is unmanaged, in maintenance or not adopted yet, so on_failure was not applied.
	faultRechecked                     // Another monitor has ended.
	faultSuperseded                    // A newer result has arrived, which may show the fault again.
)

// healthTransitions follows the failures of a resource, including those that cause no restart. A resource keeps running
// with a failure if on_failure is "ignore", if a restart has not cured the health check, or if the group is unmanaged.
var healthTransitions = lifecycle.Table[healthPhase, healthEvent]{
	{From: []healthPhase{healthGood}, On: faultSeen, To: healthFailing},
	{From: []healthPhase{healthFailing}, On: faultLeftAlone, To: healthFailingUnmanaged},
	// Once the group is managed again, the owner starts nothing before this monitor: an operator may have repaired the resource.
	{From: []healthPhase{healthFailingUnmanaged}, On: faultRechecked, To: healthFailing},
	{From: []healthPhase{healthFailing, healthFailingUnmanaged}, On: faultSuperseded, To: healthGood},

	{From: []healthPhase{healthGood, healthFailing}, On: faultRechecked, Ignore: true},
	{From: []healthPhase{healthGood}, On: faultSuperseded, Ignore: true},
}

func (lr *localResource) onHealth(event healthEvent) {
	lr.health = healthTransitions.Next(lr.health, event, lr.onDefect)
}

// isFailing reports whether the resource's monitor or health check is failing.
func (lr *localResource) isFailing() bool { return lr.health != healthGood }
