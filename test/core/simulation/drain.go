package simulation

import (
	"time"

	"haven/cluster/protocol"
	"haven/config"
)

// drainTime is how long the connections of a simulated address last after its move.
const drainTime = 2 * time.Second

// drain tells the core that the node keeps the connections of an address for a while. Their packets are not simulated.
func (n *node) drain(r config.Resource) {
	if n.daemon == nil {
		return
	}
	address, _ := r.ServiceAddress()
	generation := n.daemon.generation
	n.w.push(drainTime, event{kind: evNodeFunc, node: n, fn: func() {
		if n.runsDaemon(generation) {
			n.deliver(protocol.Draining{Address: address})
		}
	}})
	n.deliver(protocol.Draining{Address: address, Drains: true})
}
