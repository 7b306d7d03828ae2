package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// NodeState describes a node for display. It returns "" for a node that is simply online.
func NodeState(n api.NodeStatus) string {
	var words []string
	add := func(format string, a ...any) { words = append(words, fmt.Sprintf(format, a...)) }
	if word := stateWord(n); word != "" {
		add("%s", word)
	}
	if n.Fencing != nil {
		add("%s", FencingSummary(n.Fencing))
	}
	if n.Forgotten && !Present(n) {
		add("LOST (forgotten by order)")
	} else if n.Fenced && !Present(n) {
		add("OFF (fenced)")
	}
	if n.Silent > 0 && n.State == api.NodeOffline {
		add("silent for %s", phrase.Duration(time.Duration(n.Silent)*time.Millisecond))
	}
	if n.Standby && n.State != api.NodeStandby {
		add("standby by order")
	}
	if n.Maintenance {
		add("maintenance")
	}
	if n.NoPing {
		add("reaches no ping host")
	}
	if n.DiskFault != "" {
		add("cannot write its disk")
	}
	if len(words) > 0 && (n.State == api.NodeOnline || n.State == api.NodeMaintenance) {
		words = slices.Insert(words, 0, "online")
		if n.Maintenance && len(words) == 2 {
			words = words[1:]
		}
	}
	return strings.Join(words, ", ")
}

// stateWord names a node's state, or returns "" if the rest of NodeState implies it.
func stateWord(n api.NodeStatus) string {
	switch n.State {
	case api.NodeOnline, api.NodeMaintenance, api.NodeFenced:
	case api.NodeRestarting:
		return "RESTARTING repeatedly"
	case api.NodePending:
		return "pending (heard, not in the cluster yet)"
	case api.NodeLeft:
		if !n.Fenced && !n.Forgotten {
			return "shut down (said goodbye)"
		}
	case api.NodeLeaving:
		return "shutting down"
	case api.NodeOffline:
		switch {
		case n.Fencing != nil:
			return "UNCLEAN (offline)"
		case !n.Fenced:
			return "OFFLINE"
		}
	default:
		return string(n.State)
	}
	return ""
}

// FencingSummary describes the progress of fencing in a few words. Verdict has the details.
func FencingSummary(x *api.FencingStatus) string {
	text := "to be fenced"
	switch x.State {
	case api.FencingDelayed:
		text = "to be fenced after the delay"
	case api.FencingRunning:
		text = "being fenced"
		if x.Executor != "" {
			text += " by " + x.Executor
		}
	case api.FencingFailed:
		text = "fencing FAILED"
	}
	if x.Tries > 0 {
		text += fmt.Sprintf(" (failed %s)", phrase.Times(x.Tries))
	}
	return text
}

// fencingText describes the progress of fencing a node.
func fencingText(n api.NodeStatus) string {
	x := n.Fencing
	text := fmt.Sprintf("node %s has to be fenced", n.Name)
	switch x.State {
	case api.FencingDelayed:
		text += ", after the delay that lets one of two nodes win"
	case api.FencingRunning:
		text = fmt.Sprintf("node %s is being fenced", n.Name)
		if x.Executor != "" {
			text += " by " + x.Executor
		}
	}
	if x.Tries > 0 {
		text += fmt.Sprintf(", and that has failed %s", phrase.Times(x.Tries))
		if x.Reason != "" {
			text += ": " + x.Reason
		}
	}
	return text
}

// MissingVoters returns the voters that are not in contact, each with its state. A pending configuration
// waits for them.
func MissingVoters(s api.Status) []string {
	var names []string
	for _, n := range s.Nodes {
		if n.Voter && !Present(n) {
			names = append(names, fmt.Sprintf("%s (%s)", n.Name, n.State))
		}
	}
	return names
}

// Present reports whether a node is in contact.
func Present(n api.NodeStatus) bool {
	switch n.State {
	case api.NodeOnline, api.NodeStandby, api.NodeMaintenance, api.NodeLeaving:
		return true
	}
	return false
}

// assessOrphans reports resources that no longer belong to a group, so that nothing prevents a second start.
func (a *assessment) assessOrphans(n api.NodeStatus) {
	if len(n.Leftovers) > 0 {
		a.add(Crit, fmt.Sprintf("%s could not be stopped on %s, and the configuration in force has no such group: do not start it elsewhere",
			phrase.And(n.Leftovers), n.Name), fmt.Sprintf("on %s: stop it by hand, then: haven node renew", n.Name))
	}
}

