package local

import (
	"time"

	"haven/cluster/protocol"
	"haven/internal/clock"
)

// A node that has lost the carrier of all its networks cannot tell a pulled cable from a switch that reboots. It lets its
// virtual IPs expire with the lease, as after a stall (see addressExpired), so that they collide with nothing when the
// carrier returns. But it keeps the services behind them: they reach nobody, and need no new start if the node turns out
// to be the owner still.

// forwardingDelay is how long a node keeps those services after its carrier has returned. With the spanning tree protocol,
// a port forwards nothing for 30 s, and an election follows.
const forwardingDelay = 40 * time.Second

// carrierPhase says whether a missing carrier explains the loss of the lease.
type carrierPhase int

const (
	carrierPresent  carrierPhase = iota
	carrierLost                  // no network has a carrier
	carrierReturned              // the carrier is back, and no coordinator has been heard since
)

// carrier is a carrierPhase with its data.
type carrier struct {
	phase carrierPhase
	since clock.Instant // when the phase began
}

func (ln *Node) handleCarrier(ev protocol.CarrierChanged) {
	if ev.Lost {
		ln.setCarrier(carrierLost)
	} else {
		ln.setCarrier(carrierReturned)
	}
}

// updateCarrier ends the phase carrierReturned when the node has its lease again, or has waited long enough.
func (ln *Node) updateCarrier() {
	if ln.carrier.phase != carrierReturned {
		return
	}
	isRenewed := ln.nodeLease.After(ln.carrier.since.Add(ln.consensus.Grace()))
	if isRenewed || ln.MaybeElapsed(ln.carrier.since, forwardingDelay) {
		ln.setCarrier(carrierPresent)
	}
}

func (ln *Node) setCarrier(phase carrierPhase) {
	ln.carrier = carrier{phase: phase, since: ln.Now}
	ln.Invalidate() // see updateKeepPolicy
}

// keepsServicesUnplugged reports whether the services of a group outlive the lease, although its virtual IPs do not.
func (ln *Node) keepsServicesUnplugged(lg *localGroup) bool {
	if ln.carrier.phase == carrierPresent || ln.claims.isClaimed(lg.name) {
		return false
	}
	g := ln.loggedGroup(lg)
	return g != nil && g.Owner == ln.Self && g.MayKeepUnplugged(ln.consensus.Log.State, ln.Self)
}
