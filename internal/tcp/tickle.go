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
	family := unix.AF_INET6
	if local.Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
	if err != nil {
		return fmt.Errorf("open a raw socket: %w", err)
	}
	defer unix.Close(fd)
	if err := unix.Bind(fd, socketAddress(local, index)); err != nil {
		return fmt.Errorf("bind a raw socket to %s: %w", local, err)
	}
	for _, c := range connections {
		_ = unix.Sendto(fd, c.tickleSegment(variant), 0, socketAddress(c.Remote.Addr(), index))
	}
	return nil
}

func socketAddress(a netip.Addr, index int) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4()}
	}
	return &unix.SockaddrInet6{Addr: a.As16(), ZoneId: uint32(index)}
}

// tickleSegment returns the TCP header of a tickle ACK.
func (c Connection) tickleSegment(variant int) []byte {
	const (
		headerSize = 20
		flagACK    = 0x10
		window     = 1024
	)
	header := make([]byte, headerSize)
	binary.BigEndian.PutUint16(header[0:], c.Local.Port())
	binary.BigEndian.PutUint16(header[2:], c.Remote.Port())
	binary.BigEndian.PutUint32(header[4:], uint32(variant%2)<<31)
	binary.BigEndian.PutUint32(header[8:], uint32(variant/2%2)<<31)
	header[12] = headerSize / 4 << 4
	header[13] = flagACK
	binary.BigEndian.PutUint16(header[14:], window)
	// The pseudo-headers of IPv4 and IPv6 differ only in order and padding, which do not affect the sum.
	covered := slices.Concat(c.Local.Addr().AsSlice(), c.Remote.Addr().AsSlice(), []byte{0, unix.IPPROTO_TCP, 0, headerSize}, header)
	binary.BigEndian.PutUint16(header[16:], network.Checksum(covered))
	return header
}
