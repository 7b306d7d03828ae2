package consensus

import (
	"slices"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/phrase"
)

// The upgrade from version 0.3.0; see upgrade.go in package state.

// applyLegacyEntry applies a committed entry if it is of version 0.3.0, and reports whether it is.
func (m *Member) applyLegacyEntry(e *pb.Entry) bool {
	l := m.Log
	notices, applied := l.State.ApplyLegacy(e.GetIndex(), e.GetData())
	if !applied {
		return false
	}
	for _, n := range notices {
		m.Emit(protocol.Note{Note: n})
	}
	m.Invalidate()
	if l.Applied > l.commit {
		m.storeCommitAndConfirm() // the entry may have begun a maintenance, which a restarted daemon must know of
	}
	return true
}

// RunsLegacyVersion reports whether a member is up, and runs version 0.3.0. Gossip is all that works between the two versions.
func (m *Member) RunsLegacyVersion(member string) bool {
	return m.Gossip.Alive(member) && strings.HasPrefix(m.Gossip.Version(member), "0.3.") && !m.Hears(member)
}

// legacyObstacle explains that members with version 0.3.0 cannot vote with this node, or returns "".
func (m *Member) legacyObstacle() string {
	old := slices.DeleteFunc(m.Config().Voters(), func(voter string) bool { return !m.RunsLegacyVersion(voter) })
	if len(old) == 0 {
		return ""
	}
	return "Haven 0.3.0 is still running on " + phrase.And(old) + ", and cannot form a quorum with this version: " +
		"finish the upgrade as described in /usr/share/doc/haven/how-to/upgrade.md"
}

// waitsForUpgradeOf reports whether this node of a pair must neither take over nor fence, because the peer may be running
// version 0.3.0. The two versions cannot exchange heartbeats, so the peer's silence proves nothing. Even a peer that is
// down now may come back with that version, and continue alone.
func (m *Member) waitsForUpgradeOf(peer string) bool {
	if m.RunsLegacyVersion(peer) {
		return true
	}
	_, upgraded := m.heard[peer]
	return !upgraded && m.Log.HasState() && m.Log.State.IsLegacy()
}

// setUpgradeWaitReason sets the reason why boot_alone has no effect. If the peer is up, legacyObstacle says more.
func (m *Member) setUpgradeWaitReason(peer string) {
	if m.bootAlone() != config.BootWait && !m.RunsLegacyVersion(peer) && m.SurelyElapsed(m.Started, m.Initdead()) {
		m.setWaitReason("this node has been upgraded from Haven 0.3.0, and does not continue alone before it has met %s with the "+
			"new version; if %[1]s is powered off and stays off: haven node confirm-fenced %[1]s", peer)
	}
}

// showLifeToLegacyPeer keeps a peer with version 0.3.0 from taking over or fencing, while this node is the sole voter of a
// pair. Such a peer was offline during the upgrade, and would apply boot_alone to a node that it cannot hear. It counts an
// empty Welcome in its own format as a sign of life, and otherwise ignores the message.
func (m *Member) showLifeToLegacyPeer(peer string) {
	if m.RunsLegacyVersion(peer) && m.SurelyElapsed(m.lifeShownAt, m.Keepalive()/2) {
		m.lifeShownAt = m.Now
		m.Send(peer, protocol.Message{Format: protocol.LegacyMessageFormat, Welcome: &protocol.Welcome{}})
	}
}
