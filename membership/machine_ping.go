package membership

import (
	"errors"
	"syscall"
)

// PingMachine connects to the port of another node over all links, and returns at once. It calls answered, from another
// goroutine, for each link on which the node's kernel accepts or refuses the connection. No daemon needs to run there.
func (m *Membership) PingMachine(node string, answered func()) {
	p := m.transport.roster.Load().peers[node]
	if p == nil {
		return
	}
	for _, l := range p.links {
		go func() { // it ends with the peer's context, or after dialTimeout
			if err := l.dial(p.ctx); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
				answered()
			}
		}()
	}
}
