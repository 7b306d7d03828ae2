package local

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// leaveProgress is the progress of an orderly shutdown. The node stops its groups, and then waits for the coordinator
// to write a leave entry into the log, so that the other nodes do not mistake the shutdown for a failure.
type leaveProgress struct {
	requested    bool          // an operator or the system has asked for the shutdown; otherwise this node has been removed
	began        clock.Instant // start of the shutdown
	waitingSince clock.Instant // start of the timeout for the leave entry
	appliedAt    clock.Instant // when this node applied the leave entry
	index        uint64        // the applied index at appliedAt
	lastHandover clock.Instant // when a group last waited to get a new owner; see exitWithFrozenGroup
}

// Coordinator is the part of the coordinator that a shutdown consults if this node is the coordinator.
type Coordinator interface {
	// VoteNeeded reports whether another node still needs this node's vote, either to finish a shutdown or to start a
	// group that is moving to that other node.
	VoteNeeded(node string) bool
	// AppliedByPeers reports whether other nodes are in contact, and all those nodes have applied the entry.
	AppliedByPeers(index uint64) bool
}

// BeginLeave begins an orderly shutdown: the groups stop, and AdvanceLeave ends the daemon. requested is false if the
// cause is this node's removal. The result is false if a shutdown is already in progress.
func (ln *Node) BeginLeave(requested bool) (first bool) {
	ln.leave.requested = ln.leave.requested || requested
	if ln.Leaving {
		return false
	}
	ln.Leaving = true
	ln.leave.began = ln.Now
	ln.leave.waitingSince = ln.Now
	ln.Invalidate()
	if !requested {
		return true
	}

	if pinned := ln.pinnedGroups(); len(pinned) > 0 {
		ln.Note(api.LevelWarn, api.NoticeLeaving, "", "",
			"shutting down: stopping and migrating groups; until %s is back, no other node can run %s",
			ln.Self, strings.Join(pinned, ", "))
	} else {
		ln.Note(api.LevelInfo, api.NoticeLeaving, "", "", "shutting down: stopping and migrating groups")
	}
	return true
}

// AdvanceLeave ends the daemon once all groups have stopped and the other nodes know of the leave, or cannot be told.
// coordinator is nil unless this node is the coordinator.
func (ln *Node) AdvanceLeave(coordinator Coordinator) {
	if !ln.Leaving || ln.Exited {
		return
	}
	if ln.consensus.DiskBusy() && !ln.consensus.DiskBehind() {
		return
	}
	if !ln.index.runningHooks.empty() || len(ln.draining) > 0 {
		ln.leave.waitingSince = ln.Now // each hook and each drain has its own timeout
		return
	}

	// The daemon of a removed node stays up while any resource runs, so that the other nodes hear the node and can
	// warn.
	if ln.consensus.Removed() && ln.runsNothing() {
		ln.exitRemoved()
		return
	}
	if ln.leave.requested {
		ln.advanceRequestedLeave(coordinator)
	}
}

func (ln *Node) advanceRequestedLeave(coordinator Coordinator) {
	running := ln.firstActiveGroup()
	if ln.tooEarlyToLeave(running != "", coordinator) {
		ln.leave.waitingSince = ln.Now
	}
	if running != "" {
		ln.exitWithoutLeaveEntry(running)
		return
	}
	if frozen := ln.firstFrozenGroup(); frozen != "" {
		ln.exitWithFrozenGroup(frozen)
		return
	}

	log := ln.consensus.Log
	switch {
	case !log.HasState():
		ln.exit("nothing is running, and there was no cluster to notify")
	case log.SoleVoter() && !ln.voteNeeded(coordinator):
		ln.exit("all groups are stopped, and there is no other voter to notify")
	case log.State.Nodes[ln.Self] == nil || log.State.Nodes[ln.Self].Joined:
		ln.exitWithoutLeaveEntry("")
	default:
		ln.exitAfterLeaveEntry(coordinator)
	}
}

// exitWithFrozenGroup ends the daemon, and leaves the group running. No leave entry follows, so the daemon first waits
// for the log to record the stops of the other groups. Those groups would otherwise stay down, or get this node fenced.
// For the same reason the daemon then stays for one more deadtime, in which their new owners' starts need its probes.
func (ln *Node) exitWithFrozenGroup(name string) {
	if len(ln.batches) > 0 {
		return
	}
	if slices.ContainsFunc(ln.sortedGroups(), ln.stopIsUnrecorded) && !ln.SurelyElapsed(ln.leave.waitingSince, ln.decisionTimeout()) {
		ln.leave.lastHandover = ln.Now
		return
	}
	if !ln.leave.lastHandover.IsZero() && !ln.SurelyElapsed(ln.leave.lastHandover, ln.consensus.Deadtime()) {
		return
	}
	ln.watchdog.disarm()
	reason := "is in maintenance or unmanaged"
	if ln.groups[name].foreign() {
		reason = "is not adopted yet"
	}
	ln.exit("unclean shutdown: " + name + " " + reason + ", and keeps running")
}

// stopIsUnrecorded reports whether the log still says that a managed group may run on this node.
func (ln *Node) stopIsUnrecorded(lg *localGroup) bool {
	g := ln.loggedGroup(lg)
	return g != nil && g.MayRunOn(ln.Self) && !ln.isFrozen(lg)
}

// exitAfterLeaveEntry ends the daemon after the leave entry has been applied. A coordinator first waits, for at most
// deadtime, until the other nodes have applied the entry too.
func (ln *Node) exitAfterLeaveEntry(coordinator Coordinator) {
	l := &ln.leave
	if l.appliedAt.IsZero() {
		l.appliedAt = ln.Now
		l.index = ln.consensus.Log.Applied
	}
	known := coordinator == nil || coordinator.AppliedByPeers(l.index)
	if known || ln.SurelyElapsed(l.appliedAt, ln.consensus.Deadtime()) {
		ln.consensus.SendLeave()
		ln.exit("clean shutdown")
		return
	}
	ln.WakeIn(ln.consensus.Keepalive() / 4)
}

