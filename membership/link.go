package membership

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"haven/internal/process"
)

// probeInterval is how often every pair of nodes probes every link.
const probeInterval = time.Second

// busyRounds is the number of rounds between two probes of a link that carries heartbeats. The heartbeats show that the
// link is up, so the probes only measure its quality.
const busyRounds = mtuProbeRounds

// loadTestRounds is the number of rounds between two bursts of probes on a link that carries no heartbeats. A failover
// may need that link for many more packets than one per second, and only a burst shows a policer that would drop them.
const loadTestRounds = 20

// slowRounds is the number of rounds without bursts after a late answer. Such a link has lost nothing. One of its ends is
// short of CPU time, and bursts would make that worse.
const slowRounds = 10

// LinkStatus is a snapshot of this node's view of one link to one peer.
type LinkStatus struct {
	Peer   string
	Link   int    // 0, 1 or 2: the position of the address in [nodes]
	Local  string // this node's address on the link
	Remote string // the peer's address; behind NAT, the address at which the peer was last found
	Port   int    // the peer's port; behind NAT, the port at which the peer was last found
	// Up is true if something was received over the link in the last three
	// seconds. It covers this direction only; unanswered probes are counted in
	// Lost.
	Up        bool
	RTT       time.Duration // of the newest answered probe; 0: none yet
	LastHeard time.Time     // zero: never since this daemon started
	Sent      uint64        // probes sent
	Lost      uint64        // probes not answered before the next round
	Loss      int           // the recent packet loss, in percent of the probes, rounded; 0: none worth reporting
	// PathMTU is the largest packet that reaches the peer, in bytes including the
	// IP header; 0: not measured yet. MTU is the kernel's path MTU.
	PathMTU, MTU int
	DownReason   DownReason // why the link is down, as far as that is known
}

// peerLink is one link to one peer.
type peerLink struct {
	index     int
	local     netip.Addr
	remote    netip.AddrPort
	nat       *natState // nil: the peer is not behind NAT
	anySource bool      // one end is behind NAT, so the source of a packet says nothing
	// previousRemote is the peer's previous address, until the peer is heard from remote. Packets go to
	// both: the peer learns of its new address only from these packets.
	previousRemote atomic.Pointer[netip.AddrPort]
	firstSeq       uint64       // number of the first probe; random, so that no recorded answer matches
	created        int64        // nanoseconds since the transport's epoch
	lastHeard      atomic.Int64 // nanoseconds since the transport's epoch; 0: never
	lastMessage    atomic.Int64 // like lastHeard, but only for messages
	up             atomic.Bool  // written by the monitor only
	recovered      atomic.Bool  // heard again after a silence; cleared by silentLinks
	packetLimit    atomic.Int64 // how large a packet with messages may be; 0: not known

	mu           sync.Mutex
	reported     bool // up or down has been reported at least once
	rtt          time.Duration
	sent         uint64 // rounds of probes; the probes of a round share a number
	meter        lossMeter
	skipped      int   // rounds since the newest probe
	idleRounds   int   // rounds without a message since the last burst
	slowFor      int   // rounds that remain without bursts
	probePending bool  // the newest probe is not answered yet
	probeSentAt  int64 // when the newest probe was last sent
	responsive   bool  // the previous probe was answered
	mtuSearch    mtuSearch
	reducedMTU   bool // the link was reported to carry less than the MTU
	rejected     observation
	dialed       observation
}

// recordFrame records a received frame. It reports whether the link is marked down, so that the monitor should be
// woken, and whether the link had been quiet for longer than silence.
func (l *peerLink) recordFrame(now, silence int64) (down, recovered bool) {
	previous := l.lastHeard.Swap(now)
	recovered = now-previous > silence
	if recovered {
		l.recovered.Store(true)
	}
	return !l.up.Load(), recovered
}

// skipRound counts a round, and reports whether the link needs no probe in this round. That is so if the last probes
// were answered, and the link has carried a message since the given time.
func (l *peerLink) skipRound(since int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.meter.finish()
	l.skipped++
	l.slowFor = max(l.slowFor-1, 0)
	healthy := l.responsive && !l.probePending && !l.meter.measuring()
	busy := l.lastMessage.Load() > max(since, 0)
	if !busy {
		l.idleRounds++
	}
	return l.skipped < busyRounds && healthy && busy
}

