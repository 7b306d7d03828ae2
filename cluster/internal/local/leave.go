package local

import (
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// leaveProgress is the progress of an orderly shutdown. The node stops its groups, and then waits for the coordinator
// to record its leave in the log, so that the other nodes do not take it for failed.
type leaveProgress struct {
	Asked bool          // by the operator or a system shutdown; otherwise this node has been removed
	Began clock.Instant // start of the shutdown
	Since clock.Instant // start of the timeout for the leave entry
	Out   clock.Instant // when the leave entry was applied here
	Index uint64        // the applied index at that time
}

// Coordinator is what a node that shuts down asks of the coordinator that it runs itself.
type Coordinator interface {
	// VoteNeeded reports whether another node still needs this node's vote to finish its own shutdown.
	VoteNeeded(node string) bool
	// AppliedByPeers reports whether another node has applied the entry with this node's leave.
	AppliedByPeers(index uint64) bool
}

// BeginLeave begins an orderly shutdown: the groups stop, and AdvanceLeave ends the daemon.
// requested is false if the cause is this node's removal. It returns false if a shutdown is already under way.
func (ln *Node) BeginLeave(asked bool) (first bool) {
	ln.Leave.Asked = ln.Leave.Asked || asked
	if ln.Leaving {
		return false
	}
	ln.Leaving = true
	ln.Leave.Began = ln.Now
	ln.Leave.Since = ln.Now
	ln.Invalidate()
	if !asked {
		return true
	}

	if pinned := ln.PinnedHere(); len(pinned) > 0 {
		ln.Note(api.LevelWarn, api.NoticeLeaving, "", "",
			"leaving: groups are stopped and handed over, but until %s is back no other node can run %s", ln.Self, strings.Join(pinned, ", "))
	} else {
		ln.Note(api.LevelInfo, api.NoticeLeaving, "", "", "leaving: groups are stopped and handed over")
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
	if !ln.Index.Hooking.Empty() {
		ln.Leave.Since = ln.Now // each hook has its own timeout
		return
	}

	// A removed node stays while anything runs here, so that the other nodes hear it and warn.
	if ln.consensus.Removed() && ln.runsNothing() {
		ln.endRemoved()
		return
	}
	if ln.Leave.Asked {
		ln.advanceRequestedLeave(coordinator)
	}
}

func (ln *Node) advanceRequestedLeave(coordinator Coordinator) {
	running := ln.Running()
	if ln.tooEarlyForGoodbye(running != "", coordinator) {
		ln.Leave.Since = ln.Now
	}
	if running != "" {
		ln.leaveWithoutGoodbye(running)
		return
	}
	if frozen := ln.KeptRunning(); frozen != "" {
		ln.exitWithFrozenGroup(frozen)
		return
	}

	log := ln.consensus.Log
	switch {
	case !log.HasState():
		ln.exit("nothing runs here; there was no cluster to say goodbye to")
	case log.SoleVoter():
		ln.exit("everything is stopped; this node is the last voter and needs no goodbye")
	case log.State.Nodes[ln.Self] == nil || log.State.Nodes[ln.Self].Joined:
		ln.leaveWithoutGoodbye("")
	default:
		ln.leaveAfterGoodbye(coordinator)
	}
}

// exitWithFrozenGroup ends the daemon once no operation is under way, and leaves the group running.
func (ln *Node) exitWithFrozenGroup(name string) {
	if !ln.Idle() {
		return
	}
	ln.Watchdog.Disarm()
	reason := "is in maintenance or unmanaged"
	if ln.Groups[name].Foreign {
		reason = "is not adopted yet"
	}
	ln.exit("it leaves without a goodbye: " + name + " " + reason + ", and keeps running")
}

// leaveAfterGoodbye ends the daemon whose leave is in the log. A coordinator waits until another node has applied it.
func (ln *Node) leaveAfterGoodbye(coordinator Coordinator) {
	l := &ln.Leave
	if l.Out.IsZero() {
		l.Out = ln.Now
		l.Index = ln.consensus.Log.Applied
	}
	known := coordinator == nil || coordinator.AppliedByPeers(l.Index)
	if known || ln.SurelyElapsed(l.Out, ln.consensus.Deadtime()) {
		ln.consensus.SendLeave()
		ln.exit("goodbye said")
	}
}

// endRemoved ends the daemon of a removed node on which nothing runs.
func (ln *Node) endRemoved() {
	ln.Watchdog.Disarm()
	reason := ln.Self + " has been removed from the cluster " + ln.consensus.Config().Name
	if ln.consensus.Replaced() {
		reason += ", where another machine has its name now"
	}
	ln.Note(api.LevelInfo, api.NoticeLeft, "", "", "%s, and has stopped everything", reason)
	ln.Emit(protocol.Exit{Reason: reason, Removed: true})
	ln.Exited = true
}

// leaveWithoutGoodbye exits after a timeout if there is no quorum, or if a group cannot be
// stopped; running is that group's name. The other nodes then see this one as silent.
func (ln *Node) leaveWithoutGoodbye(still string) {
	limit := 2 * time.Second
	if !ln.consensus.Log.HasState() || !ln.consensus.Log.State.Maintenance {
		// Wait for an election too. In maintenance the other daemons may have exited unannounced, and no group waits for the leave entry.
		limit += 2 * ln.consensus.Deadtime()
	}

	for lg := range ln.Index.Active.All() {
		if lg.Op != 0 {
			return // a stop under way has its own timeout
		}
	}
	if still != "" && !ln.Blocked() {
		return
	}
	if !ln.SurelyElapsed(ln.Leave.Since, limit) {
		return
	}

	if still != "" {
		ln.exit("it leaves without a goodbye: " + still + " could not be stopped and may still be running here")
		return
	}
	ln.exit("it leaves without a goodbye: no coordinator confirmed it")
}

// exit ends the daemon. The watchdog stays armed if a group may still run here.
func (ln *Node) exit(reason string) {
	if ln.runsNothing() {
		ln.Watchdog.Disarm()
	}
	ln.Note(api.LevelInfo, api.NoticeLeft, "", "", "%s leaves: %s", ln.Self, reason)
	ln.Emit(protocol.Exit{Reason: reason})
	ln.Exited = true
}

// tooEarlyForGoodbye reports whether the timeout for the leave entry must not begin yet: this node is still stopping
// its groups, or another node needs its vote.
func (ln *Node) tooEarlyForGoodbye(runs bool, coordinator Coordinator) bool {
	if runs {
		stopping := !ln.Lapsed && !ln.Blocked()
		if stopping || ln.KeepsAnyForDependents() {
			return true
		}
	}
	return coordinator != nil && coordinator.VoteNeeded(ln.Self)
}

// runsNothing reports whether all groups, frozen or not, are known to be stopped here.
func (ln *Node) runsNothing() bool { return ln.Running() == "" && ln.KeptRunning() == "" }
