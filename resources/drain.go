package resources

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/process"
	"haven/internal/tcp"
)

// Many servers stop gracefully: they close their listening sockets at once, and then wait until the open connections have
// ended. Debian's nginx waits for 5 s. A single long poll or WebSocket would thus keep all other clients out for that
// long, at each move, and would be cut off in the end all the same.

// drainTime is how long the connections of a service that has stopped listening may delay its stop. An ordinary request
// completes within that time.
const drainTime = 500 * time.Millisecond

// limitDrain watches the stop of a service that is to start on another node. Every drainTime it resets the connections
// to the group's virtual IPs on the ports that the service has closed. A service that keeps listening keeps its
// connections too, and so does one whose processes the agent does not know. The caller must call the returned function
// when the stop has ended.
func (m *Manager) limitDrain(ctx context.Context, op protocol.Operation, a agents.Agent, call *agents.Call) (end func()) {
	owner, knowsProcesses := a.(agents.ProcessOwner)
	if op.Action != api.Stop || !op.Moves || !knowsProcesses {
		return func() {}
	}
	var addresses []netip.Addr
	for _, r := range slices.Concat(op.Earlier, op.Later) {
		if address, ok := r.ServiceAddress(); ok {
			addresses = append(addresses, address)
		}
	}
	if len(addresses) == 0 {
		return func() {}
	}
	limited, cancelQuery := context.WithTimeout(ctx, drainTime)
	own := process.Sockets(owner.PIDs(limited, call))
	cancelQuery()
	before, err := listeningPorts(addresses, func(s tcp.Socket) bool { return own[s.Inode] })
	if err != nil || len(before) == 0 {
		return func() {} // the stop of the address reports a kernel that cannot list its sockets
	}

	ctx, cancel := context.WithCancel(ctx)
	m.work.Go(func() {
		for process.Pause(ctx, drainTime) == nil {
			count, err := resetDraining(addresses, before)
			if count > 0 {
				m.options.Log.Info("reset the connections of a service that has stopped listening, so that it stops sooner",
					"group", op.Group, "resource", op.Resource.Name, "connections", count)
			}
			if err != nil {
				m.options.Log.Warn("cannot reset the connections of a service that is being stopped; its stop may take longer",
					"group", op.Group, "resource", op.Resource.Name, "error", err)
				return
			}
		}
	})
	return cancel
}

// listeningPorts returns the TCP ports on which the chosen sockets accept connections to any of the addresses.
func listeningPorts(addresses []netip.Addr, chosen func(tcp.Socket) bool) (map[uint16]bool, error) {
	withWildcards := append([]netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}, addresses...)
	sockets, err := tcp.List(withWildcards, tcp.Listening)
	ports := map[uint16]bool{}
	for _, s := range sockets {
		if chosen(s) {
			ports[s.Local.Port()] = true
		}
	}
	return ports, err
}

// resetDraining resets the connections to the addresses on those of the ports that no longer listen, and returns their
// number. Outgoing connections have other local ports, so the service can still write its data to other hosts.
func resetDraining(addresses []netip.Addr, ports map[uint16]bool) (count int, err error) {
	listening, err := listeningPorts(addresses, func(tcp.Socket) bool { return true })
	if err != nil {
		return 0, err
	}
	return tcp.Reset(addresses, tcp.Open, func(s tcp.Socket) bool {
		port := s.Local.Port()
		isLocalClient := s.Remote.Addr() == s.Local.Addr() || s.Remote.Addr().IsLoopback() // such as the stop command
		return ports[port] && !listening[port] && port != tcp.NFSPort && !isLocalClient
	})
}
