package drbd

import "sync"

// meetings records which resources have connected to a peer, or have been Primary, since
// they came up. Any other copy may be stale: with "fencing dont-care" the kernel calls it
// UpToDate until it connects (drbd.conf(5)). The kernel does not report past connections,
// but CopyState polls often enough to see them. The record is lost when the daemon restarts.
type meetings struct {
	mu  sync.Mutex
	met map[string]bool
}

// seen records a status and reports whether the copy has met its peer.
func (m *meetings) seen(s *Status) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case !s.Configured:
		delete(m.met, s.Resource)
	case s.Primary() || s.meets():
		if m.met == nil {
			m.met = map[string]bool{}
		}
		m.met[s.Resource] = true
	}
	return m.met[s.Resource]
}
