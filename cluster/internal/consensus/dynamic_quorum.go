package consensus

import (
	"slices"

	"haven/config"
)

// QuorumConfig is state.QuorumConfig, or conf while there is no log.
func (r *Member) QuorumConfig() *config.Cluster {
	if r.Log != nil && len(r.Log.State.Config.Nodes) > 0 {
		return r.Log.State.QuorumConfig()
	}
	return r.Config()
}

// bootAlone returns the policy for booting without hearing the peer. An operator can change it
// without quorum, in this node's file. A file that is merely old, or another cluster's, does not
// count. The last two of a larger cluster always wait: the peer may have a majority with a third
// node by now.
func (r *Member) bootAlone() config.BootAlone {
	if len(r.File.Voters()) > 2 || len(r.Config().Voters()) > 2 {
		return config.BootWait
	}
	if s := r.Known(); s != nil && (slices.Contains(s.Digests, r.Digest) || r.File.Name != s.Config.Name || !slices.Equal(r.File.Voters(), s.Config.Voters())) {
		return s.Config.BootAlone
	}
	return r.File.BootAlone
}
