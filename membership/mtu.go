package membership

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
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

// mtuSearch searches for the largest packet that a link carries to the peer. A network with a smaller MTU than the
// interfaces drops packets silently, so only probing can find out (as in RFC 8899).
//
// An unanswered probe only steers the search, because the cause may be packet loss. A limit counts once probes that
// exceed it by one byte have been sent together with small control probes, in random order, and mtuEvidence control
// probes were answered but not one large probe. If loss does not depend on size, each answer is as likely to be for a
// large probe as for a small one. So packet loss passes that test once in 2^mtuEvidence times at most, whatever its
// rate and pattern.
type mtuSearch struct {
	mtu     int // the kernel's path MTU; 0: not known yet
	carried int // the result of the last search; 0: none yet
	pause   int // rounds until the next search

	// The current search.
	arrived  int // the largest size that has arrived
	missed   int // the smallest size above arrived whose probe was lost; 0: none
	pending  int // the size of the last round
	evidence int // answered control probes, while no probe of the size arrived+1 was answered
}

const (
	mtuProbeRounds = 5  // rounds from one search to the next; on a healthy link a search is one probe
	mtuEvidence    = 30 // see mtuSearch
	maxProbePairs  = 4  // of a large and a control probe, in one round
	controlProbe   = 0  // the size of a probe without padding
)

// due counts a round, and reports whether to probe in this round.
func (s *mtuSearch) due() bool {
	s.pause = max(s.pause-1, 0)
	return s.pause == 0
}

// next returns the sizes to probe in this round.
func (s *mtuSearch) next(mtu int) []int {
	if mtu != s.mtu {
		*s = mtuSearch{mtu: mtu, arrived: min(minPacket, mtu-1)}
	}
	if s.pending > s.arrived {
		s.missed = s.pending
	}
	if !s.atLimit() {
		s.pending = s.candidate()
		return []int{s.pending}
	}
	provenBefore := s.arrived == s.carried
	if provenBefore || s.evidence >= mtuEvidence {
		s.finish()
		return nil
	}

	// Begin with one pair: the link may be congested.
	s.pending = s.missed
	sizes := slices.Repeat([]int{s.missed, controlProbe}, min(1+s.evidence, maxProbePairs))
	rand.Shuffle(len(sizes), func(i, j int) { sizes[i], sizes[j] = sizes[j], sizes[i] })
	return sizes
}

// atLimit reports whether no size is left between the largest size that has arrived and the smallest size that was
// lost.
func (s *mtuSearch) atLimit() bool { return s.missed == s.arrived+1 }

// candidate returns the next size of a binary search that tries the likely limits first.
func (s *mtuSearch) candidate() int {
	if s.missed == 0 {
		return s.mtu
	}
	for _, likely := range []int{s.carried, s.carried + 1, ethernetPacket, ethernetPacket + 1, safePacket} {
		if s.arrived < likely && likely < s.missed {
			return likely
		}
	}
	return (s.arrived + s.missed) / 2
}

// recordAck records that the peer has answered a probe of this size.
func (s *mtuSearch) recordAck(size int) {
	if size == controlProbe && s.atLimit() {
		s.evidence++
	}
	if size <= s.arrived || size > s.mtu {
		return
	}
	s.arrived = size
	s.evidence = 0
	if size >= s.missed {
		s.missed = 0 // the earlier miss was packet loss
	}
	if size == s.mtu {
		s.finish()
	}
}

// finish takes the largest size that has arrived as the result, and prepares the next search.
func (s *mtuSearch) finish() {
	*s = mtuSearch{mtu: s.mtu, carried: s.arrived, pause: mtuProbeRounds, arrived: min(minPacket, s.mtu-1)}
}

// pathMTU returns the largest packet known to arrive; 0: not measured yet.
func (s *mtuSearch) pathMTU() int { return s.carried }

// safeSize returns the size limit for packets that carry messages.
func (s *mtuSearch) safeSize() int { return min(safePacket, cmp.Or(s.carried, s.mtu)) }

// mtuProbeFlag marks an MTU probe. The other bits of its sequence hold its size.
const mtuProbeFlag = 1 << 63

// probeMTU sends the MTU probes that are due.
func (t *transport) probeMTU(l *peerLink, p *peer) {
	s := t.sockets[l.index].Load()
	l.mu.Lock()
	due := l.mtuSearch.due()
	l.mu.Unlock()
	if !due || s == nil || !l.up.Load() {
		return
	}
	mtu := pathMTU(l.local, l.target())
	if mtu == 0 {
		return
	}
	l.mu.Lock()
	sizes := l.mtuSearch.next(mtu)
	l.packetLimit.Store(int64(l.mtuSearch.safeSize()))
	l.mu.Unlock()
	for _, size := range sizes {
		t.sendMTUProbe(s, size, l, p)
	}
}

// sendMTUProbe sends a probe that is padded to the size.
func (t *transport) sendMTUProbe(s *socket, size int, l *peerLink, p *peer) {
	body := size - ipUDPHeaderSize
	if l.remote.Addr().Is4() {
		body += 20 // the IPv4 header is that much shorter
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
	carried := l.mtuSearch.pathMTU()
	if reduced := carried < l.mtuSearch.mtu; carried == 0 || reduced == l.reducedMTU {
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
		text += fmt.Sprintf(", but this node sends up to %d: larger packets are silently dropped; see haven link", s.MTU)
	}
	t.asyncLog.log(level, text, slog.String("local", s.Local), slog.String("remote", s.Remote))
}

// pathMTU returns the kernel's path MTU: that of the interface, or less if a router has reported a smaller MTU. It
// returns 0 if there is no route.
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
