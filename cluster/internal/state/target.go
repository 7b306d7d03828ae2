package state

import "haven/cluster/internal/lifecycle"

// TargetPhase says whether the operators want a group to run, like target-role in Pacemaker.
type TargetPhase string

const (
	// TargetStarted means that the group is wanted: the cluster runs the group if a node is able to.
	TargetStarted TargetPhase = ""
	// TargetSuspended means that the group is stopped only because the whole cluster is stopped.
	TargetSuspended TargetPhase = "suspended"
	// TargetStopped means that an operator has stopped the group by name.
	TargetStopped TargetPhase = "stopped"
	// TargetRemoved means that the group is no longer configured, like an orphan in Pacemaker. The log deletes the
	// group once all nodes have stopped it.
	TargetRemoved TargetPhase = "removed"
)

type targetEvent int

const (
	// startRequested means that an operator has started, restarted or moved the group.
	startRequested targetEvent = iota
	// stopRequested means that an operator has stopped the group, or has configured a new group as stopped.
	stopRequested
	// clusterSuspended means that an operator has stopped the whole cluster. While that stop lasts, the event also
	// follows at once whenever a group becomes wanted.
	clusterSuspended
	// clusterResumed means that an operator has started the whole cluster, or that all nodes have rebooted since the stop.
	clusterResumed
	// definitionRemoved means that a configuration without the group has become active.
	definitionRemoved
	// definitionRestored means that the group is configured again before the log has deleted it.
	definitionRestored
)

// targetTransitions says how requests and configurations decide whether a group is to run. In every phase but
// TargetStarted, the coordinator releases the group from its owner and grants it to no other node. Failures and
// maintenance do not change the target.
var targetTransitions = lifecycle.Table[TargetPhase, targetEvent]{
	{From: []TargetPhase{TargetStarted, TargetSuspended}, On: stopRequested, To: TargetStopped},
	{From: []TargetPhase{TargetStopped}, On: startRequested, To: TargetStarted},
	{From: []TargetPhase{TargetStarted}, On: clusterSuspended, To: TargetSuspended},
	// A group that an operator has stopped by name stays stopped.
	{From: []TargetPhase{TargetSuspended}, On: clusterResumed, To: TargetStarted},
	{From: []TargetPhase{TargetStarted, TargetSuspended, TargetStopped}, On: definitionRemoved, To: TargetRemoved},
	{From: []TargetPhase{TargetRemoved}, On: definitionRestored, To: TargetStarted},

	{From: []TargetPhase{TargetStopped}, On: stopRequested, Ignore: true},
	{From: []TargetPhase{TargetStarted, TargetSuspended}, On: startRequested, Ignore: true},
	// A request may have been accepted just before the removal of its group was applied.
	{From: []TargetPhase{TargetRemoved}, On: stopRequested, Ignore: true},
	{From: []TargetPhase{TargetRemoved}, On: startRequested, Ignore: true},
	// The stop and the start of the whole cluster, and each new configuration, concern all groups.
	{From: []TargetPhase{TargetSuspended, TargetStopped, TargetRemoved}, On: clusterSuspended, Ignore: true},
	{From: []TargetPhase{TargetStarted, TargetStopped, TargetRemoved}, On: clusterResumed, Ignore: true},
	{From: []TargetPhase{TargetRemoved}, On: definitionRemoved, Ignore: true},
}

// advanceTarget is the only writer of Target.
func (g *Group) advanceTarget(event targetEvent) {
	g.Target = targetTransitions.Next(g.Target, event, g.recordDefect)
}

// Want ends an operator's stop of the group, and a stop by on_failure = "stop". Other packages may call Want only on
// a copy of a group, for a prediction.
func (g *Group) Want() {
	g.advanceTarget(startRequested)
	g.Halted = ""
}

// Wanted reports whether the operators want the group to run now.
func (g *Group) Wanted() bool { return g.Target == TargetStarted }

// Removed reports whether the group is no longer configured.
func (g *Group) Removed() bool { return g.Target == TargetRemoved }
