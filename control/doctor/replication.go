package doctor

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"haven/config"
	"haven/problem"
)

// checkReplicationPort finds a firewall that keeps a database's other nodes from this node's server. Unlike another
// service's port, the replication port is needed even if all nodes block it alike, as with firewalld's defaults.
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
					Subject:  problem.Subject{Group: g.Name, Part: fmt.Sprintf("%d/tcp", dropped.port)},
					Headline: fmt.Sprintf("%s blocks port %d/tcp, which %s needs for replication", f.name, dropped.port, g.Name),
					Cause:    fmt.Sprintf("%s cannot connect from %s: %s", peer.Name, dropped.from, dropped.droppingRule()),
					Fix:      f.open(dropped),
				})
				break // the fix opens the port for all peers
			}
		}
	}
	return found
}

// listeningPorts returns the TCP ports on which a unit's main process listens, in ascending order.
func (m *Machine) listeningPorts(ctx context.Context, unit string) (ports []int) {
	pid := m.units(ctx, unit)[unit].mainPID
	if pid == 0 {
		return nil
	}
	dir := filepath.Join("/", m.Root, "proc", strconv.Itoa(pid))
	listeners := readListeners(dir + "/net/tcp")
	maps.Copy(listeners, readListeners(dir+"/net/tcp6"))
	descriptors, _ := os.ReadDir(dir + "/fd") // the process may have ended
	for _, d := range descriptors {
		target, _ := os.Readlink(dir + "/fd/" + d.Name())
		if port, isListener := listeners[target]; isListener {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// readListeners returns the ports of the listening sockets in a table such as /proc/net/tcp (proc_pid_net(5)), by the
// target of their links in /proc/PID/fd. The kernel lists listening sockets first, and many connections may follow.
func readListeners(table string) map[string]int {
	const (
		localColumn, stateColumn, inodeColumn = 1, 3, 9
		listening                             = "0A"
	)
	ports := map[string]int{}
	f, err := os.Open(table)
	if err != nil {
		return ports
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Scan() // the heading
	for lines.Scan() {
		columns := strings.Fields(lines.Text())
		if len(columns) <= inodeColumn || columns[stateColumn] != listening {
			break
		}
		_, digits, _ := strings.Cut(columns[localColumn], ":")
		if port, err := strconv.ParseUint(digits, 16, 16); err == nil {
			ports["socket:["+columns[inodeColumn]+"]"] = int(port)
		}
	}
	return ports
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
