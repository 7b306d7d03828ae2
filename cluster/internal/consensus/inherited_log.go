package consensus

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// A daemon works only beside the previous release. A cluster with an older version is upgraded in maintenance mode, and
// its log is inherited until a coordinator raises the version. Any member may still run the old daemon meanwhile, whose
// messages this one may be unable to read. So the silence of a member proves nothing while the log is inherited.

// HasInheritedLog reports whether the cluster version in this node's log is older than the previous release.
func (m *Member) HasInheritedLog() bool {
	return m.Log.HasState() && m.isTooOld(m.Log.State.ClusterVersion)
}

// isTooOld reports whether a version is older than the release before this daemon's.
func (m *Member) isTooOld(v api.ClusterVersion) bool { return v < m.supportedBy(m.Self)-1 }

// MayRunOldVersion reports whether the log is inherited, and a member has not been heard with a version that works beside
// this one.
func (m *Member) MayRunOldVersion(node string) bool {
	return m.HasInheritedLog() && m.isTooOld(m.supportedBy(node))
}

// MayBeTakenOverUnheard reports whether members with the old version may have quorum without this node. They would take
// its groups over, and this node might never learn of that.
func (m *Member) MayBeTakenOverUnheard() bool { return m.HasInheritedLog() && !m.Log.SoleVoter() }

// checkInheritedLog fails if an entry of an inherited log is unreadable, also one that is not committed yet. The store
// is still unchanged then, so the old version can go on with it.
func (m *Member) checkInheritedLog() error {
	if !m.HasInheritedLog() || m.Log.OfWitness() {
		return nil
	}
	_, err := m.Log.StateAtEnd(func(*state.State) bool { return true })
	return err
}