// nextProbe begins a round, and returns its probe. mayBurst allows the round to be a burst, if the link needs one.
func (l *peerLink) nextProbe(now int64, mayBurst bool) probe {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.responsive = l.sent > 0 && !l.probePending
	l.sent++
	l.probePending = true

	count := max(l.skipped, 1) // skipped rounds save wake-ups, but must not hide packet loss
	needsBurst := l.meter.measuring() || l.idleRounds >= loadTestRounds
	if needsBurst && mayBurst && l.slowFor == 0 && l.up.Load() {
		count = burstSize
		l.idleRounds = 0
	}
	l.skipped = 0
	l.meter.begin(now, count)
	return l.probe(now)
}

// roundSize returns how often the probe of the current round is to be sent.
func (l *peerLink) roundSize() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.meter.current.sent
}

// reprobe repeats the newest probe, unless it was sent a moment ago.
func (l *peerLink) reprobe(now int64) (probe, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.probeSentAt != 0 && now-l.probeSentAt < int64(minReprobeInterval) {
		return probe{}, false
	}
	return l.probe(now), true
}

// newestProbe repeats the newest probe. It counts no loss, and does not hold back a reprobe.
func (l *peerLink) newestProbe(now int64) probe {
	l.mu.Lock()
	defer l.mu.Unlock()
	return probe{link: uint8(l.index), seq: l.firstSeq + l.sent, sent: now}
}

// probe is called with l.mu held.
func (l *peerLink) probe(now int64) probe {
	l.probeSentAt = now
	return probe{link: uint8(l.index), seq: l.firstSeq + l.sent, sent: now}
}

// hasSent reports whether this daemon sent the probe recently.
func (l *peerLink) hasSent(p probe, now int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return p.seq-l.firstSeq <= l.sent && p.sent <= now && now-p.sent < int64(proofLifetime)
}

// recordEcho records the echo of a probe. It reports whether that ends an outage.
func (l *peerLink) recordEcho(p probe, rtt time.Duration) (recovered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.seq&mtuProbeFlag != 0 {
		l.mtuSearch.recordAck(int(p.seq &^ mtuProbeFlag))
		return false
	}
	if p.seq-l.firstSeq < l.sent {
		l.slowFor = slowRounds
	}
	if p.seq != l.firstSeq+l.sent || rtt < 0 {
		return false
	}
	if l.probePending {
		l.probePending = false
		l.rtt = rtt
	}
	recovered = l.meter.outage
	l.meter.recordEcho(p.sent, rtt)
	return recovered
}

// updateUp marks the link up or down and reports whether that changed.
func (l *peerLink) updateUp(now int64, started bool, silence time.Duration) bool {
	heard := l.lastHeard.Load()
	up := heard != 0 && time.Duration(now-heard) < silence
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.up.Load() == up && (l.reported || !started) {
		return false
	}
	l.reported = true
	l.up.Store(up)
	return true
}

func (l *peerLink) status(peer string, epoch time.Time) LinkStatus {
	heard := l.lastHeard.Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	target := l.target()
	s := LinkStatus{
		Peer:    peer,
		Link:    l.index,
		Local:   l.local.String(),
		Remote:  target.Addr().String(),
		Port:    int(target.Port()),
		Up:      l.up.Load(),
		RTT:     l.rtt,
		Sent:    l.meter.sent,
		Lost:    l.meter.lost,
		PathMTU: l.mtuSearch.pathMTU(),
		MTU:     l.mtuSearch.mtu,
	}
	if heard != 0 {
		s.LastHeard = epoch.Add(time.Duration(heard))
	}
	if s.Up {
		s.Loss = l.meter.loss
	} else {
		s.DownReason = l.downReason(int64(time.Since(epoch)))
	}
	return s
}

