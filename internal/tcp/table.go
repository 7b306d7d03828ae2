// Package tcp lists this host's TCP connections, destroys its sockets, and wakes the peers of connections that
// another host has left behind.
//
// It builds its own sock_diag(7) messages: package netlink can neither filter a dump in the kernel nor
// destroy an IPv6 socket.
package tcp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/internal/rawnetlink"
)

// Connection is the two ends of a TCP connection. IPv4 addresses are not mapped into IPv6.
type Connection struct {
	Local, Remote netip.AddrPort
}

// Socket is this host's end of a connection.
type Socket struct {
	Connection
	Inode     uint64 // as in the links of /proc/PID/fd; 0: no process has the socket
	Interface int    // index of the interface that the socket is bound to; 0: none

	// HasFinished means that the socket is HalfClosed.
	HasFinished bool
	// Output is set only by a Table with WithOutput.
	Output Output

	family uint8
	id     socketID
}

// Cookie tells a socket from all others until the next boot. It is zero for the zero Socket.
func (s Socket) Cookie() uint64 { return binary.NativeEndian.Uint64(s.id[40:]) }

// Output describes what a socket has sent.
type Output struct {
	Acknowledged uint64        // bytes
	Queued       uint32        // bytes that are unsent or unacknowledged
	SegmentSize  uint32        // bytes
	Idle         time.Duration // since data was last sent
}

// States is a set of TCP states.
type States uint32

const (
	// Connected are the states after the handshake in which the peer may still wait for data.
	Connected States = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_CLOSE_WAIT
	// Open also has the states of the handshake.
	Open = Connected | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_SYN_RECV
	// Listening is the state of a socket that accepts connections. Its local address may be unspecified.
	Listening States = 1 << unix.BPF_TCP_LISTEN
	// HalfClosed is the state in which this end has finished, and the peer may still send.
	HalfClosed States = 1 << unix.BPF_TCP_FIN_WAIT2
	// Closing are the states in which both ends have closed, and an acknowledgement is outstanding.
	Closing States = 1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING
)

// NFSPort is the port whose connections should not be reset. NFS clients retransmit their requests anyway, whereas after
// a reset they back off for seconds before they reconnect.
const NFSPort = 2049

// Table is the kernel's table of TCP sockets. No request waits for a reply.
type Table struct {
	// WithOutput has Each fill in Socket.Output, which costs time.
	WithOutput bool
	// WithRedirected has EachServed also list, as their clients see them, the connections that NAT leads to another port or
	// address of this host. That costs a pass over the connection tracking.
	WithRedirected bool

	socket *rawnetlink.Socket
}

// OpenTable opens the table. The error is EPROTONOSUPPORT if the kernel has no sock_diag.
func OpenTable() (*Table, error) {
	s, err := rawnetlink.Open(unix.NETLINK_INET_DIAG, netns.None())
	if err != nil {
		return nil, fmt.Errorf("list connections: %w", err)
	}
	return &Table{socket: s}, nil
}

// Close releases the table.
func (t *Table) Close() { t.socket.Close() }

// Each calls visit for the sockets in the given states that have one of the local addresses, which need no longer
// exist. If visit returns false, the rest of that address family is skipped.
func (t *Table) Each(local []netip.Addr, states States, visit func(Socket) bool) error {
	wanted := map[netip.Addr]bool{}
	byFamily := map[uint8][]netip.Addr{}
	for _, a := range local {
		wanted[a] = true
		// An IPv6 socket accepts IPv4 too.
		byFamily[unix.AF_INET6] = append(byFamily[unix.AF_INET6], netip.AddrFrom16(a.As16()))
		if a.Is4() {
			byFamily[unix.AF_INET] = append(byFamily[unix.AF_INET], a)
		}
	}

	for family, addresses := range byFamily {
		req := diagRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, family, states, socketID{}, t.WithOutput)
		req.AddRawData(localAddressFilter(family, commonPrefix(addresses)))
		err := t.socket.Execute(req, func(message []byte) bool {
			s, ok := parseSocket(message)
			if !ok || !wanted[s.Local.Addr()] {
				return true
			}
			if t.WithOutput {
				s.Output = parseOutput(message)
			}
			return visit(s)
		})
		if err != nil && !errors.Is(err, nl.ErrDumpInterrupted) {
			return fmt.Errorf("list connections: %w", err)
		}
	}
	return nil
}

// Destroy aborts a socket, as ss --kill does, unless it is gone already. The peer gets a reset if this host
// still has the local address. The error is EOPNOTSUPP without CONFIG_INET_DIAG_DESTROY.
func (t *Table) Destroy(s Socket) error {
	err := t.socket.Execute(diagRequest(nl.SOCK_DESTROY, unix.NLM_F_ACK, s.family, Open|Closing, s.id, false), nil)
	if err == nil || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE) {
		return nil
	}
	return fmt.Errorf("reset a connection to %s: %w", s.Local.Addr(), err)
}

// List returns the sockets that Table.Each would visit.
func List(local []netip.Addr, states States) (found []Socket, err error) {
	t, err := OpenTable()
	if err != nil {
		return nil, err
	}
	defer t.Close()
	err = t.Each(local, states, func(s Socket) bool {
		found = append(found, s)
		return true
	})
	return found, err
}

