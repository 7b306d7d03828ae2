package membership

import (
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
	ops  sync.Pool

	addr     netip.AddrPort
	link     atomic.Int32 // the number of the socket's link, which may change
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
	// No SO_REUSEADDR: on UDP it would let a second daemon take our packets. A killed daemon's address is free at once
	// even without that option.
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
	s := &socket{conn: conn, raw: raw, addr: at}
	s.ops.New = func() any {
		op := new(sendOperation)
		op.attempt = op.send
		return op
	}
	return s, nil
}

// sendOperation holds what one sendto(2) needs, so that sending allocates nothing.
type sendOperation struct {
	data         []byte
	v4           unix.SockaddrInet4
	v6           unix.SockaddrInet6
	is4          bool
	unfragmented bool // do not fragment
	err          error
	attempt      func(fd uintptr) bool
}

func (op *sendOperation) send(fd uintptr) bool {
	if op.unfragmented {
		undo := dontFragment(int(fd), op.is4)
		defer undo()
	}
	if op.is4 {
		op.err = unix.Sendto(int(fd), op.data, unix.MSG_DONTWAIT, &op.v4)
	} else {
		op.err = unix.Sendto(int(fd), op.data, unix.MSG_DONTWAIT, &op.v6)
	}
	return true // one attempt: never wait for the socket
}

// send tries once and never waits. An error means only that this copy did not
// leave: the link may be down, its queue full, the address gone.
func (s *socket) send(data []byte, to netip.AddrPort) error { return s.sendTo(data, to, false) }

// sendUnfragmented is like send, but forbids fragmentation.
func (s *socket) sendUnfragmented(data []byte, to netip.AddrPort) error {
	return s.sendTo(data, to, true)
}

func (s *socket) sendTo(data []byte, to netip.AddrPort, unfragmented bool) error {
	op := s.ops.Get().(*sendOperation)
	defer s.ops.Put(op)
	op.data = data
	op.unfragmented = unfragmented
	op.err = nil
	op.is4 = to.Addr().Is4()
	if op.is4 {
		op.v4.Addr = to.Addr().As4()
		op.v4.Port = int(to.Port())
	} else {
		op.v6.Addr = to.Addr().As16()
		op.v6.Port = int(to.Port())
	}
	err := s.raw.Write(op.attempt)
	op.data = nil
	if err != nil {
		return err
	}
	return op.err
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
			if _, _, err := unix.Recvfrom(int(fd), b[:], unix.MSG_DONTWAIT); err != nil {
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
