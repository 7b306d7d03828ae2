package membership

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"haven/internal/process"
)

// When a partition heals, two nodes may run the same group until their cores have talked. With heartbeats alone, the
// cores would make contact up to a keepalive later. So while messages go to a silent peer, the peer is probed more
// often, and gets the newest messages again as soon as it is heard.
//
// The receiver treats the repeated messages like any delayed packets. It drops duplicates, and takes nothing from a
// daemon that is not known to be alive (replay.go).
const (
	searchesPerKeepalive = 5
	// searchBackoff is the ratio of the silence to the minimum pause. Each probe may cost an ARP broadcast, and the
	// peer may be off for weeks. The search ends when resolveSilent is as fast, after eight minutes.
	searchBackoff = 2000
	// searchIdleRatio is the ratio of the minimum pause to the duration of the preceding probes, which may wait for the
	// kernel's network lock.
	searchIdleRatio = 20
	maxBacklog      = 8 // frames kept for each peer
)

// backlog keeps the newest messages that went to a peer while it was silent.
type backlog struct {
	searching atomic.Bool

	mu     sync.Mutex
	frames []backlogFrame // oldest first
}

type backlogFrame struct {
	at     int64
	sealed []byte
}

func (u *backlog) add(sealed []byte, now int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.frames) == maxBacklog {
		u.frames = u.frames[1:]
	}
	u.frames = append(u.frames, backlogFrame{now, slices.Clone(sealed)})
}

// addedSince reports whether a frame that was added after since is kept.
func (u *backlog) addedSince(since int64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.frames) > 0 && u.frames[len(u.frames)-1].at > since
}

// take drops all frames, and returns those that were added after since.
func (u *backlog) take(since int64) []backlogFrame {
	u.mu.Lock()
	defer u.mu.Unlock()
	frames := u.frames
	u.frames = nil
	return slices.DeleteFunc(frames, func(f backlogFrame) bool { return f.at <= since })
}

// addToBacklog keeps a message that went to a silent peer, and starts to search for that peer.
func (t *transport) addToBacklog(sealed []byte, p *peer) {
	if p.lastHeard.Load() == 0 {
		return // this is no partition, because the peer has never been heard
	}
	p.backlog.add(sealed, t.now())
	if t.searchInterval(p) >= resolveInterval {
		return
	}
	if p.backlog.searching.CompareAndSwap(false, true) {
		t.start(func() { t.searchPeer(p) })
	}
}

func (t *transport) searchInterval(p *peer) time.Duration {
	keepalive := time.Duration(t.keepalive.Load())
	silence := time.Duration(t.now() - p.lastHeard.Load())
	return max(keepalive/searchesPerKeepalive, silence/searchBackoff)
}

// searchPeer probes a peer until it is heard, or no more messages go to it.
func (t *transport) searchPeer(p *peer) {
	defer p.backlog.searching.Store(false)
	links := map[*peerLink]*peer{}
	for _, l := range p.links {
		links[l] = p
	}
	pause := t.searchInterval(p)
	for pause < resolveInterval {
		if process.Pause(p.ctx, pause) != nil {
			return
		}
		began := t.now()
		if !p.backlog.addedSince(began - 2*t.keepalive.Load()) {
			return
		}
		flushNeighbours(links)
		for _, l := range p.links {
			t.sendProbe(kindProbe, l.index, l.newestProbe(t.now()), p)
		}
		pause = max(t.searchInterval(p), searchIdleRatio*time.Duration(t.now()-began))
	}
}

// resendBacklog sends the messages of the last keepalive again, to a peer that has just been heard.
func (t *transport) resendBacklog(p *peer) {
	for _, f := range p.backlog.take(t.now() - t.silenceLimit()) {
		t.sendAll(f.sealed, p)
	}
}
