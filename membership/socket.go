package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// socket is the UDP socket of one link, bound to this node's address on it.
type socket struct {
	conn *net.UDPConn
	raw  syscall.RawConn

	addr     netip.AddrPort
	link     atomic.Int32 // its number may change
	reading  sync.Once
	listener net.Listener // for guests; may be nil
}

// close returns when the address is free.
func (s *socket) close() {
	s.conn.Close()
	if s.listener != nil {
		s.listener.Close()
	}
}

// socketBuffer is the requested size of both socket buffers. It holds a burst that
// arrives while this process is not scheduled.
const socketBuffer = 1 << 20

func listenUDP(ctx context.Context, at netip.AddrPort) (*socket, error) {
	// No SO_REUSEADDR: on UDP it would let a second daemon take our packets. A
	// killed daemon's address is free at once without it.
	var config net.ListenConfig
	family := "udp6"
	if at.Addr().Is4() {
		family = "udp4" // with "udp", 0.0.0.0 would get a socket of IPv6
	}
	packet, err := config.ListenPacket(ctx, family, at.String())
	if err != nil {
		return nil, err
	}
	conn := packet.(*net.UDPConn)
	raw, err := conn.SyscallConn()
	if err != nil {
		conn.Close()
		return nil, err
	}
	_ = raw.Control(func(fd uintptr) {
		// The FORCE forms exceed net.core.*mem_max and need CAP_NET_ADMIN; the
		// others are capped.
		if unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, socketBuffer) != nil {
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, socketBuffer)
		}
		if unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, socketBuffer) != nil {
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, socketBuffer)
		}
	})
	return &socket{conn: conn, raw: raw, addr: at}, nil
}

// send tries once and never waits. An error means only that this copy did not
// leave: the link may be down, its queue full, the address gone.
func (s *socket) send(data []byte, to netip.AddrPort) error { return s.sendTo(data, to, false) }

// sendUnfragmented is like send, but forbids fragmentation.
func (s *socket) sendUnfragmented(data []byte, to netip.AddrPort) error {
	return s.sendTo(data, to, true)
}

func (s *socket) sendTo(data []byte, to netip.AddrPort, unfragmented bool) error {
	var sendErr error
	err := s.raw.Write(func(fd uintptr) bool {
		if unfragmented {
			undo := dontFragment(int(fd), to.Addr().Is4())
			defer undo()
		}
		sendErr = sendDatagram(fd, data, to)
		return true // one attempt: never wait for the socket
	})
	return cmp.Or(err, sendErr)
}

// receive waits for a datagram.
func (s *socket) receive(b []byte) (n int, from netip.AddrPort, err error) {
	var receiveErr error
	err = s.raw.Read(func(fd uintptr) bool {
		n, from, receiveErr = receiveDatagram(fd, b)
		return !errors.Is(receiveErr, unix.EAGAIN)
	})
	return n, from, cmp.Or(err, receiveErr)
}

// dontFragment forbids fragmentation on the socket until undo is called. Writers
// are serialised, so no other packet is affected.
func dontFragment(fd int, is4 bool) (undo func()) {
	level := unix.IPPROTO_IPV6
	option := unix.IPV6_MTU_DISCOVER
	value := unix.IPV6_PMTUDISC_PROBE
	if is4 {
		level = unix.IPPROTO_IP
		option = unix.IP_MTU_DISCOVER
		value = unix.IP_PMTUDISC_PROBE
	}
	previous, err := unix.GetsockoptInt(fd, level, option)
	if err != nil || unix.SetsockoptInt(fd, level, option, value) != nil {
		return func() {}
	}
	return func() { _ = unix.SetsockoptInt(fd, level, option, previous) }
}

// drain discards the datagrams queued in the kernel.
func (s *socket) drain() (dropped int) {
	// Control, not Read: the reader is waiting inside Read and holds its lock.
	_ = s.raw.Control(func(fd uintptr) {
		var b [1]byte // the rest of each datagram is cut off
		for dropped < 1<<16 {
			if _, _, err := receiveDatagram(fd, b[:]); err != nil {
				return
			}
			dropped++
		}
	})
	return dropped
}

// isTransientBindError reports whether a failed bind may succeed without anybody changing
// the configuration: the address does not exist yet, or is tentative, or
// another process is about to give it up.
func isTransientBindError(err error) bool {
	for _, e := range []error{unix.EADDRNOTAVAIL, unix.EADDRINUSE, unix.ENODEV, unix.ENETDOWN, unix.ENETUNREACH} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

func bindAdvice(err error, at netip.AddrPort) string {
	switch {
	case errors.Is(err, unix.EADDRINUSE):
		return fmt.Sprintf("another process is using port %d on this address", at.Port())
	case errors.Is(err, unix.EADDRNOTAVAIL):
		return "no local interface has this address"
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM):
		return "permission denied: ports below 1024 require root or CAP_NET_BIND_SERVICE"
	}
	return err.Error()
}
