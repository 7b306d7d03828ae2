package membership

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// Sizes are those of whole IP packets, as the MTU of an interface is.
const (
	minPacket       = 576  // every network carries this
	safePacket      = 1280 // the minimum for IPv6; nearly every network and tunnel carries it
	ethernetPacket  = 1500
	ipUDPHeaderSize = 40 + 8 // of IPv6 and UDP; those of IPv4 are shorter
)

// mtuSearch searches for the largest packet that a link carries to the peer. A
// network with a smaller MTU than the interfaces drops packets silently, so
// only probing can find out.
type mtuSearch struct {
	mtu          int // the kernel's path MTU; 0: not known yet
	largest      int // the largest that has arrived
	smallestLost int // the smallest that has not; 0: none
	pending      int // the newest that was sent; 0: it has arrived
	misses       int // how often that size went unanswered
	rounds       int
}

const (
	mtuProbeRounds   = 5 // rounds between probes once the search is over
	mtuProbeAttempts = 3 // attempts for a size that arrived before, to allow for random loss
)

// due reports whether to probe in this round. That is pointless while even
// small probes go unanswered.
func (s *mtuSearch) due(responsive bool) bool {
	if !responsive {
		s.pending = 0
		s.misses = 0
		return false
	}
	s.rounds++
	return !s.done() || s.pending != 0 || s.rounds%mtuProbeRounds == 0
}

// done reports whether the search is over.
func (s *mtuSearch) done() bool {
	return s.mtu > 0 && (s.largest == s.mtu || s.smallestLost == s.largest+1)
}

// next returns the size to probe now.
func (s *mtuSearch) next(mtu int) int {
	if mtu != s.mtu {
		*s = mtuSearch{mtu: mtu, largest: min(minPacket, mtu)}
	}
	if s.pending != 0 {
		s.misses++
		if s.misses < mtuProbeAttempts && (s.smallestLost == 0 || s.pending <= s.largest) {
			return s.pending
		}
		s.smallestLost = s.pending
		if s.smallestLost <= s.largest {
			s.largest = min(minPacket, s.smallestLost-1)
		}
	}
	s.misses = 0
	s.pending = s.candidate()
	return s.pending
}

func (s *mtuSearch) candidate() int {
	if s.smallestLost == 0 {
		return s.mtu
	}
	for _, usual := range []int{ethernetPacket, safePacket} {
		if s.largest < usual && usual < s.smallestLost {
			return usual
		}
	}
	if s.done() && s.rounds%(2*mtuProbeRounds) == 0 {
		return s.smallestLost // the network may have been fixed
	}
	return (s.largest + s.smallestLost) / 2
}

// recordAck records that the peer acknowledged a packet of this size.
func (s *mtuSearch) recordAck(size int) {
	if size != s.pending || size == 0 {
		return
	}
	s.pending = 0
	s.misses = 0
	s.largest = max(s.largest, size)
	if s.largest >= s.smallestLost {
		s.smallestLost = 0
	}
}

// pathMTU returns the largest packet known to arrive; 0: not measured yet.
func (s *mtuSearch) pathMTU() int {
	if s.done() || s.smallestLost != 0 && s.largest > minPacket {
		return s.largest
	}
	return 0
}

// safeSize returns the size limit for packets that carry messages.
func (s *mtuSearch) safeSize() int {
	pathIsSmaller := s.smallestLost != 0 && s.smallestLost <= safePacket
	mtuIsSmaller := s.mtu != 0 && s.mtu < safePacket
	if pathIsSmaller || mtuIsSmaller {
		return s.largest
	}
	return safePacket
}

// mtuProbeFlag marks an MTU probe. The other bits of its sequence hold its size.
const mtuProbeFlag = 1 << 63

// probeMTU sends the next MTU probe if one is due.
func (t *transport) probeMTU(l *peerLink, p *peer) {
	s := t.sockets[l.index].Load()
	l.mu.Lock()
	due := l.mtuSearch.due(l.responsive)
	l.mu.Unlock()
	if !due || s == nil {
		return
	}
	mtu := pathMTU(l.local, l.target())
	if mtu == 0 {
		return
	}
	l.mu.Lock()
	size := l.mtuSearch.next(mtu)
	l.packetLimit.Store(int64(l.mtuSearch.safeSize()))
	l.mu.Unlock()

	body := size - ipUDPHeaderSize
	if l.remote.Addr().Is4() {
		body += 20 // its header is that much shorter
	}
	sealed := t.sealer.begin(make([]byte, 0, size), kindProbe)
	sealed = probe{link: uint8(l.index), seq: mtuProbeFlag | uint64(size), sent: t.now()}.append(sealed)
	sealed = append(sealed, make([]byte, max(0, body-trailerSize-len(sealed)))...)
	sealed = t.sealer.seal(sealed, p.name)
	if t.dropPacket == nil || !t.dropPacket(outbound, l.index, p.name, len(sealed)) {
		_ = s.sendUnfragmented(sealed, l.target())
	}
}

// updateReducedMTU records whether the link carries less than the MTU, and reports
// whether that has changed.
func (l *peerLink) updateReducedMTU() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if reduced := l.mtuSearch.largest < l.mtuSearch.mtu; !l.mtuSearch.done() || reduced == l.reducedMTU {
		return false
	}
	l.reducedMTU = !l.reducedMTU
	return true
}

func (t *transport) logPathMTU(s LinkStatus) {
	level := slog.LevelInfo
	text := fmt.Sprintf("link %d to %s carries packets of %d bytes", s.Link, s.Peer, s.PathMTU)
	if s.PathMTU < s.MTU {
		level = slog.LevelWarn
		text += fmt.Sprintf(", and this node sends up to %d: larger packets are silently lost; give the interface the MTU of the network", s.MTU)
	}
	t.asyncLog.log(level, text, slog.String("local", s.Local), slog.String("remote", s.Remote))
}

// pathMTU returns the kernel's path MTU: that of the interface, or less if a
// router asked for it. It returns 0 if there is no route.
func pathMTU(local netip.Addr, remote netip.AddrPort) (mtu int) {
	conn, err := net.DialUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(local, 0)), net.UDPAddrFromAddrPort(remote))
	if err != nil {
		return 0
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0
	}
	level := unix.IPPROTO_IPV6
	option := unix.IPV6_MTU
	if remote.Addr().Is4() {
		level = unix.IPPROTO_IP
		option = unix.IP_MTU
	}
	_ = raw.Control(func(fd uintptr) { mtu, _ = unix.GetsockoptInt(int(fd), level, option) })
	return min(mtu, 1<<16-1)
}

// clampMSS clamps the TCP MSS to fit a packet size, in both directions. TCP
// does not detect by itself that larger packets are lost.
func clampMSS(packet int) func(network, address string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, packet-40-20)
		})
	}
}
