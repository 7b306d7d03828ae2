package cluster

// Reconsider disables the cache, so the Core re-evaluates unchanged groups too.
func (c *Core) Reconsider() { c.changes.none = true }
