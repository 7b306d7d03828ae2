// Package rawnetlink is the one socket for netlink(7) messages that Haven builds itself, on the package nl of
// vishvananda/netlink.
//
// Use a netlink.Handle wherever it can do the job. Each caller of this package says which feature the library lacks,
// or which benchmark shows the need.
package rawnetlink

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

var (
	// ErrOverrun means that the socket's queue was full, so that the kernel has dropped messages.
	ErrOverrun = errors.New("the kernel has dropped netlink messages")
	// ErrNoReply means that the kernel has neither answered nor acknowledged a request.
	ErrNoReply = errors.New("the kernel has not replied")
)

// Socket is a netlink socket. It is safe for concurrent use. The kernel handles requests and queues its replies within
// the call that sends them, so no method waits for a reply.
type Socket struct {
	port uint32

	mu       sync.Mutex // held from a request to its last reply
	fd       int        // -1 after Close
	sequence uint32     // of the last request
	in, out  []byte
}

// Open opens a socket for a protocol, such as NETLINK_ROUTE, in a network namespace; netns.None() is that of the
// calling thread.
func Open(protocol int, namespace netns.NsHandle) (*Socket, error) {
	original, err := nl.GetNetlinkSocketAt(namespace, netns.None(), protocol)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	defer original.Close()
	port, err := original.GetPid()
	if err != nil {
		return nil, fmt.Errorf("read the address of a netlink socket: %w", err)
	}
	// The original is in Go's poller, so each reply would wake another thread.
	fd, err := unix.FcntlInt(uintptr(original.GetFd()), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("duplicate a netlink socket: %w", err)
	}
	return &Socket{port: port, fd: fd, in: make([]byte, nl.RECEIVE_BUFFER_SIZE)}, nil
}

// Close closes the socket, after the request that is in progress. It does nothing for nil.
func (s *Socket) Close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	unix.Close(s.fd)
	s.fd = -1
}

// Port returns the socket's address, which the kernel puts into the events that its requests cause.
func (s *Socket) Port() uint32 { return s.port }

// FilterDumps makes the kernel apply the filters in the header of a dump request (NETLINK_GET_STRICT_CHK). Kernels
// before 4.20 ignore the filters, so the caller must filter too.
func (s *Socket) FilterDumps() {
	_ = unix.SetsockoptInt(s.fd, unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1)
}

// Execute sends a request, and passes the body of each reply to the function each, until each returns false. each may
// be nil, and must not keep the body. A request without a reply needs NLM_F_ACK. The kernel's refusal is a unix.Errno;
// a dump may also fail with nl.ErrDumpInterrupted.
func (s *Socket) Execute(request *nl.NetlinkRequest, each func(body []byte) bool) error {
	body := request.Serialize()[unix.SizeofNlMsghdr:]
	result := ErrNoReply
	interrupted := false
	wanted := each != nil
	err := s.exchange(request.Type, request.Flags, 1,
		func(b []byte, _ int) []byte { return append(b, body...) },
		func(_ int, m syscall.NetlinkMessage) {
			interrupted = interrupted || m.Header.Flags&unix.NLM_F_DUMP_INTR != 0
			if m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR {
				result = refusal(m)
				return
			}
			if m.Header.Flags&unix.NLM_F_MULTI == 0 {
				result = nil
			}
			if wanted {
				wanted = each(m.Data)
			}
		})
	if err == nil && interrupted {
		return nl.ErrDumpInterrupted
	}
	return cmp.Or(err, result)
}

// MaxBatch is the largest number of requests in a Batch. If all are refused, the errors still fit into the queue.
const MaxBatch = 100

// Batch sends n requests of one type with one system call, and allocates nothing while they succeed. appendBody appends
// what follows the header of the i-th request. refused is called for each request that the kernel refuses.
func (s *Socket) Batch(
	kind, flags uint16, n int, appendBody func(b []byte, i int) []byte, refused func(i int, err error),
) error {
	return s.exchange(kind, flags, n, appendBody, func(i int, m syscall.NetlinkMessage) {
		if m.Header.Type == unix.NLMSG_ERROR {
			refused(i, refusal(m))
		}
	})
}

// refusal returns the error in a message of the type NLMSG_ERROR or NLMSG_DONE, or nil.
func refusal(m syscall.NetlinkMessage) error {
	if code := int32(Uint32(m.Data)); code != 0 {
		return unix.Errno(-code)
	}
	return nil
}

// exchange sends n requests in one datagram, and passes each reply on with the position of its request.
func (s *Socket) exchange(
	kind, flags uint16, n int, appendBody func([]byte, int) []byte, reply func(int, syscall.NetlinkMessage),
) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.sequence + 1
	s.sequence += uint32(n)
	s.out = s.out[:0]
	for i := range n {
		start := len(s.out)
		s.out = append(s.out, make([]byte, unix.SizeofNlMsghdr)...)
		s.out = appendBody(s.out, i)
		header := s.out[start:]
		binary.NativeEndian.PutUint32(header, uint32(len(header)))
		binary.NativeEndian.PutUint16(header[4:], kind)
		binary.NativeEndian.PutUint16(header[6:], flags|unix.NLM_F_REQUEST)
		binary.NativeEndian.PutUint32(header[8:], first+uint32(i))
	}
	if _, err := unix.Write(s.fd, s.out); err != nil {
		return err
	}

	var overrun error
	for {
		replies, err := s.receive()
		switch {
		case errors.Is(err, ErrOverrun):
			overrun = err // keep reading: the kernel queues replies again only once the queue is empty
		case err != nil:
			return err
		case replies == nil:
			return overrun
		}
		for _, m := range replies {
			if i := m.Header.Seq - first; i < uint32(n) {
				reply(int(i), m)
			}
		}
	}
}

// receive returns the messages of the next datagram, or nil if none waits. They are valid until the next call.
func (s *Socket) receive() ([]syscall.NetlinkMessage, error) {
	n, err := unix.Read(s.fd, s.in)
	switch {
	case errors.Is(err, unix.EAGAIN):
		return nil, nil
	case errors.Is(err, unix.ENOBUFS), n == len(s.in): // a full buffer means truncation
		return nil, ErrOverrun
	case err != nil:
		return nil, err
	}
	aligned := (n + unix.NLMSG_ALIGNTO - 1) &^ (unix.NLMSG_ALIGNTO - 1)
	return syscall.ParseNetlinkMessage(s.in[:aligned])
}

// Attributes returns the values of the attributes in b by their type, without the flag bits.
func Attributes(b []byte) (map[uint16][]byte, error) {
	if len(b)%unix.NLA_ALIGNTO != 0 { // nl.ParseRouteAttr would panic
		return nil, fmt.Errorf("netlink attributes of %d bytes are truncated", len(b))
	}
	list, err := nl.ParseRouteAttr(b)
	if err != nil {
		return nil, fmt.Errorf("read netlink attributes: %w", err)
	}
	values := make(map[uint16][]byte, len(list))
	for _, a := range list {
		values[a.Attr.Type&nl.NLA_TYPE_MASK] = a.Value
	}
	return values, nil
}

// Uint32 returns the value of an attribute of 32 bits, or 0 for one that is missing or too short.
func Uint32(value []byte) uint32 {
	if len(value) < 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(value)
}
