package simulation

import (
	"time"

	"haven/cluster/protocol"
)

// drainTime is how long the connections of a simulated address last after its move.
const drainTime = 2 * time.Second

// drain tells the core that the node keeps the connections of an address for a while. Their packets are not simulated.
func (n *node) drain(op protocol.Operation) {
	if n.daemon == nil {
		return
	}
	address, _ := op.Resource.ServiceAddress()
	generation := n.daemon.generation
	n.w.push(drainTime, event{kind: evNodeFunc, node: n, fn: func() {
		if n.runsDaemon(generation) {
			n.deliver(protocol.Draining{Group: op.Group, Address: address})
		}
	}})
	n.deliver(protocol.Draining{Group: op.Group, Address: address, Limit: op.Drain})
}
