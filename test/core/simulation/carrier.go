package simulation

import (
	"time"

	"haven/cluster/protocol"
)

// replugTime is how long the invariants allow for the contact after a cable is back.
const replugTime = 41 * time.Second

// setUnplugged takes the carrier from all networks of a machine, or gives it back.
func (n *node) setUnplugged(unplugged bool) {
	w := n.w
	if w.net.unplugged[n.id] == unplugged {
		return
	}
	if unplugged {
		w.net.unplugged[n.id] = true
	} else {
		delete(w.net.unplugged, n.id)
		n.repluggedAt = w.now
	}
	w.rules.recordDisturbance()
	w.gossipRound()
	n.networkChanged()
	if !n.witness {
		n.deliver(protocol.CarrierChanged{Lost: unplugged})
	}
}

func (n *node) isUnplugged() bool { return n.w.net.unplugged[n.id] }

// keepsServicesUnplugged reports whether a missing carrier explains why the services of a group still run.
func (n *node) keepsServicesUnplugged(g *groupState) bool {
	wasUnplugged := n.isUnplugged() || n.repluggedAt > 0 && n.w.recent(n.repluggedAt, replugTime)
	return wasUnplugged && g.def.MayOverlap() && len(g.def.Addresses()) > 0
}
