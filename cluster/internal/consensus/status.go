package consensus

import (
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/config"
)

// QuorumSummary sums up why this node has no quorum, and which nodes it hears. That part of the status changes
// with time and with any message, without an Invalidate, so the caller compares two summaries.
func (r *Member) QuorumSummary() string {
	text, _ := r.ObstacleToQuorum()
	for _, n := range r.Config().Nodes {
		if r.Hears(n.Name) {
			text += " " + n.Name
		}
	}
	return text
}

// ObstacleToQuorum explains to an operator why there is no coordinator. It also returns the silent voters,
// if they are the reason.
func (r *Member) ObstacleToQuorum() (reason string, unheard []string) {
	if reason := r.localObstacle(); reason != "" {
		return reason, nil
	}
	for _, voter := range r.QuorumConfig().Voters() {
		switch {
		case voter == r.Self:
		case !r.Hears(voter):
			unheard = append(unheard, voter)
		case r.blockedByEmptyPeer(voter):
			return fmt.Sprintf("%s has an empty store, and may have decided something that %s does not know: "+
				"to continue with this node's log: `haven node confirm-fenced %[1]s`", voter, r.Self), nil
		}
	}

	empty := slices.DeleteFunc(r.Recovery.LostVoters(), func(n string) bool { return !r.Recovery.IsEmpty(n) })
	if len(empty) > 0 {
		reason = fmt.Sprintf("empty store: %s; the majority may have decided something that %s does not know",
			strings.Join(empty, ", "), r.Self)
		if len(unheard) > 0 {
			reason += "; not heard: " + strings.Join(unheard, ", ")
		}
		return reason, unheard
	}
	if len(unheard) > 0 {
		reason = "not heard: " + strings.Join(unheard, ", ")
		if r.Log == nil {
			reason = "a new cluster is formed when every voter is up; " + reason
		}
		return reason, unheard
	}
	if r.Log.HasState() && r.Elect.LacksDecisions() && r.SurelyElapsed(r.Started, r.Initdead()) {
		return fmt.Sprintf("an election is under way, and %s lacks decisions that another node has; "+
			"if that lasts, and %[1]s was restored from a backup or snapshot: "+
			"stop havend there, delete its /var/lib/haven, and start it", r.Self), nil
	}
	return "an election is under way", nil
}

// localObstacle returns what keeps this node itself from taking part, or "".
func (r *Member) localObstacle() string {
	switch {
	case r.Removed():
		return r.Self + " has been removed from the cluster"
	case r.Displaced():
		return "the other nodes listen to another machine that is called " + r.Self
	case r.Disk.Fault != "":
		return fmt.Sprintf("%s cannot write the cluster's log: %s", r.Self, r.Disk.Fault)
	case r.Now.Longest(r.WaitReason.At) < r.Deadtime():
		return r.WaitReason.Why
	}
	return ""
}

// blockedByEmptyPeer reports whether the other of two voters has lost its store under two_node = "stop".
func (r *Member) blockedByEmptyPeer(peer string) bool {
	if r.Log == nil || !r.Discovery.Hellos[peer].Hello.Empty {
		return false
	}
	cfg := r.Config()
	return cfg.TwoNode == config.StopAlone && len(cfg.Voters()) == 2
}

// FenceRaceStatus returns the progress of this node's fence race against a node, or nil. A fence race has no
// log entry that would show it.
func (r *Member) FenceRaceStatus(node string) *api.FencingStatus {
	fr := &r.Race
	if fr.Since.IsZero() || node == r.Self || r.Log.SoleVoter() {
		return nil
	}
	status := &api.FencingStatus{
		State:    api.FencingDelayed,
		Why:      "it is silent, and must be off before the other node goes on alone",
		Executor: r.Self,
		Tries:    fr.Tries,
		Reason:   fr.Reason,
	}
	switch {
	case fr.Op != 0:
		status.State = api.FencingRunning
	case fr.Tries > 0:
		status.State = api.FencingFailed
	}
	return status
}
