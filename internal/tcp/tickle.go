package tcp

import (
	"encoding/binary"
	"net"
	"slices"

	"golang.org/x/sys/unix"

	"haven/internal/network"
)

// Tickle sends the remote end an acknowledgement that is out of sequence. The peer replies with its true
// sequence numbers (RFC 9293, 3.10.7.4). If this host does not know the connection, its kernel then resets it,
// and the peer reconnects without waiting for a timeout. A live connection is not affected.
//
// It needs CAP_NET_RAW, and fails if this host does not have the local address.
func (c Connection) Tickle() error {
	local := c.Local.Addr().AsSlice()
	remote := c.Remote.Addr().AsSlice()
	conn, err := net.DialIP("ip:tcp", &net.IPAddr{IP: local}, &net.IPAddr{IP: remote})
	if err != nil {
		return err
	}
	defer conn.Close()

	const (
		headerSize = 20
		flagACK    = 0x10
		window     = 1024
	)
	header := make([]byte, headerSize)
	binary.BigEndian.PutUint16(header[0:], c.Local.Port())
	binary.BigEndian.PutUint16(header[2:], c.Remote.Port())
	header[12] = headerSize / 4 << 4
	header[13] = flagACK
	binary.BigEndian.PutUint16(header[14:], window)
	// The pseudo-headers of IPv4 and IPv6 differ only in order and padding, which do not affect the sum.
	covered := slices.Concat(local, remote, []byte{0, unix.IPPROTO_TCP, 0, headerSize}, header)
	binary.BigEndian.PutUint16(header[16:], network.Checksum(covered))

	_, err = conn.Write(header)
	return err
}
