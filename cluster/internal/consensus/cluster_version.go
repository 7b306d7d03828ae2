package consensus

import (
	"cmp"

	"haven/cluster/api"
)

// supportedBy returns the newest cluster version that a member's daemon supports, as of its last message.
func (m *Member) supportedBy(node string) api.ClusterVersion {
	if node == m.Self {
		return cmp.Or(m.Options.Supports, api.NewestVersion)
	}
	return max(m.supports[node], api.OldestVersion)
}

// CommonVersion returns the newest cluster version that this daemon and those of the given members support.
func (m *Member) CommonVersion(members []string) api.ClusterVersion {
	common := m.supportedBy(m.Self)
	for _, node := range members {
		common = min(common, m.supportedBy(node))
	}
	return common
}
