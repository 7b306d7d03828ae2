package consistency

import (
	"slices"

	"haven/config"
)

// InheritedBootAlone returns boot_alone for a cluster that the files of another cluster manager describe. Such a manager
// takes over when it boots and hears no peer, without anybody having chosen that. A node whose network has not come up
// would then use the storage beside its running peer, so a cluster with data waits instead.
//
// Call it after agents.Complete, which sets the resources' traits.
func InheritedBootAlone(c *config.Cluster) config.BootAlone {
	holdsData := slices.ContainsFunc(c.Groups, func(g config.Group) bool { return g.HoldsData() })
	if holdsData && c.BootAlone == config.BootTakeover {
		return config.BootWait
	}
	return c.BootAlone
}
