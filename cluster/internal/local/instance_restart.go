package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/cluster/unitstate"
	"haven/config"
	"haven/internal/clock"
)

// An instance is restarted once if its check begins to fail. The restart waits until the virtual IP has left the node, so
// that a false alarm interrupts no client, unless no other node can take the group.

// commonFaultWindow is how much earlier a check may have begun to fail on another node, for the same cause as on this one.
const commonFaultWindow = 30 * time.Second

// peerFailure is a failure of an instance's check on another node.
type peerFailure struct {
	id     int64         // its api.CheckStatus.Since, which is on another clock, and only tells it from the next failure
	seenAt clock.Instant // when this node has first seen it
}

// SetView gives this node the coordinator's newest view, or nil if it has no quorum. The restart of an instance depends on
// the states in it: those of the groups, the other nodes and their checks.
func (ln *Node) SetView(view *api.Status) {
	if view == ln.view {
		return
	}
	ln.view = view
	if view == nil || len(ln.instances) == 0 {
		return
	}
	for _, result := range view.Checks {
		x := ln.findInstance(func(x *instance) bool { return x.def.Name == result.Name })
		if x == nil || result.State != api.CheckFailed {
			continue
		}
		if x.peerFailures[result.Node].id != result.Since {
			x.peerFailures[result.Node] = peerFailure{id: result.Since, seenAt: ln.Now}
		}
	}
}

// restartIfHung follows an examination of a unit whose check fails.
func (x *instance) restartIfHung(status unitstate.Status) {
	if !x.isKept() || !x.isHung(status) || x.awaitsMove() || x.failsToStartElsewhere() {
		x.onCheck(restartRefused)
		return
	}
	if x.check == checkRestartDue {
		x.local.Emit(protocol.RestartUnit{Unit: x.def.Everywhere})
	}
	x.onCheck(restartAllowed)
}

// isHung reports whether the unit is active, and has worked in this run. A unit whose check has not passed since its
// start is left alone, because it may only be slow.
func (x *instance) isHung(status unitstate.Status) bool {
	hasWorked := status.SinceStart > x.sincePassed()
	return status.State == unitstate.Active && hasWorked && x.finding.state != api.InstanceRestarting
}

// failsToStartElsewhere reports whether the unit is down on another node, and does not come up there. The cause may be
// common to all nodes, such as a name that cannot be resolved, and a restart would then end an instance that still serves.
func (x *instance) failsToStartElsewhere() bool {
	view := x.local.view
	return view != nil && slices.ContainsFunc(view.Checks, func(result api.CheckStatus) bool {
		return result.Name == x.def.Name && result.Instance == api.InstanceDown
	})
}

// awaitsMove reports whether one of the instance's groups may be on its way to this node, or is here and may still leave.
// Without quorum, nothing is known of that.
func (x *instance) awaitsMove() bool {
	ln := x.local
	if ln.view == nil || !ln.consensus.Log.HasState() {
		return true
	}
	return slices.ContainsFunc(x.groups, func(name string) bool {
		g := ln.consensus.Log.State.Groups[name]
		shown, isShown := ln.view.FindGroup(name)
		if g == nil || !isShown {
			return true
		}
		o := outlook{view: ln.view, group: g, shown: &shown}
		if o.isRunning() {
			mayTakeOver := func(node string) bool { return node != ln.Self && x.mayTakeOver(o, node) }
			return g.Owner == ln.Self && slices.ContainsFunc(g.Spec.Nodes, mayTakeOver)
		}
		hasPlace := slices.ContainsFunc(g.Spec.Nodes, o.isEligible) // it has none if a strict check fails on all nodes
		return shown.ShouldRun() && hasPlace
	})
}

// mayTakeOver reports whether a node can take a group from this node, now or when its instance has been restarted. If the
// check fails on both nodes for the same cause, the restart on the standby shows whether a restart helps, without any harm
// to the clients.
func (x *instance) mayTakeOver(o outlook, node string) bool {
	if !o.isEligible(node) {
		return false
	}
	if !o.failsOn(node, func(need config.Need) bool { return need.Weight == 0 }) {
		return true
	}
	other := o.result(node, x.def.Name)
	if other.Instance == api.InstanceUnhealthy {
		return x.failingSince.Boot-x.peerFailures[node].seenAt.Boot < commonFaultWindow
	}
	return other.State != api.CheckOK && other.Instance != api.InstanceDown
}

// outlook is what this node knows of a group's place, from its log and from the coordinator's view.
type outlook struct {
	view  *api.Status
	group *state.Group
	shown *api.GroupStatus
}

// isRunning reports whether the group runs under its newest grant. The log may be ahead of the view.
func (o outlook) isRunning() bool {
	return o.shown.State == api.GroupRunning && o.shown.Grant >= o.group.Index
}

// isEligible reports whether a node could get the group if the checks that are not strict passed there.
func (o outlook) isEligible(node string) bool {
	if slices.Contains(o.shown.Ineligible, node) {
		return false
	}
	return !o.failsOn(node, func(need config.Need) bool { return need.Strict })
}

// failsOn reports whether the check of one of the selected needs fails on a node.
func (o outlook) failsOn(node string, isSelected func(config.Need) bool) bool {
	return slices.ContainsFunc(o.group.Spec.Needs, func(need config.Need) bool {
		return isSelected(need) && o.result(node, need.Check).State == api.CheckFailed
	})
}

// result returns the status of a check on a node, or zero if the check does not run there.
func (o outlook) result(node, check string) api.CheckStatus {
	for _, result := range o.view.Checks {
		if result.Name == check && result.Node == node {
			return result
		}
	}
	return api.CheckStatus{}
}
