package cluster

// DisableCaches disables the cache, so the Core re-evaluates unchanged groups too.
func (c *Core) DisableCaches() { c.step.Cache.Disable() }

// Coordinates reports whether this node is the active coordinator.
func (c *Core) Coordinates() bool { return c.consensus.Active() }