func (a *assessment) assessNode(n api.NodeStatus) {
	if n.NoPing {
		a.add(Warn, fmt.Sprintf("node %s reaches none of the ping hosts: it takes no group over", n.Name),
			"check its network: the switch, the gateway, ping in the configuration")
	}
	if n.Unarmed && Present(n) {
		a.add(Warn, fmt.Sprintf("node %s has not armed the required watchdog", n.Name), "on "+n.Name+": haven doctor")
	}
	a.assessClock(n)
	switch {
	case n.Fencing != nil:
		return // reported already
	case a.rejectedNode(n):
		return
	case n.Forgotten && !Present(n):
		a.addAbsent(n, fmt.Sprintf("node %s was declared lost, and has not come back", n.Name),
			"to bring it back, run on it: systemctl start havend; or take it out of the file, then: haven configure apply FILE")
		return
	case n.Fenced && !Present(n):
		a.add(Warn, fmt.Sprintf("node %s has been fenced, and has not come back", n.Name),
			"haven history shows why; fix the cause, then power the node on; if it is lost for good, a new machine of that name replaces it with haven join")
		return
	}
	if !a.status.Quorum && !NotFormed(a.status) && n.Name != a.status.Node {
		return // unknown without quorum, which is reported already
	}
	switch n.State {
	case api.NodeRestarting:
		text := fmt.Sprintf("the daemon of node %s keeps restarting, %s within a minute", n.Name, phrase.Times(n.Starts))
		if n.Ended != "" {
			text += ": " + n.Ended
		}
		a.addAbsent(n, text, "on that node: journalctl -u havend -n 50; its groups keep running")
	case api.NodeOffline:
		a.assessOffline(n)
	case api.NodeLeft:
		a.addAbsent(n, fmt.Sprintf("node %s has shut down",
			n.Name), "power it on; if only its daemon was stopped, run on it: systemctl start havend")
	case api.NodeLeaving:
		a.add(Warn, fmt.Sprintf("node %s is shutting down", n.Name), "")
	case api.NodePending:
		if NotFormed(a.status) {
			return // every node is pending then
		}
		a.addAbsent(n, fmt.Sprintf("node %s is heard but not in the cluster yet",
			n.Name), "if this persists, run on it: journalctl -u havend")
	}
}

// assessClock reports a node whose clock differs from the coordinator's.
func (a *assessment) assessClock(n api.NodeStatus) {
	if n.ClockAhead != 0 && Present(n) {
		way := "ahead of"
		if n.ClockAhead < 0 {
			way = "behind"
		}
		off := time.Duration(max(n.ClockAhead, -n.ClockAhead)) * time.Millisecond
		a.add(Warn, fmt.Sprintf("the clock of node %s is %s %s that of %s: times in the history cannot be compared (Haven's decisions do not depend on it)",
			n.Name, phrase.Duration(off.Round(time.Second)), way, a.status.Coordinator),
			"run timedatectl on both; then check the time service, for example with chronyc tracking")
	}
}

// rejectedNode reports a node that counts as off, but whose daemon sends packets that are rejected: it may have
// missed a change of the key.
func (a *assessment) rejectedNode(n api.NodeStatus) bool {
	declaredOff := (n.Fenced || n.Forgotten) && !Present(n)
	off := n.State == api.NodeLeft || declaredOff
	rejected := slices.ContainsFunc(a.links, func(l Link) bool { return l.Peer == n.Name && l.rejects() })
	if !off || !a.status.Quorum || !rejected {
		return false
	}
	what, fix := explainLinks(a.links, n.Name)
	a.add(Warn, fmt.Sprintf("node %s is back, but is kept out: %s", n.Name, what), fix)
	return true
}

// assessOffline reports a silent node, with the cause if it is known.
func (a *assessment) assessOffline(n api.NodeStatus) {
	text := fmt.Sprintf("node %s is offline", n.Name)
	if n.Silent > 0 {
		text += ", silent for " + phrase.Duration(time.Duration(n.Silent)*time.Millisecond)
	}
	if n.Ended != "" {
		a.addAbsent(n, text+"; its daemon has ended: "+n.Ended, "on that node: fix the cause, then: systemctl start havend")
		return
	}
	if what, fix := explainLinks(a.links, n.Name); what != "" {
		a.addAbsent(n, text+": "+what, fix)
		return
	}
	a.addAbsent(n, text, "is it powered on? then run systemctl start havend on it, which also stops resources left by a dead daemon; on this node: haven link")
}

// addAbsent warns of a node whose daemon is not in the cluster. The fixes name havend.service, which
// a witness may not have.
func (a *assessment) addAbsent(n api.NodeStatus, text, fix string) {
	if n.Witness {
		fix += "; a witness may run as havend@NAME or without systemd instead, and haven status there says which"
	}
	a.add(Warn, text, fix)
}