// exitRemoved ends the daemon of a removed node on which nothing runs.
func (ln *Node) exitRemoved() {
	ln.watchdog.disarm()
	reason := ln.Self + " has been removed from the cluster " + ln.consensus.Config().Name
	if ln.consensus.Replaced() {
		reason += ", where another host now has its name"
	}
	ln.Note(api.LevelInfo, api.NoticeLeft, "", "", "%s, and has stopped all groups", reason)
	ln.Emit(protocol.Exit{Reason: reason, Removed: true})
	ln.Exited = true
}

// exitWithoutLeaveEntry exits after a timeout if the cluster has no quorum, or if a group cannot be stopped; running is
// that group's name. The other nodes then see this node as silent.
func (ln *Node) exitWithoutLeaveEntry(running string) {
	timeout := 2 * time.Second
	if !ln.consensus.Log.HasState() || !ln.consensus.Log.State.Maintenance {
		// Wait for an election too. In maintenance the other daemons may have exited unannounced, and no group waits
		// for the leave entry.
		timeout += 2 * ln.consensus.Deadtime()
	}

	if ln.hasStopsLeft() {
		return // each stop has its own timeout
	}
	if !ln.SurelyElapsed(ln.leave.waitingSince, timeout) {
		return
	}

	if running != "" {
		ln.exit("unclean shutdown: " + running + " failed to stop and may still be running on this node")
		return
	}
	ln.exit("unclean shutdown: no coordinator has confirmed the shutdown")
}

// exit ends the daemon. The watchdog stays armed if a group may still run on this node.
func (ln *Node) exit(reason string) {
	if ln.runsNothing() {
		ln.watchdog.disarm()
	}
	ln.Note(api.LevelInfo, api.NoticeLeft, "", "", "%s is exiting: %s", ln.Self, reason)
	ln.Emit(protocol.Exit{Reason: reason})
	ln.Exited = true
}

// tooEarlyToLeave reports whether the timeout for the leave entry must not begin yet: this node is still stopping
// or probing its groups, or another node needs its vote.
func (ln *Node) tooEarlyToLeave(runs bool, coordinator Coordinator) bool {
	if runs {
		stopping := !ln.leaseExpired && ln.hasStopsLeft()
		if stopping || ln.keepsAnyWhileLeaving() {
			return true
		}
	} else if ln.isProbing() {
		return true // each probe has its own timeout
	}
	return ln.voteNeeded(coordinator)
}

// isProbing reports whether an operation is in progress that the leave entry has to wait for. Periodic monitors do not
// count, because they never end. Neither do the monitors of a frozen group, for which a shutdown proves nothing.
func (ln *Node) isProbing() bool {
	for _, b := range ln.batches {
		isOutstanding := func(lr *localResource) bool { return b.forStart != "" && lr.probedFor != b.forStart }
		if b.action != api.Monitor || !ln.isFrozen(b.group) && slices.ContainsFunc(b.members, isOutstanding) {
			return true
		}
	}
	return false
}

// voteNeeded reports whether this node is the coordinator, and the other nodes cannot do without its vote yet.
func (ln *Node) voteNeeded(coordinator Coordinator) bool {
	return coordinator != nil && coordinator.VoteNeeded(ln.Self)
}

// runsNothing reports whether all groups, frozen or not, are known to be stopped on this node.
func (ln *Node) runsNothing() bool { return ln.firstActiveGroup() == "" && ln.firstFrozenGroup() == "" }

// pinnedGroups lists, with reasons, the running groups whose only complete copy of the data is on this node.
func (ln *Node) pinnedGroups() []string {
	var pinned []string
	for _, lg := range ln.sortedGroups() {
		if ln.isFrozen(lg) || lg.allStopped() {
			continue
		}
		var rep protocol.GroupReport
		for _, lr := range lg.resources {
			rep.MergeCopyState(lr.def.Name, ln.copyOf(lr).CopyState)
		}
		if g := ln.loggedGroup(lg); g != nil && g.Owner == ln.Self && rep.CopyState.Sole == "" {
			rep.CopyState.Sole = ln.consensus.Log.State.WhyPrimaryAlone(g)
		}
		if rep.CopyState.Sole != "" {
			pinned = append(pinned, fmt.Sprintf("%s (%s)", lg.name, rep.CopyState.Sole))
		}
	}
	return pinned
}

// hasStopsLeft reports whether an operation is in progress, or a managed group has yet to stop and has not failed to.
func (ln *Node) hasStopsLeft() bool {
	for lg := range ln.index.active.all() {
		if lg.op != 0 || !ln.isFrozen(lg) && !lg.anyIn(api.ResourceStopFailed) {
			return true
		}
	}
	return false
}

// firstActiveGroup names a managed group that is not known to be stopped, or returns "".
func (ln *Node) firstActiveGroup() string {
	if !ln.hadLog {
		// The store may be gone. This daemon has probed nothing, so the previous daemon's groups may still run.
		for _, kept := range ln.Options.Holdings {
			if kept.Definition != nil {
				return kept.Group
			}
		}
	}
	for lg := range ln.index.active.all() {
		if !ln.isFrozen(lg) || lg.op != 0 {
			return lg.name
		}
	}
	return ""
}

// firstFrozenGroup names a frozen group that may run on this node, or returns "".
func (ln *Node) firstFrozenGroup() string {
	for lg := range ln.index.active.all() {
		if ln.isFrozen(lg) && !lg.allStopped() {
			return lg.name
		}
	}
	return ""
}
