package consensus

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/phrase"
)

// Version 0.4.0 has other messages, so its daemons and those of this version take each other for lost. That is harmless
// in the maintenance mode that the upgrade asks for. But once the package is installed, any crash or reboot starts this
// version. The rules in this file then leave the old version in charge, so that no group runs twice.

// InheritsFrom040 reports whether this node's log comes from version 0.4.0, and no coordinator of this version has taken
// it over yet. The other members may then be running the old version, and may have quorum.
func (m *Member) InheritsFrom040() bool {
	return m.identity.Format == protocol.StoreFormat040 && m.Log.HasState() && m.Log.State.ClusterVersion == api.OldestVersion
}

// checkInheritedLog fails if an entry from version 0.4.0's store is unreadable, also one that is not committed yet. The
// store is still unchanged then, so that version can go on with it.
func (m *Member) checkInheritedLog() error {
	if !m.InheritsFrom040() || m.Log.OfWitness() {
		return nil
	}
	_, err := m.Log.StateAtEnd(func(*state.State) bool { return true })
	return err
}

// YieldsTo040 reports whether this node must stop its groups at once, unless they are in maintenance. Members with
// version 0.4.0 are about to take them over, and this node would never learn of that. Only a sole voter needs nobody.
func (m *Member) YieldsTo040() bool { return m.InheritsFrom040() && !m.Log.SoleVoter() }

// Hears040 reports whether a member has sent a message of version 0.4.0 within deadtime, and none of this version since.
func (m *Member) Hears040(node string) bool { return m.outdated[node] && m.Hears(node) }

// MembersWith040 returns the members for which Hears040 holds.
func (m *Member) MembersWith040() []string {
	if len(m.outdated) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(m.OtherNodes()), func(node string) bool { return !m.Hears040(node) })
}

// NoteOutdatedSender counts a message of version 0.4.0 as a sign of life. So this node neither continues without the
// sender, nor accepts a confirmation that the sender is off.
func (m *Member) NoteOutdatedSender(ev protocol.OutdatedSender) {
	node := ev.Node
	if node == m.Self || !m.HasNode(node) {
		return
	}
	if !m.Hears040(node) {
		m.Invalidate()
		m.NotePeer(api.LevelWarn, api.NoticeVersion, node, "%s runs Haven 0.4.0, and counts as offline until it is upgraded too", node)
	}
	m.heard[node] = m.Now
	m.outdated[node] = true
	if ev.Decides {
		m.outdatedDecidedAt = m.Now
	}
	m.holdBack040(node)
}

// holdBack040 keeps the old version on the other node of a pair from taking over or fencing, as long as this node is the
// sole voter or has not stopped its groups. That version counts an empty message in its own format as a sign of life.
func (m *Member) holdBack040(peer string) {
	if !m.isOneOfTwoVoters() || !m.Log.HasState() || !m.SurelyElapsed(m.heldBackAt, m.Keepalive()/4) {
		return
	}
	mayRun := func(g config.Group) bool { return slices.Contains(g.Nodes, m.Self) && !m.observer.IsStopped(g.Name) }
	if m.Log.SoleVoter() || slices.ContainsFunc(m.Config().Groups, mayRun) {
		m.heldBackAt = m.Now
		m.Send(peer, protocol.Message{Format: protocol.MessageFormat040})
	}
}

// peerMayRun040 reports whether this node of a pair must neither take over nor fence. Even a peer that is silent now may
// have continued alone, and would do so again after its boot with the old version.
func (m *Member) peerMayRun040(peer string) bool {
	_, upgraded := m.supports[peer]
	return !upgraded && m.InheritsFrom040()
}

// setWaitReasonFor040 says why boot_alone has no effect. If the peer is up, obstacleOf040 says more.
func (m *Member) setWaitReasonFor040(peer string) {
	if !m.Hears(peer) && m.SurelyElapsed(m.Started, m.Initdead()) {
		m.setWaitReason("this node has been upgraded from Haven 0.4.0, and does not continue alone before it has met %s with the "+
			"new version; if %[1]s is powered off and stays off: haven node confirm-fenced %[1]s", peer)
	}
}

// bootedBeside040 reports whether this sole voter must not elect itself, because its peer has continued alone with the old
// version while this node was off. The two could never heal that.
func (m *Member) bootedBeside040() bool {
	peerDecides := !m.outdatedDecidedAt.IsZero() && m.Now.Longest(m.outdatedDecidedAt) <= m.Deadtime()
	return peerDecides && m.BootedAlone()
}

// obstacleOf040 explains that members with version 0.4.0 cannot vote with this node, or returns "".
func (m *Member) obstacleOf040() string {
	outdated := m.MembersWith040()
	if len(outdated) == 0 {
		return ""
	}
	return fmt.Sprintf("Haven 0.4.0 is still running on %s, and cannot form a quorum with this version", phrase.And(outdated))
}
