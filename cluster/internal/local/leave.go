package local

import (
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// leaveProgress is the progress of an orderly shutdown.
type leaveProgress struct {
	Asked bool // by the operator or a shutdown; otherwise this node has been removed
	Began clock.Instant
	Since clock.Instant // since when it waits for its goodbye
	Out   clock.Instant // when its goodbye was applied here
	Index uint64        // the entry that holds it
}

// Coordinator is what a node that shuts down asks of the coordinator that it runs itself.
type Coordinator interface {
	// VoteNeeded reports whether another node still needs this node's vote to finish its own shutdown.
	VoteNeeded(node string) bool
	// AppliedByPeers reports whether another node has applied the entry with this node's leave.
	AppliedByPeers(index uint64) bool
}

// BeginLeave begins an orderly shutdown: the groups stop, and AdvanceLeave ends the daemon.
func (ln *Node) BeginLeave(asked bool) (first bool) {
	ln.Leave.Asked = ln.Leave.Asked || asked
	if ln.Leaving {
		return false
	}
	ln.Leaving = true
	ln.Leave.Began, ln.Leave.Since = ln.Now, ln.Now
	ln.Invalidate()
	if pinned := ln.PinnedHere(); len(pinned) > 0 && asked {
		ln.Note(api.LevelWarn, api.NoticeLeaving, "", "",
			"leaving: groups are stopped and handed over, but until %s is back no other node can run %s", ln.Self, strings.Join(pinned, ", "))
	} else if asked {
		ln.Note(api.LevelInfo, api.NoticeLeaving, "", "", "leaving: groups are stopped and handed over")
	}
	return true
}

// AdvanceLeave ends the daemon once all groups have stopped and the other nodes know of the
// goodbye, or a goodbye is impossible.
func (ln *Node) AdvanceLeave(coordinator Coordinator) {
	if !ln.Leaving || ln.Exited || ln.consensus.DiskBusy() && !ln.consensus.DiskBehind() {
		return
	}
	l := &ln.Leave
	if !ln.Index.Hooking.Empty() {
		l.Since = ln.Now // each hook has its own timeout
		return
	}
	if ln.consensus.Removed() && ln.endRemoved() || !l.Asked {
		return
	}
	still, log := ln.Running(), ln.consensus.Log
	if ln.tooEarlyForGoodbye(still != "", coordinator) {
		l.Since = ln.Now
	}
	if still != "" {
		ln.leaveWithoutGoodbye(still)
		return
	}
	switch kept := ln.KeptRunning(); {
	case kept != "":
		if ln.Idle() {
			ln.Watchdog.Disarm()
			why := "is in maintenance or unmanaged"
			if ln.Groups[kept].Foreign {
				why = "is not adopted yet"
			}
			ln.exit("it leaves without a goodbye: " + kept + " " + why + ", and keeps running")
		}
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

// leaveAfterGoodbye ends the daemon whose goodbye is in the log. A coordinator waits until another node has applied it.
func (ln *Node) leaveAfterGoodbye(coordinator Coordinator) {
	l := &ln.Leave
	if l.Out.IsZero() {
		l.Out, l.Index = ln.Now, ln.consensus.Log.Applied
	}
	if coordinator == nil || coordinator.AppliedByPeers(l.Index) || ln.SurelyElapsed(l.Out, ln.consensus.Deadtime()) {
		ln.consensus.SendLeave()
		ln.exit("goodbye said")
	}
}

// endRemoved ends the daemon of a removed node once nothing runs here, and reports whether it did.
// Until then the daemon stays: the other nodes hear it and warn.
func (ln *Node) endRemoved() bool {
	if ln.Running() != "" || ln.KeptRunning() != "" {
		return false
	}
	ln.Watchdog.Disarm()
	reason := ln.Self + " has been removed from the cluster " + ln.consensus.Config().Name
	if ln.consensus.Replaced() {
		reason += ", where another machine has its name now"
	}
	ln.Note(api.LevelInfo, api.NoticeLeft, "", "", "%s, and has stopped everything", reason)
	ln.Emit(protocol.Exit{Reason: reason, Removed: true})
	ln.Exited = true
	return true
}

// leaveWithoutGoodbye exits after a timeout if there is no quorum, or if a group cannot be
// stopped; still is that group's name. The other nodes then see this one as silent.
func (ln *Node) leaveWithoutGoodbye(still string) {
	limit := 2 * time.Second
	if !ln.consensus.Log.HasState() || !ln.consensus.Log.State.Maintenance {
		// Wait for an election too. In maintenance the other daemons may have left without a word, and no group waits for a goodbye.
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
	if ln.SurelyElapsed(ln.Leave.Since, limit) {
		if still != "" {
			ln.exit("it leaves without a goodbye: " + still + " could not be stopped and may still be running here")
			return
		}
		ln.exit("it leaves without a goodbye: no coordinator confirmed it")
	}
}

// exit ends the daemon. The watchdog stays armed if a group may still run here.
func (ln *Node) exit(reason string) {
	if ln.Running() == "" && ln.KeptRunning() == "" {
		ln.Watchdog.Disarm()
	}
	ln.Note(api.LevelInfo, api.NoticeLeft, "", "", "%s leaves: %s", ln.Self, reason)
	ln.Emit(protocol.Exit{Reason: reason})
	ln.Exited = true
}

// tooEarlyForGoodbye reports whether the time for the goodbye has not begun: this node is still stopping what runs, or
// another one needs its vote.
func (ln *Node) tooEarlyForGoodbye(runs bool, coordinator Coordinator) bool {
	return runs && (!ln.Lapsed && !ln.Blocked() || ln.KeepsAnyForDependents()) || coordinator != nil && coordinator.VoteNeeded(ln.Self)
}
