package membership

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Replay protection. A recorded packet stays authentic forever, so packets are accepted only from a daemon that is
// known to be alive: it has answered one of this daemon's probes, which a recording cannot do, and has not been silent
// for longer than proofLifetime since. Earlier packets are queued until the daemon answers.
//
// A relay vouches for the original sender, so nodes without a direct path can also meet. But a witness could pass on
// recordings, so it cannot vouch for a node. That node gets a challenge through the relays, which only the node can
// answer.
const (
	proofLifetime      = 3 * probeInterval
	minReprobeInterval = 5 * time.Millisecond // a probe may have been sent before the peer could hear it
	maxPendingBytes    = 1 << 20              // bytes of queued packets, for all senders together
)

// answersRecentProbe reports whether the frame answers a probe that this daemon sent
// recently.
func (t *transport) answersRecentProbe(f *frame, link int, p *peer) bool {
	if f.kind != kindEcho {
		return false
	}
	echoed, err := parseProbe(f.body)
	return err == nil && int(echoed.link) == link && p.links[link].hasSent(echoed, t.now())
}

// challenge queues a frame that may be a replay, and probes its sender.
func (t *transport) challenge(f *frame, datagram []byte, link int, source netip.AddrPort, p *peer) {
	switch f.kind {
	case kindEcho:
		return // it is late, so the echo of another probe would be late too, and cause the next one
	case kindProbe:
		t.answerProbe(link, f.body, p) // the peer is verifying this node too
	default:
		t.pending.add(pendingFrame{f.instance, link, source, t.now(), slices.Clone(datagram)})
	}
	request, due := p.links[link].reprobe(t.now())
	if due {
		t.sendProbe(kindProbe, link, request, p)
	}
}

// challengeThroughRelays is like challenge, for a relayed frame.
func (t *transport) challengeThroughRelays(f *frame, datagram []byte, source netip.Addr, p *peer) {
	if f.kind == kindResponse {
		return
	}
	t.pending.add(pendingFrame{f.instance, relayedLink, netip.AddrPortFrom(source, 0), t.now(), slices.Clone(datagram)})
	t.sendThroughRelays(kindChallenge, p.links[0].newestProbe(t.now()).append(nil), p)
}

func (t *transport) sendThroughRelays(kind frameKind, body []byte, p *peer) {
	unsealed := append(t.sealer.begin(nil, kind), body...)
	t.relay(t.sealer.seal(unsealed, p.name), p)
}

// answersChallenge reports whether the frame answers a challenge that this daemon sent recently.
func (t *transport) answersChallenge(f *frame, p *peer) bool {
	echoed, err := parseProbe(f.body)
	return f.kind == kindResponse && err == nil && p.links[0].hasSent(echoed, t.now())
}

// releasePending processes the queued frames of a daemon that is now known to be
// alive.
func (t *transport) releasePending(id instance) {
	for _, w := range t.pending.take(id, t.now()) {
		if w.link == relayedLink {
			t.receiveForwarded(w.datagram, nil, w.source.Addr())
		} else {
			t.receive(w.link, w.datagram, w.source)
		}
	}
}

type pendingFrame struct {
	instance instance
	link     int // or relayedLink
	source   netip.AddrPort
	at       int64
	datagram []byte
}

// pendingQueue queues the packets of daemons not yet known to be alive, oldest
// first.
type pendingQueue struct {
	mu     sync.Mutex
	frames []pendingFrame
	size   int
	// counts has the number of frames of each daemon. Replays can fill the queue, and each echo of a live peer would
	// otherwise search the whole queue.
	counts map[instance]int
}

func (w *pendingQueue) add(f pendingFrame) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.counts == nil {
		w.counts = make(map[instance]int)
	}
	w.frames = append(w.frames, f)
	w.size += len(f.datagram)
	w.counts[f.instance]++
	for w.size > maxPendingBytes {
		dropOldest(w)
	}
}

// dropOldest is called with w.mu held.
func dropOldest(w *pendingQueue) {
	oldest := w.frames[0]
	w.frames[0] = pendingFrame{}
	w.frames = w.frames[1:] // moving thousands of frames for each packet would keep a processor busy
	w.size -= len(oldest.datagram)
	w.counts[oldest.instance]--
	if w.counts[oldest.instance] == 0 {
		delete(w.counts, oldest.instance)
	}
}

// take removes and returns the packets of one daemon. It also drops expired
// packets.
func (w *pendingQueue) take(id instance, now int64) (taken []pendingFrame) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.frames) > 0 && now-w.frames[0].at > int64(proofLifetime) {
		dropOldest(w)
	}
	if w.counts[id] == 0 {
		return nil
	}

	delete(w.counts, id)
	w.frames = slices.DeleteFunc(w.frames, func(f pendingFrame) bool {
		if f.instance != id {
			return false
		}
		taken = append(taken, f)
		w.size -= len(f.datagram)
		return true
	})
	return taken
}
