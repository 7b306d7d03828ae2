package main

import "slices"

// step is a kind of fault or work, with what it may cost.
type step struct {
	name string
	// The client watches during play, and until both sides have recovered. prepare and repair may be nil.
	prepare, play, repair action

	// faults is the number of failovers that the step may cost. A fault of the standby or of the witness alone does not
	// count, because it must stop no healthy group.
	faults int
	// mayRestart allows a new start of a service on the owner although it keeps running on the single server. That is
	// right if its check has failed, or if the group has left and come back.
	mayRestart bool
	// maxMoves limits how often the client may see another node. With 0 there is no limit.
	maxMoves int
	// limitsOverlap is set if both nodes reach the network all the time.
	limitsOverlap bool
	// stopsIndexer means that the operator stops the group that has only one node, so its downtime is not judged.
	stopsIndexer bool
	needsWitness bool
}

// plainSteps are the steps that are not made from a procedure.
var plainSteps = []step{
	{name: "power-cut", faults: 1, play: powerCut(ownerAndSingle)},
	{name: "blackout", faults: 1, play: powerCut(nodesAndSingle)},
	{name: "standby-power-cut", play: powerCut(standby)},
	{name: "witness-power-cut", needsWitness: true, play: powerCut(witness)},
	{
		name: "power-cut-in-failover", faults: 2,
		play: sequence(powerOff(ownerAndSingle), holdBetween(deadtime, faultLength), powerOff(standby), powerOn(nodesAndSingle)),
	},

	{name: "switch-reboot", faults: 1, prepare: duringJob, play: unplug(allHosts)},
	{name: "cable", faults: 1, prepare: duringJob, play: unplug(ownerAndSingle)},
	{name: "standby-cable", needsWitness: true, prepare: duringJob, play: unplug(standby)},
	{
		name: "lost-heartbeats", faults: 1, limitsOverlap: true, needsWitness: true,
		prepare: sequence(slowDownStop, duringJob), play: loseHeartbeats, repair: restoreStop,
	},
	{name: "pause", faults: 1, play: pause(ownerAndSingle)},
	{name: "pauses-in-turn", faults: 2, mayRestart: true, play: sequence(pause(witness), pause(ownerAndSingle), pause(standby))},

	{name: "exit-beside-idle-apt", faults: 1, prepare: startIdleApt, play: exitCleanly, repair: stopIdleApt},
	{name: "slow-daemon-reload", play: slowDaemonReload},
	{name: "slow-upgrade", faults: 1, play: upgradeBeforeSlowPackage(ownerAndSingle)},
	{name: "slow-upgrade-everywhere", faults: 2, play: upgradeBeforeSlowPackage(nodesAndSingle)},
	{name: "false-alarms", faults: 2, mayRestart: true, play: falseAlarmsWithoutStart},
	{name: "broken-helpers", faults: 2, mayRestart: true, maxMoves: 2, play: breakHelpers},

	{name: "all-daemons-restart", play: on(members, "systemctl restart havend")},
	{name: "standby-daemon-upgrade", play: on(standby, "dpkg -i "+havenPackage)},
	{name: "standby-reboot", prepare: stopIndexer(standby), play: reboot(standby, "haven node reboot --yes --timeout 30s")},
}

// stepsFor returns all steps that a cluster can get.
func stepsFor(isPair bool) []step {
	steps := slices.Clone(plainSteps)
	for _, p := range procedures {
		steps = append(steps, p.step)
		steps = append(steps, p.interrupted()...)
	}
	return slices.DeleteFunc(steps, func(s step) bool { return isPair && s.needsWitness })
}
