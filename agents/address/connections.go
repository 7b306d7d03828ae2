package address

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
	"haven/internal/tcp"
)

// A client that waits for an answer sends nothing, so it would never learn that its connection has
// ended with the address. A stop therefore resets the TCP connections, as ss --kill does; see sock_diag(7).
// The next owner sends tickle ACKs for those that remain.

// maxResets limits the resets of one pass, and so the delay of a move, to about 0.1 s.
const maxResets = 10_000

// resetConnections resets the connections of an address on the interface with that index, unless they can survive the
// stop. The caller must remove the address next, because the address may no longer receive packets. resetConnections
// must not be called if the node also has the address on another interface.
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
		c.Log.Warn("cannot reset the connections to a virtual IP; waiting clients will be reset only when another node has the address",
			"group", c.Group, "resource", c.Resource.Name, "error", x.err)
	case x.count > 0:
		c.Log.Info("reset the connections to a virtual IP that is being stopped",
			"group", c.Group, "resource", c.Resource.Name, "connections", x.count)
	}
}

func isRealServer(r config.Resource) bool { return r.Agent == "realserver" }

// noLocalRoute describes an address that an unfinished stop has left behind.
const noLocalRoute = "the address receives no traffic: an interrupted stop removed its local route"

// isLocalRouteMissing reports whether an unfinished stop has removed the address's local route. Once the route has been
// seen, the route is not queried again: policy rules can hide the route, and a new IPv6 address gets its route with a
// delay.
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
	unsupported bool // the kernel cannot reset connections, which has been reported; only run uses this field
}

// resetRequest is an address whose connections are to be reset.
type resetRequest struct {
	ip    netip.Addr
	index int
	done  chan struct{}

	closed bool // the address accepts no more connections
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
	<-x.done // no request to the kernel waits for a reply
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
// The kernel sends a reset only from an address that it still has. But a client that connects again at once must not
// reach this node, or the client would again wait on a dead connection. So an address that has connections first loses
// its local route, without which the address can send but not receive.
func resetAll(batch []*resetRequest) error {
	v, err := network.Shared()
	if err != nil {
		return err
	}
	table, err := tcp.OpenTable()
	if err != nil {
		return err
	}
	defer table.Close()
	found, err := connectionsToReset(table, batch)
	if err != nil || len(found) == 0 {
		return err
	}
	for _, c := range found {
		if !c.request.closed {
			c.request.closed = true
			// In a VRF the route is in another table; the resets are still of use.
			_ = v.RemoveLocalRoute(c.request.ip, c.request.index)
		}
	}
	found, err = connectionsToReset(table, batch) // includes connections that were accepted meanwhile
	if err != nil {
		return err
	}

	for _, c := range found[:min(len(found), maxResets)] {
		if err := table.Destroy(c.socket); err != nil {
			return err
		}
		c.request.count++
	}
	if len(found) > maxResets {
		return fmt.Errorf("only %d connections were reset, to avoid delaying the move", maxResets)
	}
	return nil
}

type connection struct {
	socket  tcp.Socket
	request *resetRequest
}

// connectionsToReset lists the open connections of the addresses. It ends soon after maxResets.
func connectionsToReset(table *tcp.Table, batch []*resetRequest) ([]connection, error) {
	byAddress := map[netip.Addr][]*resetRequest{}
	for _, x := range batch {
		byAddress[x.ip] = append(byAddress[x.ip], x)
	}
	var found []connection
	err := table.Each(slices.Collect(maps.Keys(byAddress)), tcp.Open, func(s tcp.Socket) bool {
		for _, x := range byAddress[s.Local.Addr()] {
			sameLink := !config.IsIPv6LinkLocal(x.ip) || s.Interface == x.index
			if s.Local.Port() != tcp.NFSPort && sameLink {
				found = append(found, connection{s, x})
			}
		}
		return len(found) <= maxResets
	})
	return found, err
}
