package cluster

// startLeaving begins a clean shutdown: the groups stop, and then advanceLeave ends the daemon. requested is false if the
// cause is this node's removal from the cluster.
func (c *Core) startLeaving(requested bool) {
	if first := c.local.BeginLeave(requested); first {
		c.contactNow(true)
	}
}

// advanceLeave ends the daemon once its shutdown is complete.
func (c *Core) advanceLeave() {
	if c.coordinator == nil {
		c.local.AdvanceLeave(nil) // a nil pointer would not be a nil interface
		return
	}
	c.local.AdvanceLeave(c.coordinator)
}