// Reset destroys the chosen ones of the sockets that List returns. It returns their number, also after an error.
func Reset(local []netip.Addr, states States, isChosen func(Socket) bool) (count int, err error) {
	found, err := List(local, states)
	if err != nil {
		return 0, err
	}
	t, err := OpenTable()
	if err != nil {
		return 0, err
	}
	defer t.Close()
	for _, s := range found {
		if !isChosen(s) {
			continue
		}
		if err := t.Destroy(s); err != nil {
			return count, err
		}
		count++
	}
	return count, nil
}

// socketID is the kernel's struct inet_diag_sockid.
type socketID [48]byte

// parseSocket parses a struct inet_diag_msg.
func parseSocket(message []byte) (Socket, bool) {
	const inodeOffset = 4 + len(socketID{}) + 16
	if len(message) < inodeOffset+4 {
		return Socket{}, false
	}
	s := Socket{family: message[0], id: socketID(message[4:])}
	end := func(address, port []byte) netip.AddrPort {
		a := netip.AddrFrom16([16]byte(address)).Unmap()
		if s.family == unix.AF_INET {
			a = netip.AddrFrom4([4]byte(address))
		}
		return netip.AddrPortFrom(a, binary.BigEndian.Uint16(port))
	}
	s.Local = end(s.id[4:], s.id[0:])
	s.Remote = end(s.id[20:], s.id[2:])
	s.HasFinished = 1<<message[1] == HalfClosed
	s.Interface = int(binary.NativeEndian.Uint32(s.id[36:]))
	s.Inode = uint64(binary.NativeEndian.Uint32(message[inodeOffset:]))
	return s, true
}

// infoAttribute is INET_DIAG_INFO, which has a struct tcp_info.
const infoAttribute = 2

// parseOutput returns zero if the struct inet_diag_msg has no infoAttribute.
func parseOutput(message []byte) Output {
	const queueOffset, messageSize = 4 + len(socketID{}) + 8, 4 + len(socketID{}) + 20
	attributes, _ := rawnetlink.Attributes(message[messageSize:])
	var layout unix.TCPInfo
	info := attributes[infoAttribute]
	if uintptr(len(info)) < unsafe.Offsetof(layout.Bytes_received) {
		return Output{}
	}
	return Output{
		Acknowledged: binary.NativeEndian.Uint64(info[unsafe.Offsetof(layout.Bytes_acked):]),
		Queued:       binary.NativeEndian.Uint32(message[queueOffset:]),
		SegmentSize:  binary.NativeEndian.Uint32(info[unsafe.Offsetof(layout.Snd_mss):]),
		Idle:         time.Duration(binary.NativeEndian.Uint32(info[unsafe.Offsetof(layout.Last_data_sent):])) * time.Millisecond,
	}
}

// commonPrefix returns the smallest network with all the addresses, which are of one family.
func commonPrefix(addresses []netip.Addr) netip.Prefix {
	p := netip.PrefixFrom(addresses[0], addresses[0].BitLen())
	for _, a := range addresses {
		for !p.Contains(a) {
			p = netip.PrefixFrom(p.Addr(), p.Bits()-1)
		}
	}
	return p
}

// diagRequest is a request with a struct inet_diag_req_v2.
func diagRequest(kind, flags int, family uint8, states States, id socketID, withInfo bool) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(kind, flags)
	body := []byte{family, unix.IPPROTO_TCP, 0, 0}
	if withInfo {
		body[2] = 1 << (infoAttribute - 1)
	}
	body = binary.NativeEndian.AppendUint32(body, uint32(states))
	body = append(body, id[:]...)
	req.AddRawData(body)
	return req
}

// localAddressFilter returns the attribute that makes the kernel list only sockets with a local address in p:
// a struct inet_diag_bc_op with its inet_diag_hostcond. A jump beyond the end rejects a socket.
func localAddressFilter(family uint8, p netip.Prefix) []byte {
	const (
		requestBytecode = 1 // INET_DIAG_REQ_BYTECODE
		sourceCondition = 7 // INET_DIAG_BC_S_COND
	)
	address := p.Addr().AsSlice()
	size := 12 + len(address)
	b := binary.NativeEndian.AppendUint16([]byte{sourceCondition, byte(size)}, uint16(size+4))
	b = append(b, family, byte(p.Bits()), 0, 0, 0xff, 0xff, 0xff, 0xff) // any port
	return nl.NewRtAttr(requestBytecode, append(b, address...)).Serialize()
}

// EachServed calls visit for the connections to the addresses that depend on this host: its sockets in the given states,
// and those of IPVS and of containers. It may stop once visit returns false. After an error the list is incomplete.
func (t *Table) EachServed(addresses []netip.Addr, states States, visit func(Connection) bool) error {
	visitForwarded := func(c Connection) bool { return !slices.Contains(addresses, c.Local.Addr()) || visit(c) }
	return errors.Join(
		t.Each(addresses, states, func(s Socket) bool { return visit(s.Connection) }),
		EachIPVS(visitForwarded),
		t.eachPublished(addresses, states, visitForwarded),
	)
}
