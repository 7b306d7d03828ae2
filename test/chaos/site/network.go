package site

import (
	"errors"
	"sync"
	"time"

	"haven/test/chaos/span"
	"haven/test/lab"
)

// Network tracks current and past cuts. Cuts are counted: a path works again when the last fault on it has ended. They
// survive a machine's reboot.
type Network struct {
	lab   *lab.Lab
	links int

	mu         sync.Mutex
	cuts       map[Cut]int
	partitions map[pair]*span.History   // when two machines had no link that works both ways
	unplugged  map[string]*span.History // when all cables of a machine were out
}

// Cut is a place at which the network can be broken.
type Cut struct {
	From string
	// To is the machine to which the packets of From are silently dropped. If it is empty, the cable of From is
	// unplugged.
	To   string
	Link int
}

type pair struct{ a, b string } // a < b

func newNetwork(l *lab.Lab, links int) *Network {
	n := &Network{lab: l, links: links, cuts: map[Cut]int{}, partitions: map[pair]*span.History{}}
	n.unplugged = map[string]*span.History{}
	nodes := l.Nodes()
	for i, a := range nodes {
		n.unplugged[a.Name()] = new(span.History)
		for _, b := range nodes[i+1:] {
			n.partitions[pair{a.Name(), b.Name()}] = new(span.History)
		}
	}
	return n
}

// Paths returns the paths from each of some machines to each of the others, on all links.
func (n *Network) Paths(from, to []*Machine) (cuts []Cut) {
	for _, a := range from {
		for _, b := range to {
			for link := range n.links {
				if a != b {
					cuts = append(cuts, Cut{a.Name(), b.Name(), link})
				}
			}
		}
	}
	return cuts
}

// Between is Paths in both directions.
func (n *Network) Between(some, others []*Machine) []Cut {
	return append(n.Paths(some, others), n.Paths(others, some)...)
}

// Cables returns the cables of the machines on all links.
func (n *Network) Cables(machines ...*Machine) (cuts []Cut) {
	for _, m := range machines {
		for link := range n.links {
			cuts = append(cuts, Cut{From: m.Name(), Link: link})
		}
	}
	return cuts
}

// Break makes the cuts.
func (n *Network) Break(cuts ...Cut) error { return n.change(cuts, 1) }

// Restore undoes one Break.
func (n *Network) Restore(cuts ...Cut) error { return n.change(cuts, -1) }

// change adds delta to the counts of the cuts, and records which machines are partitioned afterwards.
func (n *Network) change(cuts []Cut, delta int) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	begin := time.Now()
	for _, c := range cuts {
		wasCut := n.cuts[c] > 0
		n.cuts[c] += delta
		if isCut := n.cuts[c] > 0; isCut != wasCut {
			err = errors.Join(err, n.apply(c, isCut))
		}
	}
	for p, history := range n.partitions {
		if n.isConnected(p.a, p.b) {
			history.End()
		} else {
			history.Begin(begin)
		}
	}
	for machine, history := range n.unplugged {
		if n.hasCable(machine) {
			history.End()
		} else {
			history.Begin(begin)
		}
	}
	return err
}

func (n *Network) hasCable(machine string) bool {
	for link := range n.links {
		if n.cuts[Cut{From: machine, Link: link}] == 0 {
			return true
		}
	}
	return false
}

// Unplugged returns the spans since the given time in which a machine had no cable at all.
func (n *Network) Unplugged(machine string, since time.Time) []span.Span {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.unplugged[machine].After(since)
}

// apply makes or undoes a cut in the lab. A machine that is off gets its cuts when it boots.
func (n *Network) apply(c Cut, isCut bool) (err error) {
	from := n.lab.Node(c.From)
	switch {
	case from.PID() == 0:
		return nil
	case c.To == "" && isCut:
		err = from.Cut(c.Link)
	case c.To == "":
		err = from.Join(c.Link)
	case isCut:
		err = from.CutPath(n.lab.Node(c.To), c.Link)
	default:
		err = from.JoinPath(n.lab.Node(c.To), c.Link)
	}
	if from.PID() == 0 {
		return nil // it has lost its power meanwhile
	}
	return err
}

// ReapplyCuts restores the cuts that a machine has lost with a reboot, or with an interface.
func (n *Network) ReapplyCuts(machine string) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c, count := range n.cuts {
		if c.From == machine && count > 0 {
			err = errors.Join(err, n.apply(c, true))
		}
	}
	return err
}

// isConnected reports whether two machines have a link that works in both directions. The caller holds n.mu.
func (n *Network) isConnected(a, b string) bool {
	for link := range n.links {
		pluggedIn := n.cuts[Cut{a, "", link}] == 0 && n.cuts[Cut{b, "", link}] == 0
		pathsIntact := n.cuts[Cut{a, b, link}] == 0 && n.cuts[Cut{b, a, link}] == 0
		if pluggedIn && pathsIntact {
			return true
		}
	}
	return false
}

// Partitions returns the partitions between two machines since t.
func (n *Network) Partitions(a, b string, t time.Time) []span.Span {
	n.mu.Lock()
	defer n.mu.Unlock()
	if a == b {
		return nil
	}
	return n.partitions[pair{min(a, b), max(a, b)}].After(t)
}
