package cluster

// DisableCaches disables the cache, so the Core re-evaluates unchanged groups too.
func (c *Core) DisableCaches() { c.step.Cache.Disable() }
