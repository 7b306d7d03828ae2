package membership

import (
	"fmt"
	"hash/maphash"
	"log/slog"
	"net/netip"
	"sync/atomic"
)

// A node behind NAT initiates contact, and its peers reply to the address and port that its router has chosen. A frame
// from a new source proves nothing: anybody can replay one from anywhere. So the source only gets a probe, whose number
// is a hash of that source. The link moves to the new source when the node's echo of this probe comes from that source
// (path validation, as in RFC 9000, section 8.2). Nothing is stored before that, so replays cannot crowd the real node
// out.

// natState is what a link knows about a peer behind NAT.
type natState struct {
	seed maphash.Seed // new for each daemon, so that no recorded echo matches
	path atomic.Pointer[validatedPath]
}

type validatedPath struct {
	to       netip.AddrPort
	probedAt int64 // when its probe was sent
}

// pathProbeFlag keeps the numbers of these probes apart from the others.
const pathProbeFlag = mtuProbeFlag / 2

func (n *natState) probeSeq(source netip.AddrPort) uint64 {
	return maphash.Comparable(n.seed, source)%pathProbeFlag | pathProbeFlag
}

// target returns where packets for the peer go.
func (l *peerLink) target() netip.AddrPort {
	if l.nat != nil {
		if path := l.nat.path.Load(); path != nil {
			return path.to
		}
	}
	return l.remote
}

// validatePath validates the source of an authentic frame. It reports whether the link has moved to that source, which
// also proves that the sender is alive. Only the reader of the link's socket calls validatePath.
func (t *transport) validatePath(f *frame, source netip.AddrPort, l *peerLink, p *peer) (moved bool) {
	if l.nat == nil || source == l.target() {
		return false
	}
	now := t.now()
	number := l.nat.probeSeq(source)
	if echoed, err := parseProbe(f.body); f.kind == kindEcho && err == nil && echoed.seq == number {
		current := l.nat.path.Load()
		expired := now-echoed.sent >= int64(proofLifetime)
		superseded := current != nil && echoed.sent <= current.probedAt
		if expired || superseded {
			return false
		}
		l.nat.path.Store(&validatedPath{source, echoed.sent})
		t.asyncLog.log(slog.LevelInfo, fmt.Sprintf("%s (behind NAT) is now reachable at %s", p.name, source))
		return true
	}
	// An echo gets no probe: if a router changed the port of every packet, probes and echoes would alternate forever.
	if s := t.sockets[l.index].Load(); s != nil && f.kind != kindEcho {
		request := probe{link: uint8(l.index), seq: number, sent: now}
		unsealed := request.append(t.sealer.begin(nil, kindProbe))
		_ = s.send(t.sealer.seal(unsealed, p.name), source) // the next frame causes another probe
	}
	return false
}
