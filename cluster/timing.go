package cluster

import "haven/cluster/protocol"

// Timing returns the times that the driver must use now; see the effect Timing.
func (c *Core) Timing() protocol.Timing {
	return c.consensus.DriverTiming()
}
