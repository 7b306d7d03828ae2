package address

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
)

// A client that waits for an answer sends nothing, so it would never learn that its connection has
// ended with the address. A stop therefore resets the TCP connections, as ss --kill does; see sock_diag(7).

const (
	// maxResets limits the resets of one pass, and so the delay of a move, to about 0.1 s.
	maxResets = 10_000
	// nfsPort is exempt from resets. NFS clients retransmit their requests anyway, whereas after a reset
	// they back off for seconds before they reconnect.
	nfsPort = 2049
	// openStates are the TCP states in which the peer may still wait for data.
	openStates = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_SYN_RECV |
		1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_CLOSE_WAIT
)

// resetConnections resets the connections of an address on the interface with that index, unless they
// can survive the stop. The caller must remove the address next, because it may no longer receive
// packets. It must not be called if the node also has the address on another interface.
func (a *Agent) resetConnections(c *agents.Call, s Spec, index int) {
	if c.Restart || s.RealServer || slices.ContainsFunc(c.Earlier, isRealServer) {
		return // the address returns at once, or moves to lo and gets its packets from the new director
	}
	x := a.resetter.reset(s.Addr, index)
	if c.Log == nil {
		return
	}
	switch {
	case x.err != nil:
		c.Log.Warn("cannot reset the connections to an address; clients that wait for an answer notice the move only by their own timeout",
			"group", c.Group, "resource", c.Resource.Name, "error", x.err)
	case x.count > 0:
		c.Log.Info("reset the connections to an address that leaves",
			"group", c.Group, "resource", c.Resource.Name, "connections", x.count)
	}
}

func isRealServer(r config.Resource) bool { return r.Agent == "realserver" }

// noLocalRoute describes an address that an unfinished stop has left behind.
const noLocalRoute = "it receives nothing, because a stop that did not finish has removed its local route"

// isLocalRouteMissing reports whether an unfinished stop has removed the address's local route. Once the route
// has been seen, it is not queried again: policy rules can hide it, and a new IPv6 address gets it with a delay.
func (k kernel) isLocalRouteMissing(x *address, ours []network.Address) (bool, error) {
	if len(ours) != 1 || x.snapshot().hasLocalRoute {
		return false, nil
	}
	l := k.Interface(ours[0].Index)
	if l.Problem() != "" {
		return false, nil
	}
	r, _, err := k.RouteTo(network.Flow{To: x.Addr, Index: l.Index})
	if err != nil {
		return false, err
	}
	if r.Type != unix.RTN_LOCAL {
		return k.Unchanged(l), nil // an interface that has just gone down has no routes at all
	}
	x.update(func(m *addressState) { m.hasLocalRoute = true })
	return false, nil
}

// resetter resets connections in batches. Requests that arrive during one pass over the kernel's
// connections share the next pass. The zero value is ready, and safe for concurrent use.
type resetter struct {
	mu          sync.Mutex
	waiting     []*resetRequest
	running     bool
	unsupported bool // the kernel cannot reset connections, which has been reported; only run uses it
}

// resetRequest is an address whose connections are to be reset.
type resetRequest struct {
	ip    netip.Addr
	index int
	done  chan struct{}

	closed bool // it accepts no more connections
	count  int  // of connections that were reset
	err    error
}

// reset returns when the address's connections are reset.
func (r *resetter) reset(ip netip.Addr, index int) *resetRequest {
	x := &resetRequest{ip: ip, index: index, done: make(chan struct{})}
	r.mu.Lock()
	r.waiting = append(r.waiting, x)
	if !r.running {
		r.running = true
		go r.run()
	}
	r.mu.Unlock()
	<-x.done // each request to the kernel has a deadline
	return x
}

// run processes batches until no request is waiting.
func (r *resetter) run() {
	for {
		r.mu.Lock()
		batch := r.waiting
		r.waiting = nil
		r.running = len(batch) > 0
		r.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		if !r.unsupported {
			err := resetAll(batch)
			r.unsupported = errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.ENOENT)
			if r.unsupported {
				err = fmt.Errorf("%w: it needs a kernel with CONFIG_INET_DIAG_DESTROY", err)
			}
			batch[0].err = err // reported once
		}
		for _, x := range batch {
			close(x.done)
		}
	}
}

