package cluster

import "haven/cluster/protocol"

// announceTiming emits Timing when it has changed.
func (c *Core) announceTiming() {
	if now := c.Timing(); now != c.timing {
		c.timing = now
		c.Emit(now)
	}
}

// Timing returns the times that the driver must use now; see the effect Timing.
func (c *Core) Timing() protocol.Timing {
	return protocol.Timing{Keepalive: c.consensus.Keepalive(), Deadtime: c.consensus.Deadtime(), Grace: c.consensus.Grace()}
}
