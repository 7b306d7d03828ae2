package drbd

import "sync"

// peerContacts records which resources have connected to a peer, or have been Primary, since they came up. Any other
// copy may be stale: with "fencing dont-care" the kernel calls a copy UpToDate until the resource connects
// (drbd.conf(5)). The kernel does not report past connections, but CopyState polls often enough to see them. The record
// is lost when the daemon restarts.
type peerContacts struct {
	mu        sync.Mutex
	connected map[string]bool
}

// observe records a status and reports whether the resource has been connected or Primary since it came up.
func (c *peerContacts) observe(s *Status) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !s.Configured:
		delete(c.connected, s.Resource)
	case s.Primary() || s.anyConnected():
		if c.connected == nil {
			c.connected = map[string]bool{}
		}
		c.connected[s.Resource] = true
	}
	return c.connected[s.Resource]
}
