package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"sync"

	"golang.org/x/sys/unix"
)

var native = binary.NativeEndian

// socket is an rtnetlink socket. The kernel handles requests and queues its replies within the call that
// sends them, so nothing here waits for a reply.
type socket struct {
	fd   int
	port uint32

	mu       sync.Mutex // held from a request to its last reply
	sequence uint32     // of the last request
	in, out  []byte
}

var (
	errOverrun     = errors.New("the kernel has dropped netlink messages")
	errInterrupted = errors.New("a change has interrupted the dump")
	errNoReply     = errors.New("the kernel has not replied")
)

func openSocket() (*socket, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink socket: %w", err)
	}
	var bound unix.Sockaddr
	err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
	if err == nil {
		bound, err = unix.Getsockname(fd)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("bind netlink socket: %w", err)
	}
	return &socket{fd: fd, port: bound.(*unix.SockaddrNetlink).Pid, in: make([]byte, 64<<10)}, nil
}

func (s *socket) close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	unix.Close(s.fd)
	s.fd = -1
}

// receive returns the next datagram, which is valid until the next call, or nil if none waits.
func (s *socket) receive() ([]byte, error) {
	n, err := unix.Read(s.fd, s.in)
	switch {
	case errors.Is(err, unix.EAGAIN):
		return nil, nil
	case errors.Is(err, unix.ENOBUFS), n == len(s.in): // a full buffer means truncation
		return nil, errOverrun
	case err != nil:
		return nil, err
	default:
		return s.in[:n], nil
	}
}

// put appends a request to those that flush sends. body appends all that follows the header.
func (s *socket) put(kind, flags uint16, body func([]byte) []byte) {
	start := len(s.out)
	s.sequence++
	s.out = body(append(s.out, make([]byte, unix.SizeofNlMsghdr)...))
	header := s.out[start:]
	native.PutUint32(header, uint32(len(header)))
	native.PutUint16(header[4:], kind)
	native.PutUint16(header[6:], flags|unix.NLM_F_REQUEST)
	native.PutUint32(header[8:], s.sequence)
}

// flush sends the last n requests in one datagram. It passes each reply on, with the position of its request.
// A change that succeeds has no reply.
func (s *socket) flush(n int, reply func(i int, m message)) error {
	_, err := unix.Write(s.fd, s.out)
	s.out = s.out[:0]
	first := s.sequence - uint32(n) + 1
	var overrun error
	for err == nil {
		var b []byte
		b, err = s.receive()
		if errors.Is(err, errOverrun) {
			// Keep reading: the kernel queues replies again only once the queue is empty.
			overrun = err
			err = nil
		} else if b == nil {
			break
		}
		for m := range messages(b) {
			if i := m.sequence - first; i < uint32(n) {
				reply(int(i), m)
			}
		}
	}
	return errors.Join(err, overrun)
}

// dump calls entry for each entry of one of the kernel's tables.
func (s *socket) dump(kind uint16, query []byte, entry func(message)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put(kind, unix.NLM_F_DUMP, func(b []byte) []byte { return append(b, query...) })
	result := errNoReply
	interrupted := false
	err := s.flush(1, func(_ int, m message) {
		interrupted = interrupted || m.flags&unix.NLM_F_DUMP_INTR != 0
		if m.kind == unix.NLMSG_DONE || m.kind == unix.NLMSG_ERROR {
			result = m.errno()
		} else {
			entry(m)
		}
	})
	switch {
	case err != nil:
		return err
	case interrupted:
		return errInterrupted
	}
	return result
}

// message is a netlink message (netlink(7)).
type message struct {
	kind, flags uint16
	sequence    uint32
	body        []byte
}

func messages(b []byte) iter.Seq[message] {
	return func(yield func(message) bool) {
		for rest := b; len(rest) >= unix.SizeofNlMsghdr; {
			n := int(native.Uint32(rest))
			if n < unix.SizeofNlMsghdr || n > len(rest) {
				return
			}
			m := message{
				kind:     native.Uint16(rest[4:]),
				flags:    native.Uint16(rest[6:]),
				sequence: native.Uint32(rest[8:]),
				body:     rest[unix.SizeofNlMsghdr:n],
			}
			if !yield(m) {
				return
			}
			rest = rest[min(align(n), len(rest)):]
		}
	}
}

// errno returns the error in a message of the kind NLMSG_ERROR or NLMSG_DONE, or nil.
func (m message) errno() error {
	if code := int32(parseUint32(m.body)); code != 0 {
		return unix.Errno(-code)
	}
	return nil
}

func attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for rest := b; len(rest) >= unix.SizeofRtAttr; {
			n := int(native.Uint16(rest))
			if n < unix.SizeofRtAttr || n > len(rest) {
				return
			}
			kind := native.Uint16(rest[2:]) &^ unix.NLA_F_NESTED
			if !yield(kind, rest[unix.SizeofRtAttr:n]) {
				return
			}
			rest = rest[min(align(n), len(rest)):]
		}
	}
}

func align(n int) int { return (n + 3) &^ 3 }

func parseUint32(b []byte) uint32 {
	if len(b) < 4 {
		return 0
	}
	return native.Uint32(b)
}

func parseIP(b []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(b)
	return a
}

func family(a netip.Addr) byte {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func appendAttribute(b []byte, kind uint16, value []byte) []byte {
	b = native.AppendUint16(b, uint16(unix.SizeofRtAttr+len(value)))
	b = native.AppendUint16(b, kind)
	b = append(b, value...)
	padding := align(len(value)) - len(value)
	return append(b, make([]byte, padding)...)
}

// appendUint32 appends an attribute, unless its value is zero.
func appendUint32(b []byte, kind uint16, value uint32) []byte {
	if value == 0 {
		return b
	}
	var v [4]byte
	native.PutUint32(v[:], value)
	return appendAttribute(b, kind, v[:])
}

// appendIP appends an attribute, unless its value is the zero Addr.
func appendIP(b []byte, kind uint16, a netip.Addr) []byte {
	if !a.IsValid() {
		return b
	}
	v := a.As16()
	return appendAttribute(b, kind, v[16-a.BitLen()/8:])
}
