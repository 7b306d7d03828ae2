package consensus

import (
	"slices"

	"haven/config"
)

// QuorumConfig is state.QuorumConfig, or conf while there is no log.
func (m *Member) QuorumConfig() *config.Cluster {
	if m.Log != nil && len(m.Log.State.Config.Nodes) > 0 {
		return m.Log.State.QuorumConfig()
	}
	return m.Config()
}

// bootAlone returns the policy for booting without hearing the peer. An operator can change it
// without quorum, in this node's file. A file that is merely old, or another cluster's, does not
// count. The last two of a larger cluster always wait: the peer may have a majority with a third
// node by now.
func (m *Member) bootAlone() config.BootAlone {
	if len(m.file.Voters()) > 2 || len(m.Config().Voters()) > 2 {
		return config.BootWait
	}
	if s := m.KnownState(); s != nil && (slices.Contains(s.Digests, m.fileDigest) || m.file.Name != s.Config.Name || !slices.Equal(m.file.Voters(), s.Config.Voters())) {
		return s.Config.BootAlone
	}
	return m.file.BootAlone
}
