package main

import (
	"sync"
	"time"

	"haven/test/lab"
)

// network tracks current and past cuts. Cuts are counted: a path works again
// when the last fault on it has ended. They survive a node's reboot.
type network struct {
	lab   *lab.Lab
	links int

	mu               sync.Mutex
	paths            map[path]int
	ports            map[port]int
	partitionedSince map[pair]time.Time // since when two nodes have had no link that works both ways
	pastPartitions   map[pair][]span    // past partitions
}

// path is one direction between two nodes on a link.
type path struct {
	from, to string
	link     int
}

// port is a node's switch port on a link.
type port struct {
	node string
	link int
}

type pair struct{ a, b string } // a < b

func pairOf(a, b string) pair {
	if b < a {
		a, b = b, a
	}
	return pair{a, b}
}

func newNetwork(l *lab.Lab, links int) *network {
	return &network{
		lab: l, links: links, paths: map[path]int{}, ports: map[port]int{},
		partitionedSince: map[pair]time.Time{}, pastPartitions: map[pair][]span{},
	}
}

func (n *network) cut(paths ...path) error {
	return n.change(func() error {
		for _, p := range paths {
			n.paths[p]++
			if n.paths[p] != 1 {
				continue
			}
			err := n.ifPoweredOn(p.from, func(from *lab.Node) error { return from.CutPath(n.lab.Node(p.to), p.link) })
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (n *network) restore(paths ...path) error {
	return n.change(func() error {
		for _, p := range paths {
			n.paths[p]--
			if n.paths[p] != 0 {
				continue
			}
			delete(n.paths, p)
			err := n.ifPoweredOn(p.from, func(from *lab.Node) error { return from.JoinPath(n.lab.Node(p.to), p.link) })
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (n *network) unplug(ports ...port) error {
	return n.change(func() error {
		for _, p := range ports {
			n.ports[p]++
			if n.ports[p] != 1 {
				continue
			}
			err := n.ifPoweredOn(p.node, func(node *lab.Node) error { return node.Cut(p.link) })
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (n *network) plug(ports ...port) error {
	return n.change(func() error {
		for _, p := range ports {
			n.ports[p]--
			if n.ports[p] != 0 {
				continue
			}
			delete(n.ports, p)
			err := n.ifPoweredOn(p.node, func(node *lab.Node) error { return node.Join(p.link) })
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// ifPoweredOn calls f unless the node is off, and ignores the error if it loses power meanwhile.
// A node that is off gets its cuts when it boots.
func (n *network) ifPoweredOn(name string, f func(*lab.Node) error) error {
	node := n.lab.Node(name)
	if node.PID() == 0 {
		return nil
	}
	if err := f(node); err != nil && node.PID() != 0 {
		return err
	}
	return nil
}

// reapplyCuts reapplies the cuts of a node that has just booted.
func (n *network) reapplyCuts(node string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for p := range n.paths {
		if p.from == node {
			if err := n.lab.Node(node).CutPath(n.lab.Node(p.to), p.link); err != nil {
				return err
			}
		}
	}
	for p := range n.ports {
		if p.node == node {
			if err := n.lab.Node(node).Cut(p.link); err != nil {
				return err
			}
		}
	}
	return nil
}

// change calls f and records which nodes are partitioned afterwards.
func (n *network) change(f func() error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	before := time.Now()
	err := f()
	after := time.Now()

	nodes := n.lab.Nodes()
	for i, a := range nodes {
		for _, b := range nodes[i+1:] {
			p := pairOf(a.Name(), b.Name())
			since, wasPartitioned := n.partitionedSince[p]
			partitioned := !n.isConnected(p.a, p.b)
			switch {
			case partitioned && !wasPartitioned:
				n.partitionedSince[p] = before
			case wasPartitioned && !partitioned:
				delete(n.partitionedSince, p)
				n.pastPartitions[p] = append(n.pastPartitions[p], span{since, after})
			}
		}
	}
	return err
}

// isConnected reports whether two nodes have a link that works in both directions. The caller holds n.mu.
func (n *network) isConnected(a, b string) bool {
	for link := range n.links {
		pluggedIn := n.ports[port{a, link}] == 0 && n.ports[port{b, link}] == 0
		pathsIntact := n.paths[path{a, b, link}] == 0 && n.paths[path{b, a, link}] == 0
		if pluggedIn && pathsIntact {
			return true
		}
	}
	return false
}

// partitions returns the partitions between two nodes since t.
func (n *network) partitions(a, b string, t time.Time) []span {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := pairOf(a, b)
	var list []span
	for _, s := range n.pastPartitions[p] {
		if s.to.After(t) {
			list = append(list, s)
		}
	}
	if since, ok := n.partitionedSince[p]; ok {
		list = append(list, span{since, time.Now()})
	}
	return list
}

// between returns all paths from each of some nodes to each of others, both
// ways, on all links.
func (n *network) between(some, others []string) (paths []path) {
	for _, a := range some {
		for _, b := range others {
			paths = append(paths, n.oneWay(a, b)...)
			paths = append(paths, n.oneWay(b, a)...)
		}
	}
	return paths
}

func (n *network) oneWay(from, to string) (paths []path) {
	if from != to {
		for link := range n.links {
			paths = append(paths, path{from, to, link})
		}
	}
	return paths
}

func (n *network) portsOf(node string) (ports []port) {
	for link := range n.links {
		ports = append(ports, port{node, link})
	}
	return ports
}
