package consensus

import (
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/clock"
)

// ObstacleToQuorum explains to an operator why there is no coordinator. It also returns the silent voters,
// if they are the reason.
func (m *Member) ObstacleToQuorum() (reason string, unheard []string) {
	if reason := m.localObstacle(); reason != "" {
		return reason, nil
	}
	for _, voter := range m.QuorumConfig().Voters() {
		switch {
		case voter == m.Self:
		case !m.Hears(voter):
			unheard = append(unheard, voter)
		case m.blockedByEmptyPeer(voter):
			return fmt.Sprintf("%s has an empty store, and may have decided something that %s does not know: "+
				"to continue with this node's log: `haven node confirm-fenced %[1]s`", voter, m.Self), nil
		}
	}

	empty := slices.DeleteFunc(m.recovery.lostVoters(), func(n string) bool { return !m.recovery.isEmpty(n) })
	if len(empty) > 0 {
		reason = fmt.Sprintf("empty store: %s; the majority may have decided something that %s does not know",
			strings.Join(empty, ", "), m.Self)
		if len(unheard) > 0 {
			reason += "; not heard: " + strings.Join(unheard, ", ")
		}
		return reason, unheard
	}
	if len(unheard) > 0 {
		reason = "not heard: " + strings.Join(unheard, ", ")
		if m.Log == nil {
			reason = "a new cluster is formed when every voter is up; " + reason
		}
		return reason, unheard
	}
	if m.Log.HasState() && m.election.missesDecisions() && m.SurelyElapsed(m.Started, m.Initdead()) {
		return fmt.Sprintf("an election is under way, and %s lacks decisions that another node has; "+
			"if that lasts, and %[1]s was restored from a backup or snapshot: "+
			"stop havend there, delete its /var/lib/haven, and start it", m.Self), nil
	}
	return "an election is under way", nil
}

// localObstacle returns what keeps this node itself from taking part, or "".
func (m *Member) localObstacle() string {
	switch {
	case m.Removed():
		return m.Self + " has been removed from the cluster"
	case m.Displaced():
		return "the other nodes listen to another machine that is called " + m.Self
	case m.disk.Fault != "":
		return fmt.Sprintf("%s cannot write the cluster's log: %s", m.Self, m.disk.Fault)
	case m.Now.Longest(m.waitReason.at) < m.Deadtime():
		return m.waitReason.text
	}
	return ""
}

// blockedByEmptyPeer reports whether the other of two voters has lost its store under two_node = "stop".
func (m *Member) blockedByEmptyPeer(peer string) bool {
	if m.Log == nil || !m.discovery.hellos[peer].Hello.Empty {
		return false
	}
	cfg := m.Config()
	return cfg.TwoNode == config.StopAlone && len(cfg.Voters()) == 2
}

// FenceRaceStatus returns the progress of this node's fence race against a node, or nil. A fence race has no
// log entry that would show it.
func (m *Member) FenceRaceStatus(node string) *api.FencingStatus {
	fr := &m.fenceRace
	if fr.since.IsZero() || node == m.Self || m.Log.SoleVoter() {
		return nil
	}
	status := &api.FencingStatus{
		State:    api.FencingDelayed,
		Why:      "it is silent, and must be off before the other node goes on alone",
		Executor: m.Self,
		Tries:    fr.tries,
		Reason:   fr.reason,
	}
	switch {
	case fr.op != 0:
		status.State = api.FencingRunning
	case fr.tries > 0:
		status.State = api.FencingFailed
	}
	return status
}

// waitReason is the reason why this node has no cluster.
type waitReason struct {
	text   string          // the newest reason
	at     clock.Instant   // when it last applied
	logged map[string]bool // reasons that were logged
}

// setWaitReason sets the reason that the status shows. Each reason is logged only once, because
// two may alternate.
func (m *Member) setWaitReason(format string, a ...any) {
	w := &m.waitReason
	text := fmt.Sprintf(format, a...)
	w.at = m.Now
	if text != w.text {
		w.text = text
		m.Invalidate()
	}
	if !w.logged[text] {
		w.logged[text] = true
		m.Note(api.LevelWarn, api.NoticeWaiting, "", "", "%s", text)
	}
}