// resetAll resets the connections of a batch of addresses.
//
// The kernel sends a reset only from an address that it still has. But a client that connects again
// at once must not reach this node, or it would wait as before. So an address that has connections
// first loses its local route, without which it can send but not receive.
func resetAll(batch []*resetRequest) error {
	k := sockets{}
	defer k.close()
	found, err := k.connections(batch)
	if err != nil || len(found) == 0 {
		return err
	}
	for _, c := range found {
		if !c.request.closed {
			c.request.closed = true
			_ = k.deleteLocalRoute(c.request) // in a VRF it is in another table; the resets are still of use
		}
	}
	found, err = k.connections(batch) // includes connections that were accepted meanwhile
	if err != nil {
		return err
	}

	for _, c := range found[:min(len(found), maxResets)] {
		req := diagRequest(nl.SOCK_DESTROY, unix.NLM_F_ACK, c.family, c.id)
		err := k.execute(unix.NETLINK_INET_DIAG, req, nil)
		switch {
		case err == nil:
			c.request.count++
		case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ESTALE):
		// The connection is already closed.
		default:
			return fmt.Errorf("reset a connection to %s: %w", c.request.ip, err)
		}
	}
	if len(found) > maxResets {
		return fmt.Errorf("only %d are reset, so as not to delay the move", maxResets)
	}
	return nil
}

// socketID is the kernel's struct inet_diag_sockid.
type socketID [48]byte

func (id *socketID) port() uint16 { return binary.BigEndian.Uint16(id[:]) }
func (id *socketID) index() int   { return int(binary.NativeEndian.Uint32(id[36:])) }

func (id *socketID) local(family uint8) netip.Addr {
	if family == unix.AF_INET {
		return netip.AddrFrom4([4]byte(id[4:]))
	}
	return netip.AddrFrom16([16]byte(id[4:])).Unmap() // an IPv6 socket accepts IPv4 too
}

type connection struct {
	family  uint8
	id      socketID
	request *resetRequest
}

// connections lists the open TCP connections of the addresses. It ends soon after maxResets.
func (k sockets) connections(batch []*resetRequest) (found []connection, err error) {
	byAddress := map[netip.Addr][]*resetRequest{}
	var ipv4, all []netip.Addr
	for _, x := range batch {
		byAddress[x.ip] = append(byAddress[x.ip], x)
		all = append(all, netip.AddrFrom16(x.ip.As16()))
		if x.ip.Is4() {
			ipv4 = append(ipv4, x.ip)
		}
	}
	for family, addresses := range map[uint8][]netip.Addr{unix.AF_INET: ipv4, unix.AF_INET6: all} {
		if len(addresses) == 0 {
			continue
		}
		req := diagRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, family, socketID{})
		req.AddRawData(localAddressFilter(family, commonPrefix(addresses)))
		err := k.execute(unix.NETLINK_INET_DIAG, req, func(m []byte) bool { // struct inet_diag_msg
			if len(m) < 4+len(socketID{}) {
				return true
			}
			id := socketID(m[4:])
			for _, x := range byAddress[id.local(m[0])] {
				if id.port() != nfsPort && (!config.IsIPv6LinkLocal(x.ip) || id.index() == x.index) {
					found = append(found, connection{m[0], id, x})
				}
			}
			return len(found) <= maxResets
		})
		if err != nil && !errors.Is(err, nl.ErrDumpInterrupted) {
			return nil, fmt.Errorf("list connections: %w", err)
		}
	}
	return found, nil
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
func diagRequest(kind, flags int, family uint8, id socketID) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(kind, flags)
	body := []byte{family, unix.IPPROTO_TCP, 0, 0}
	body = binary.NativeEndian.AppendUint32(body, openStates)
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

func (k sockets) deleteLocalRoute(x *resetRequest) error {
	m := unix.RtMsg{
		Family:  unix.AF_INET6,
		Dst_len: uint8(x.ip.BitLen()),
		Table:   unix.RT_TABLE_LOCAL,
		Scope:   unix.RT_SCOPE_NOWHERE,
		Type:    unix.RTN_LOCAL,
	}
	if x.ip.Is4() {
		m.Family = unix.AF_INET
	}
	req := nl.NewNetlinkRequest(unix.RTM_DELROUTE, unix.NLM_F_ACK)
	req.AddData(&nl.RtMsg{RtMsg: m})
	req.AddData(nl.NewRtAttr(unix.RTA_DST, x.ip.AsSlice()))
	req.AddData(nl.NewRtAttr(unix.RTA_OIF, nl.Uint32Attr(uint32(x.index))))
	return k.execute(unix.NETLINK_ROUTE, req, nil)
}

// sockets are the netlink sockets of one pass, by protocol.
type sockets map[int]*nl.SocketHandle

func (k sockets) execute(protocol int, req *nl.NetlinkRequest, each func([]byte) bool) error {
	if k[protocol] == nil {
		s, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), protocol)
		if err != nil {
			return err
		}
		k[protocol] = &nl.SocketHandle{Socket: s}
		if err := s.SetReceiveTimeout(&unix.Timeval{Sec: 1}); err != nil {
			return err
		}
	}
	req.Sockets = k
	return req.ExecuteIter(protocol, 0, each)
}

func (k sockets) close() {
	for _, s := range k {
		s.Close()
	}
}
