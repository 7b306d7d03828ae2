package membership

import (
	"net/netip"
	"time"
)

// Relaying: a message for a node that has been silent on every link for 1.25 keepalives, or that says it does not hear
// this node, is sent a second time through every other node that is heard. A relay forwards the sealed frame unchanged,
// and a message passes at most one relay. The receiver drops duplicates by the original sender's sequence.

// relayedLink is the link number of a frame that came through a relay.
const relayedLink = -1

// relayable reports whether frames of this kind may be relayed.
func (k frameKind) relayable() bool {
	switch k {
	case kindMessage, kindPacket, kindChunk, kindAck, kindChallenge, kindResponse, kindReturned:
		return true
	}
	return false
}

// isSilent reports whether nothing has come from the peer for the given time.
func (t *transport) isSilent(p *peer, nanoseconds int64) bool {
	heard := p.lastHeard.Load()
	return heard == 0 || t.now()-heard > nanoseconds
}

// SetKeepalive updates Options.Keepalive, which must be positive. It never blocks.
func (m *Membership) SetKeepalive(d time.Duration) { m.transport.keepalive.Store(int64(d)) }

// silenceLimit returns how long a peer may be quiet before it counts as silent, in
// nanoseconds.
func (t *transport) silenceLimit() int64 { return t.keepalive.Load() * 5 / 4 }

// idleLimit returns how long a link may be quiet, in nanoseconds: an idle link carries
// only probes.
func (t *transport) idleLimit() int64 { return max(t.keepalive.Load(), int64(probeInterval)) * 5 / 4 }

// recordRelayFlag remembers whether the sender hears this node directly.
func (t *transport) recordRelayFlag(f *frame, p *peer) {
	if f.needsRelay {
		p.relayRequested.Store(t.now())
	} else {
		p.relayRequested.Store(0)
	}
}

// needsRelay reports whether the peer recently signalled that it does not hear this node directly: the path to the peer
// is cut one way.
func (t *transport) needsRelay(p *peer) bool {
	since := p.relayRequested.Load()
	return since != 0 && t.now()-since < 3*t.keepalive.Load()
}

// relaySilenceLimit returns how recently a node must have been heard to relay through
// it: three keepalives, but no less than three link probes, because not all
// pairs of nodes exchange heartbeats.
func (t *transport) relaySilenceLimit() int64 {
	return 3 * max(t.keepalive.Load(), int64(probeInterval))
}

// mayRelay reports whether a frame for the peer may go through relays now. For a peer that has not been heard in any
// way for a while, only one frame per idleLimit is relayed, which is enough to find the peer again. Such a peer has
// probably failed, and copies of all its messages would double the traffic between the survivors just when they have to
// take over.
func (t *transport) mayRelay(p *peer) bool {
	now := t.now()
	if now-max(p.lastHeard.Load(), p.lastRelayed.Load()) <= t.relaySilenceLimit() {
		return true
	}
	last := p.lastSought.Load()
	return now-last >= t.idleLimit() && p.lastSought.CompareAndSwap(last, now)
}

func (t *transport) relay(sealed []byte, target *peer) {
	buffer := t.buffers.Get().(*[]byte)
	defer t.buffers.Put(buffer)
	relays := 0
	within := t.relaySilenceLimit()
	for _, p := range t.roster.Load().order {
		if p == target || t.isSilent(p, within) {
			continue
		}
		request := appendName(t.sealer.begin((*buffer)[:0], kindRelay), target.name)
		*buffer = t.sealer.seal(append(request, sealed...), p.name)
		t.sendAll(*buffer, p)
		relays++
		if relays == maxRelays {
			return
		}
	}
}

// forward handles a relay request.
func (t *transport) forward(f *frame, from *peer) {
	r, err := parseRelay(f.body)
	if err != nil {
		return
	}
	target := t.roster.Load().peers[string(r.target)]
	if target == nil || target == from {
		return
	}
	inner, err := parseFrame(r.inner)
	if err != nil || !inner.kind.relayable() {
		return
	}
	if inner.instance != f.instance || string(inner.from) != from.name {
		return // only a node's own packets are passed on, so nothing goes further than one hop
	}
	buffer := t.buffers.Get().(*[]byte)
	defer t.buffers.Put(buffer)
	sealed := t.sealer.begin((*buffer)[:0], kindForwarded)
	sealed = append(sealed, r.inner...)
	sealed = t.sealer.seal(sealed, target.name)
	*buffer = sealed
	t.sendAll(sealed, target)
	t.counts.relayed.Add(1)
}

// receiveForwarded handles a relayed packet. Such a packet does not show that a link to its sender works. relay is nil
// for a frame from the pending queue.
func (t *transport) receiveForwarded(b []byte, relay *sender, source netip.Addr) {
	f, sender, ok := t.authenticate(b, source)
	if !ok || !f.kind.relayable() {
		return
	}
	p, ok := t.lookupPeer(&f, sender, source)
	if !ok || t.detectRevert(&f, sender, p) {
		return
	}
	if f.kind == kindChallenge {
		t.sendThroughRelays(kindResponse, f.body, p)
		return
	}

	vouched := relay != nil && (relay.trusted || !sender.trusted)
	if !vouched && !t.senders.isLive(sender, t.now()) && !t.answersChallenge(&f, p) {
		t.challengeThroughRelays(&f, b, source, p)
		return
	}
	first, _ := t.senders.recordFrame(sender, &f, relayedLink, t.now())
	if !first {
		t.counts.duplicates.Add(1)
		return
	}
	p.lastRelayed.Store(t.now())
	p.proved.record(&f)
	t.handleData(&f, sender, p)
	if f.kind == kindResponse {
		t.releasePending(f.instance)
	}
}
