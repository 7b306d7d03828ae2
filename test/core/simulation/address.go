package simulation

import (
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// Addresses have a kernel lifetime. A running daemon re-arms it each keepalive
// to ⌊time left/1.2⌋ s, for the last time when 1.2 s are left. The kernel
// removes the address after 1.0 to 1.2 times that. So an address stays (expires
// is zero) while the daemon runs and the node lease is renewed; the simulation
// computes only its end.

// lastRearm is the remaining lease time at which an address is re-armed for the last time.
const lastRearm = 1200 * time.Millisecond

// leaseGrace is the length of a lease, without the margin for drift.
func leaseGrace(t config.Timing) time.Duration {
	return t.Deadtime + 3*t.Keepalive + max(100*time.Millisecond, 4*maxStoreLatency)
}

// grace is the longest grace that a node may be using.
func (w *World) grace() time.Duration { return leaseGrace(w.timing.Timing) }

// setTiming adopts the core's timing, as the driver does. If the grace is too short for lifetimes
// in whole seconds, addresses are re-armed for 1 s until the lease expires.
func (n *node) setTiming(t protocol.Timing) {
	n.timing = t
	n.shortLease = n.shortLease || t.Grace < 2*lastRearm
	n.setAddressTimer()
}

// rearmCutoff returns how long before the lease expires the daemon stops re-arming addresses.
func (n *node) rearmCutoff() time.Duration {
	if n.shortLease {
		return 0
	}
	return lastRearm
}

// lifetime draws when the kernel removes an address armed for so many seconds.
func (w *World) lifetime(seconds int64) time.Duration {
	d := time.Duration(seconds) * time.Second
	return d + w.between(d/50, d/5)
}

// setLifetime sets the kind of lifetime of a group's addresses, and confirms it
// to the core once the kernel has it. As in the driver, the newest request counts.
func (n *node) setLifetime(e protocol.SetLifetime) {
	generation := n.daemon.generation
	n.daemon.nextLifetimes[e.Group] = e.Kind
	n.w.push(n.w.between(time.Millisecond, 10*time.Millisecond), event{kind: evNodeFunc, node: n, fn: func() {
		d := n.daemon
		if d == nil || d.generation != generation {
			return
		}
		kind := d.nextLifetimes[e.Group]
		d.lifetimes[e.Group] = kind
		n.setAddressTimer()
		n.deliver(protocol.LifetimeSet{Group: e.Group, Lifetime: kind})
	}})
}

func (n *node) setNodeLease(until clock.Instant) {
	n.nodeLease = until
	n.shortLease = n.timing.Grace < 2*lastRearm
	n.setAddressTimer()
}

// leaseLeft is the true time until the node lease ends.
func (n *node) leaseLeft() time.Duration { return n.clock.until(n.w.now, n.nodeLease) }

// leaseValid reports whether the node's lease is valid now.
func (n *node) leaseValid() bool { return !n.nodeLease.IsZero() && !n.clocks().Reached(n.nodeLease) }

// stopRearming sets the expiry of the node's addresses when its daemon stops
// re-arming them.
func (n *node) stopRearming() {
	if !n.powered || n.suspended || n.daemon == nil || n.daemon.paused {
		return
	}
	w := n.w
	for _, r := range n.resources {
		if !r.isRunningAddress() || r.expires > 0 || r.lifetime == protocol.LifetimeForever {
			continue
		}
		ago := w.between(0, n.timing.Keepalive)
		if r.lifetime == protocol.LifetimeDaemon {
			// Re-armed as if the node lease had just been renewed.
			r.expires = max(w.now-ago+w.lifetime(max(int64(n.timing.Grace/lastRearm), 1)), w.now+1)
			continue
		}
		left := n.leaseLeft()
		armed := w.now - ago
		seconds := int64(1)
		switch {
		case left+ago >= lastRearm:
			seconds = int64((left + ago) / lastRearm)
		case n.shortLease && left+ago > 0:
		case n.shortLease:
			armed = w.now + left
		default:
			armed = w.now + left - lastRearm
		}
		r.expires = max(armed+w.lifetime(seconds), w.now+1)
	}
	n.scheduleAddressCheck()
}

func (r *resource) isRunningAddress() bool { return r.def.Address && r.state == stateRunning }

// setAddressTimer re-arms the addresses, if the daemon runs and may do so.
func (n *node) setAddressTimer() {
	if !n.responsive() {
		n.scheduleAddressCheck()
		return
	}
	left := n.leaseLeft()
	last := n.rearmCutoff()
	for _, r := range n.resources {
		if !r.isRunningAddress() {
			continue
		}
		kind := n.daemon.lifetimes[r.group]
		leaseEnding := kind == protocol.LifetimeNodeLease && left <= last
		r.unarmed = r.unarmed && (!r.knownRunning || leaseEnding)
		if r.unarmed {
			continue
		}
		r.lifetime = kind
		if left > last || r.lifetime != protocol.LifetimeNodeLease {
			r.expires = 0
		} else if r.expires == 0 {
			r.expires = n.w.now + n.w.lifetime(1)
		}
	}
	n.scheduleAddressCheck()
}

// scheduleAddressCheck schedules expireAddresses for the next possible change.
func (n *node) scheduleAddressCheck() {
	var next time.Duration
	sooner := func(t time.Duration) {
		if next == 0 || t < next {
			next = t
		}
	}
	for _, r := range n.resources {
		if !r.isRunningAddress() {
			continue
		}
		if r.expires > 0 {
			sooner(r.expires)
		} else if r.lifetime == protocol.LifetimeNodeLease {
			sooner(n.w.now + max(n.leaseLeft()-n.rearmCutoff(), 0) + time.Microsecond)
		}
	}
	if next == 0 || n.addressCheckAt != 0 && n.addressCheckAt <= next {
		return
	}
	next = max(next, n.w.now)
	n.addressCheckAt = next
	n.w.push(next-n.w.now, event{kind: evAddress, node: n, generation: uint64(n.boots)})
}

// expireAddresses removes expired addresses.
func (n *node) expireAddresses(e *event) {
	if e.generation != uint64(n.boots) || !n.powered {
		return
	}
	if n.addressCheckAt <= n.w.now {
		n.addressCheckAt = 0 // the event is late if the machine was suspended
	}
	for _, r := range n.resources {
		if r.isRunningAddress() && r.expires > 0 && r.expires <= n.w.now {
			n.w.tracef("%s kernel removes %s", n.name, r.key)
			n.w.rules.onResourceDied(r)
			r.set(stateStopped)
			r.expired = true
			n.suspect(r)
		}
	}
	n.setAddressTimer()
}
