package coordinator

import "slices"

// bestInformed returns those of the nodes that know of a device which could reach another machine than the target, or all
// nodes if none does. A node that has just joined would call that device and believe its "off".
func (f *fencer) bestInformed(nodes []string, target string) []string {
	informed := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
		return !slices.Contains(f.coordinator.peers.condition(node).RefusesDeviceFor, target)
	})
	if len(informed) == 0 {
		return nodes
	}
	return informed
}
