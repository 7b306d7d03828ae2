package tcp

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"haven/internal/network"
)

// TickleVariants is the number of different tickle ACKs. A host answers any of them. But the connection tracking of a
// Linux firewall on the way lets only a segment pass whose sequence and acknowledgement numbers are both behind the
// true ones. The variants have all combinations of 0 and 2^31, so that is true for one of them.
const TickleVariants = 4

// MaxTickles is the largest number of connections for one call of Tickle. A packet for a peer that does not answer ARP
// occupies the socket's buffer for seconds, and this many packets fit into the buffer.
const MaxTickles = 200

// Tickle sends the remote end of each connection an acknowledgement that is out of sequence. The peer replies with its
// true sequence numbers (RFC 9293, 3.10.7.4). If this host does not know the connection, its kernel then resets the
// connection, and the peer reconnects without waiting for a timeout. A live connection is not affected.
//
// The connections must have the same local address. variant is taken modulo TickleVariants. Tickle never blocks, and
// ignores peers that cannot be reached. It needs CAP_NET_RAW. The error is EADDRNOTAVAIL if this host does not have the
// local address.
func Tickle(connections []Connection, variant int) error {
	if len(connections) == 0 {
		return nil
	}
	local := connections[0].Local.Addr()
	if !local.Is6() || !local.IsLinkLocalUnicast() {
		return tickleOnLink(connections, variant, 0)
	}

	view, err := network.Shared()
	if err != nil {
		return err
	}
	for _, link := range view.InterfacesWith(local) {
		if err := tickleOnLink(connections, variant, link.Index); err != nil {
			return err
		}
	}
	return nil
}

// tickleOnLink is Tickle with the index of the interface, which only a link-local address needs.
func tickleOnLink(connections []Connection, variant, index int) error {
	local := connections[0].Local.Addr()
	sender, err := openSender(local, index, false)
	if err != nil {
		return err
	}
	defer sender.Close()
	for _, c := range connections {
		sender.Tickle(c, variant)
	}
	return nil
}

// Sender sends segments from one address, past the kernel's own sockets. It never blocks, and ignores peers that cannot be
// reached.
type Sender struct {
	fd    int
	index int
}

// OpenSender returns a Sender for an address that this host need not have. It needs CAP_NET_RAW.
func OpenSender(local netip.Addr) (*Sender, error) { return openSender(local, 0, true) }

func openSender(local netip.Addr, index int, mayBeForeign bool) (*Sender, error) {
	family, level, transparent := unix.AF_INET6, unix.SOL_IPV6, unix.IPV6_TRANSPARENT
	if local.Is4() {
		family, level, transparent = unix.AF_INET, unix.SOL_IP, unix.IP_TRANSPARENT
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
	if err != nil {
		return nil, fmt.Errorf("open a raw socket: %w", err)
	}
	if mayBeForeign {
		err = unix.SetsockoptInt(fd, level, transparent, 1)
	}
	if err == nil {
		err = unix.Bind(fd, socketAddress(local, index))
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("bind a raw socket to %s: %w", local, err)
	}
	return &Sender{fd: fd, index: index}, nil
}

// Close releases the socket.
func (s *Sender) Close() { unix.Close(s.fd) }

// Tickle sends one tickle ACK; see the function Tickle.
func (s *Sender) Tickle(c Connection, variant int) {
	s.Send(c, uint32(variant%2)<<31, uint32(variant/2%2)<<31, nil)
}

// Send sends a segment to the remote end. data must have an even length.
func (s *Sender) Send(c Connection, sequence, acknowledgement uint32, data []byte) {
	_ = unix.Sendto(s.fd, c.segment(sequence, acknowledgement, data), 0, socketAddress(c.Remote.Addr(), s.index))
}

func socketAddress(a netip.Addr, index int) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4()}
	}
	return &unix.SockaddrInet6{Addr: a.As16(), ZoneId: uint32(index)}
}

// segment returns a TCP segment with the flag ACK.
func (c Connection) segment(sequence, acknowledgement uint32, data []byte) []byte {
	const window = 1024
	header := make([]byte, minHeaderSize)
	binary.BigEndian.PutUint16(header[0:], c.Local.Port())
	binary.BigEndian.PutUint16(header[2:], c.Remote.Port())
	binary.BigEndian.PutUint32(header[4:], sequence)
	binary.BigEndian.PutUint32(header[8:], acknowledgement)
	header[12] = minHeaderSize / 4 << 4
	header[13] = flagACK
	binary.BigEndian.PutUint16(header[14:], window)
	segment := append(header, data...)
	// The pseudo-headers of IPv4 and IPv6 differ only in order and padding, which do not affect the sum.
	length := binary.BigEndian.AppendUint16([]byte{0, unix.IPPROTO_TCP}, uint16(len(segment)))
	covered := slices.Concat(c.Local.Addr().AsSlice(), c.Remote.Addr().AsSlice(), length, segment)
	binary.BigEndian.PutUint16(segment[16:], network.Checksum(covered))
	return segment
}
