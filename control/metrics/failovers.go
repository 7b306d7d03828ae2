package metrics

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
)

// ObserveStatus counts the groups that a fault has driven to another node since the previous status.
func (m *Metrics) ObserveStatus(s *api.Status) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range s.Groups {
		previous := m.owners[g.Name]
		if g.Owner == "" || g.Owner == previous {
			continue
		}
		m.owners[g.Name] = g.Owner
		failovers := m.failovers.WithLabelValues(g.Name) // Prometheus sees no increase in a counter that starts at 1
		if previous != "" && hasFailedOn(s, g, previous) {
			failovers.Inc()
		}
	}
}

// faults lists the reasons against a node that no operator has brought about.
var faults = []placement.ReasonCode{
	placement.ReasonSilent, placement.ReasonFailed, placement.ReasonNoPing, placement.ReasonNoLink, placement.ReasonUnplugged,
	placement.ReasonMissingDependency, placement.ReasonDisk, placement.ReasonShortage, placement.ReasonStorageHung,
	placement.ReasonResetting,
}

// hasFailedOn reports whether a group has left a node because of a fault, and not for planned work.
func hasFailedOn(s *api.Status, g api.GroupStatus, node string) bool {
	n, _ := s.FindNode(node)
	switch n.State {
	case api.NodeOffline, api.NodeFenced, api.NodeRestarting:
		return true
	case api.NodeOnline:
		hasFault := func(r api.Reason) bool { return r.Node == node && slices.Contains(faults, r.Code) }
		failsCheck := func(c api.CheckStatus) bool {
			return c.Node == node && c.State == api.CheckFailed && g.NeedsCheck(c.Name)
		}
		return slices.ContainsFunc(g.Why, hasFault) || slices.ContainsFunc(s.Checks, failsCheck)
	}
	return false
}
