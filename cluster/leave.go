package cluster

import (
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// startLeaving begins an orderly shutdown: the groups stop, and leaveStep ends the daemon.
func (c *Core) startLeaving(asked bool) {
	c.local.Leave.Asked = c.local.Leave.Asked || asked
	if c.Leaving {
		return
	}
	c.Leaving = true
	c.local.Leave.Began, c.local.Leave.Since = c.Now, c.Now
	c.Invalidate()
	if pinned := c.local.PinnedHere(); len(pinned) > 0 && asked {
		c.Note(api.LevelWarn, api.NoticeLeaving, "", "",
			"leaving: groups are stopped and handed over, but until %s is back no other node can run %s", c.Self, strings.Join(pinned, ", "))
	} else if asked {
		c.Note(api.LevelInfo, api.NoticeLeaving, "", "", "leaving: groups are stopped and handed over")
	}
	for _, id := range c.waitingIDs() {
		c.reply(id, api.OrderResult{Code: api.CodeAgain, Text: c.Self + " is shutting down: give the order on another node"})
	}
	c.ContactNow(true)
}

// leaveStep ends the daemon once all groups have stopped and the other nodes know of the
// goodbye, or a goodbye is impossible.
func (c *Core) leaveStep() {
	if !c.Leaving || c.Exited || c.consensus.DiskBusy() && !c.consensus.DiskBehind() {
		return
	}
	l := &c.local.Leave
	if !c.local.Index.Hooking.Empty() {
		l.Since = c.Now // each hook has its own timeout
		return
	}
	if c.consensus.Removed() && c.endRemoved() || !l.Asked {
		return
	}
	still, log := c.local.Running(), c.consensus.Log
	if c.tooEarlyForGoodbye(still != "") {
		l.Since = c.Now
	}
	if still != "" {
		c.leaveWithoutGoodbye(still)
		return
	}
	switch kept := c.local.KeptRunning(); {
	case kept != "":
		if c.local.Idle() {
			c.local.Watchdog.Disarm()
			why := "is in maintenance or unmanaged"
			if c.local.Groups[kept].Foreign {
				why = "is not adopted yet"
			}
			c.exit("it leaves without a goodbye: " + kept + " " + why + ", and keeps running")
		}
	case !log.HasState():
		c.exit("nothing runs here; there was no cluster to say goodbye to")
	case log.SoleVoter():
		c.exit("everything is stopped; this node is the last voter and needs no goodbye")
	case log.State.Nodes[c.Self] == nil || log.State.Nodes[c.Self].Joined:
		c.leaveWithoutGoodbye("")
	default:
		c.leaveAfterGoodbye()
	}
}

// leaveAfterGoodbye ends the daemon whose goodbye is in the log. A coordinator waits until another node has applied it.
func (c *Core) leaveAfterGoodbye() {
	l := &c.local.Leave
	if l.Out.IsZero() {
		l.Out, l.Index = c.Now, c.consensus.Log.Applied
	}
	if c.coordinator == nil || c.coordinator.GoodbyeKnown(l.Index) || c.SurelyElapsed(l.Out, c.consensus.Deadtime()) {
		c.consensus.SendLeave()
		c.exit("goodbye said")
	}
}

// endRemoved ends the daemon of a removed node once nothing runs here, and reports whether it did.
// Until then the daemon stays: the other nodes hear it and warn.
func (c *Core) endRemoved() bool {
	if c.local.Running() != "" || c.local.KeptRunning() != "" {
		return false
	}
	c.local.Watchdog.Disarm()
	reason := c.Self + " has been removed from the cluster " + c.consensus.Config().Name
	if c.consensus.Replaced() {
		reason += ", where another machine has its name now"
	}
	c.Note(api.LevelInfo, api.NoticeLeft, "", "", "%s, and has stopped everything", reason)
	c.Emit(protocol.Exit{Reason: reason, Removed: true})
	c.Exited = true
	return true
}

// leaveWithoutGoodbye exits after a timeout if there is no quorum, or if a group cannot be
// stopped; still is that group's name. The other nodes then see this one as silent.
func (c *Core) leaveWithoutGoodbye(still string) {
	limit := 2 * time.Second
	if !c.consensus.Log.HasState() || !c.consensus.Log.State.Maintenance {
		// Wait for an election too. In maintenance the other daemons may have left without a word, and no group waits for a goodbye.
		limit += 2 * c.consensus.Deadtime()
	}
	for lg := range c.local.Index.Active.All() {
		if lg.Op != 0 {
			return // a stop under way has its own timeout
		}
	}
	if still != "" && !c.local.Blocked() {
		return
	}
	if c.SurelyElapsed(c.local.Leave.Since, limit) {
		if still != "" {
			c.exit("it leaves without a goodbye: " + still + " could not be stopped and may still be running here")
			return
		}
		c.exit("it leaves without a goodbye: no coordinator confirmed it")
	}
}

// exit ends the daemon. The watchdog stays armed if a group may still run here.
func (c *Core) exit(reason string) {
	if c.local.Running() == "" && c.local.KeptRunning() == "" {
		c.local.Watchdog.Disarm()
	}
	c.Note(api.LevelInfo, api.NoticeLeft, "", "", "%s leaves: %s", c.Self, reason)
	c.Emit(protocol.Exit{Reason: reason})
	c.Exited = true
}

// tooEarlyForGoodbye reports whether the time for the goodbye has not begun: this node is still stopping what runs, or
// another one needs its vote.
func (c *Core) tooEarlyForGoodbye(runs bool) bool {
	return runs && (!c.local.Lapsed && !c.local.Blocked() || c.local.KeepsAnyForDependents()) || c.coordinator != nil && c.coordinator.VoteNeeded(c.Self)
}
