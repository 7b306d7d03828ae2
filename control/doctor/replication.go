package doctor

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/config"
	"haven/problem"
)

// checkReplicationPort finds a firewall that keeps a database's other nodes from this node's server. Unlike another
// service's port, this one is needed even if it is closed on all nodes alike, as it is by firewalld's defaults.
func checkReplicationPort(ctx context.Context, m *Machine) (found []problem.Problem) {
	for _, g := range m.groups() {
		r, isDatabase := g.Database()
		if !isDatabase {
			continue
		}
		ports := m.listeningPorts(ctx, r.DatabaseUnit())
		for _, peer := range m.Cluster.Nodes {
			if !slices.Contains(g.Nodes, peer.Name) {
				continue
			}
			f, dropped, blocked := m.blocksAll(ctx, m.packetsFrom(peer, ports))
			if blocked {
				found = append(found, problem.Problem{
					Subject:  problem.Subject{Group: g.Name},
					Headline: fmt.Sprintf("%s blocks port %d/tcp, which %s needs for replication", f.name, dropped.port, g.Name),
					Cause:    fmt.Sprintf("%s cannot connect from %s: %s", peer.Name, dropped.from, dropped.droppingRule()),
					Fix:      f.open(dropped),
				})
				break // the fix opens it for all
			}
		}
	}
	return found
}

// listeningPorts returns the TCP ports on which a unit's main process listens, in ascending order.
func (m *Machine) listeningPorts(ctx context.Context, unit string) (ports []int) {
	pid, _ := m.Run(ctx, "systemctl", "show", "--property=MainPID", "--value", unit+".service")
	owner := ",pid=" + strings.TrimSpace(pid) + ","
	sockets, _ := m.Run(ctx, "ss", "--no-header", "--listening", "--tcp", "--numeric", "--processes")
	for line := range strings.Lines(sockets) {
		const localColumn = 3
		columns := strings.Fields(line)
		if len(columns) <= localColumn || !strings.Contains(line, owner) {
			continue
		}
		local := columns[localColumn]
		port, err := strconv.Atoi(local[strings.LastIndexByte(local, ':')+1:])
		if err == nil {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// packetsFrom returns a TCP packet of a peer for each link and port.
func (m *Machine) packetsFrom(peer config.Node, ports []int) (all []packet) {
	for _, p := range m.packets() {
		if !slices.Contains(parseAddresses(peer.Addresses), p.from) {
			continue
		}
		p.protocol = "tcp"
		for _, port := range ports {
			p.port = port
			all = append(all, p)
		}
	}
	return all
}

// blocksAll reports whether there are packets and each of them is dropped. If so, it returns the first, with its filter.
func (m *Machine) blocksAll(ctx context.Context, packets []packet) (f filter, dropped packet, blocked bool) {
	passes := func(p packet) bool {
		_, _, blocked := m.blockingFilter(ctx, p)
		return !blocked
	}
	if len(packets) == 0 || slices.ContainsFunc(packets, passes) {
		return filter{}, packet{}, false
	}
	return m.blockingFilter(ctx, packets[0])
}
