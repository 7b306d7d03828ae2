package rawnetlink

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Subscribe makes the socket receive those events of the multicast groups that pass the filter (socket(7),
// SO_ATTACH_FILTER). Such a socket must not be used for requests.
func (s *Socket) Subscribe(filter []bpf.Instruction, groups ...int) error {
	raw, err := bpf.Assemble(filter)
	if err != nil {
		return fmt.Errorf("assemble the filter for netlink events: %w", err)
	}
	code := make([]unix.SockFilter, len(raw))
	for i, r := range raw {
		code[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}

	program := &unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	if err := unix.SetsockoptSockFprog(s.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, program); err != nil {
		return fmt.Errorf("attach the filter for netlink events: %w", err)
	}
	for _, group := range groups {
		if err := unix.SetsockoptInt(s.fd, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, group); err != nil {
			return fmt.Errorf("subscribe to netlink events: %w", err)
		}
	}
	return nil
}

// SetQueueSize sets the size of the kernel's queue, in bytes. Without CAP_NET_ADMIN, net.core.rmem_max limits the size.
func (s *Socket) SetQueueSize(size int) {
	if err := unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size); err != nil {
		_ = unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, size) // a short queue only loses events sooner
	}
}

// Receive returns the next events, or nil if none waits. It never blocks. The events are valid until the next call.
// After ErrOverrun the kernel queues no event until the queue has been emptied.
func (s *Socket) Receive() ([]syscall.NetlinkMessage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.receive()
}

// Poller returns a duplicate of the socket, on which the caller can wait for events without receiving them. The caller
// closes the duplicate.
func (s *Socket) Poller() (*os.File, error) {
	fd, err := unix.FcntlInt(uintptr(s.fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("duplicate a netlink socket: %w", err)
	}
	return os.NewFile(uintptr(fd), "netlink events"), nil
}