// monitorLinks probes every link and reports when one comes up or goes down. It calls measured
// whenever a path may have changed.
func (t *transport) monitorLinks(interval time.Duration, report func(LinkStatus), measured func()) {
	probes := time.NewTimer(process.UntilTick(interval))
	defer probes.Stop()
	silence := 3 * interval
	t.probeLinks(interval)
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-probes.C:
			probes.Reset(process.UntilTick(interval))
			t.probeLinks(interval)
		case <-t.linksChanged:
		}
		t.updateLinks(silence, report)
		measured()
	}
}

// updateLinks marks each link up or down, and logs and reports the changes. report may be nil.
func (t *transport) updateLinks(silence time.Duration, report func(LinkStatus)) {
	now := t.now()
	for _, p := range t.roster.Load().order {
		for _, l := range p.links {
			upChanged := l.updateUp(now, time.Duration(now-l.created) > silence, silence)
			mtuChanged := l.updateReducedMTU()
			if !l.up.Load() {
				signal(p.down)
			}
			if !upChanged && !mtuChanged {
				continue
			}
			status := l.status(p.name, t.epoch)
			if upChanged {
				t.logLink(status, silence)
			}
			if mtuChanged {
				t.logPathMTU(status)
			}
			if report != nil {
				report(status)
			}
		}
	}
}

func (t *transport) probeLinks(interval time.Duration) {
	for _, p := range t.roster.Load().order {
		p.incoming.expire(t.now())
		for i, l := range p.links {
			if t.sockets[i].Load() == nil {
				continue
			}
			if !l.skipRound(t.now() - int64(interval)*3/4) {
				request := l.nextProbe(t.now(), !t.mayBeFailingOver(p))
				for range l.roundSize() {
					t.sendProbe(kindProbe, i, request, p)
				}
			}
			t.probeMTU(l, p)
			if t.now()-l.lastHeard.Load() > t.idleLimit() {
				signal(t.resolveNeeded)
			}
		}
	}
}

// failoverTime is how long after a peer has fallen silent the other members may still be busy taking over from it.
const failoverTime = 30 * time.Second

// mayBeFailingOver reports whether a peer other than survivor has recently fallen silent. The links to the survivor then
// carry an election, which bursts of probes could crowd out.
func (t *transport) mayBeFailingOver(survivor *peer) bool {
	return slices.ContainsFunc(t.roster.Load().order, func(p *peer) bool {
		return p != survivor && t.isSilent(p, t.idleLimit()) && !t.isSilent(p, int64(failoverTime))
	})
}

func (t *transport) logLink(s LinkStatus, silence time.Duration) {
	level := slog.LevelInfo
	text := fmt.Sprintf("link %d to %s is up", s.Link, s.Peer)
	if !s.Up {
		level = slog.LevelWarn
		text = fmt.Sprintf("link %d to %s is down: nothing received for %s", s.Link, s.Peer, silence)
	}
	t.asyncLog.log(level, text, slog.String("local", s.Local), slog.String("remote", s.Remote))
}

// answerProbe sends a probe back over the link it came by.
func (t *transport) answerProbe(link int, body []byte, p *peer) {
	request, err := parseProbe(body)
	if err != nil {
		return
	}
	if int(request.link) != link {
		t.rejections.report(p.links[link].remote.Addr(), reasonCabling, slog.LevelError,
			"link %d of %s arrives here on link %d: the order of its addresses differs between the nodes' haven.toml", request.link, p.name, link)
		return
	}
	t.sendProbe(kindEcho, link, request, p)
}

func (t *transport) handleEcho(link int, body []byte, p *peer) {
	echoed, err := parseProbe(body)
	if err != nil || int(echoed.link) != link {
		return
	}
	recovered := p.links[link].recordEcho(echoed, time.Duration(t.now()-echoed.sent))
	if recovered {
		t.wakeMonitor()
	}
}

func (t *transport) sendProbe(kind frameKind, link int, body probe, p *peer) {
	buffer := t.buffers.Get().(*[]byte)
	defer t.buffers.Put(buffer)
	sealed := t.sealer.begin((*buffer)[:0], kind)
	sealed = body.append(sealed)
	sealed = t.sealer.seal(sealed, p.name)
	*buffer = sealed
	t.sendOver(link, sealed, p)
}
