package changeover

import (
	"fmt"
	"slices"

	"haven/config"
	"haven/config/consistency"
	"haven/internal/phrase"
	"haven/problem"
)

// ManualDevice is the name of the manual fence device that a converter adds for nodes without another device.
const ManualDevice = "operator"

// AddManualFencing lets a failover from the targets wait until an operator confirms that the node is off. The device
// is on the last level, so it remains a fallback when a power fencing device is added.
func AddManualFencing(c *config.Cluster, targets []string) {
	c.Fencing = append(c.Fencing, config.FenceDevice{
		Name:            ManualDevice,
		Agent:           config.FenceManual,
		Targets:         targets,
		Level:           config.MaxFenceLevel,
		Action:          config.FenceReboot,
		Timeout:         config.DefaultFenceTimeout,
		Retries:         config.DefaultFenceRetries,
		MonitorInterval: config.DefaultFenceInterval,
	})
	c.TwoNode = config.DefaultTwoNode(c)
	c.FenceDelay = config.DefaultFenceDelay(c)
}

// ProtectStorage keeps two nodes from writing to a group's storage at once where the old cluster did not. If the user
// has accepted a split brain, it writes that into the groups instead. verified is the whole output, with the traits
// that the agents add.
func (c *Conversion) ProtectStorage(verified *config.Cluster, splitBrainAccepted bool) {
	if c.existing == nil {
		c.Cluster.BootAlone = consistency.InheritedBootAlone(verified)
	}
	var exposed []*config.Group
	var names []string
	for i := range c.Cluster.Groups {
		g := &c.Cluster.Groups[i]
		if hasExposedStorage(verified, g.Name) {
			exposed = append(exposed, g)
			names = append(names, g.Name)
		}
	}
	if len(exposed) == 0 {
		return
	}
	if splitBrainAccepted {
		for _, g := range exposed {
			g.SplitBrain = true
		}
		return
	}

	AddManualFencing(&c.Cluster, slices.DeleteFunc(NodeNames(verified), verified.IsWitness))
	for _, g := range exposed {
		g.Requires = config.RequiresFencing
	}
	c.Warnings = slices.Insert(c.Warnings, 0, manualFailoverWarning(names, len(verified.Voters()) == 2))
}

// ExpectNoFailover adapts the plan if the configuration itself may leave a group without an automatic failover. Call it
// after ProtectStorage.
func (c *Conversion) ExpectNoFailover() {
	isManual := slices.ContainsFunc(c.Cluster.Fencing, func(d config.FenceDevice) bool { return d.Agent == config.FenceManual })
	keepsApart := slices.ContainsFunc(c.Cluster.Groups, func(g config.Group) bool { return len(g.Apart) > 0 })
	if isManual || keepsApart {
		AllowNoFailover(c.Plan.Steps)
	}
}

// hasExposedStorage reports whether a group has storage, and neither fencing nor a watchdog stops an isolated owner.
func hasExposedStorage(c *config.Cluster, group string) bool {
	g, _ := c.Group(group)
	selfFences := g.Requires == config.RequiresQuorum && c.Watchdog.Mode == config.WatchdogRequired
	if g.Requires == config.RequiresFencing || selfFences {
		return false
	}
	return slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
}

func manualFailoverWarning(groups []string, isPair bool) problem.Problem {
	waiting := "its groups with storage"
	if isPair {
		waiting = "all its groups"
	}
	return problem.Problem{
		Headline: fmt.Sprintf("THERE IS NO AUTOMATIC FAILOVER, because nothing fences the storage of %s. When a node fails, %s, "+
			"and all writes to DRBD, wait until you run haven node confirm-fenced", phrase.And(groups), waiting),
		Fix: "for an automatic failover, add a [fencing.NAME] for each node, or replace [fencing." + ManualDevice + "] by a witness and [watchdog]" +
			"\n   or: to accept that two nodes may write at once, as under the old cluster manager, convert again with --split-brain accepted",
	}
}
