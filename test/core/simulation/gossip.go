package simulation

import (
	"fmt"
	"math"
	"slices"
	"time"

	"haven/cluster"
	"haven/cluster/api"
	"haven/cluster/protocol"
)

// A model of memberlist. It sends no packets: in each round a daemon learns the paths of the members that it is
// connected to, and keeps the last report of the others until it declares them failed.
//
// The core gets the event together with its next one, and nothing is drawn for it. So the model changes the course
// of a seed only where the gossip has an effect.
const (
	gossipInterval = 500 * time.Millisecond
	pathTimeout    = 2 * time.Second // without an answered probe, a path is down
	memberTimeout  = 4 * time.Second // without contact, a member has failed
	badPathLoss    = 30              // in percent
)

// gossiper is the state of one daemon's memberlist. Its slices are indexed by node.id.
type gossiper struct {
	probed    []time.Duration // when a member last answered directly; zero: never
	contacted []time.Duration // the same, also through a relay
	own       memberState
	members   []memberState
	changed   bool          // the core does not know members yet
	stepped   time.Duration // when the core got its last event
}

// memberState is what the gossip says of one member.
type memberState struct {
	met, alive bool
	release    release
	paths      uint64 // a bit for each node.id
	loss       int    // on each of them, in percent of the probes
	lossy      uint64 // the paths that have badPathLoss instead
}

// gossipPeriodically runs a round now, and then every gossipInterval. There is another when a daemon starts or a
// link is repaired, since members join as soon as they hear each other.
func (w *World) gossipPeriodically() {
	w.after(gossipInterval, w.gossipPeriodically)
	w.gossipRound()
}

func (w *World) gossipRound() {
	machines := w.machines()
	for _, n := range machines {
		if n.responsive() {
			n.probeMembers()
		}
	}
	for _, n := range machines {
		if n.responsive() {
			n.learnGossip()
		}
	}
}

// talksTo reports whether the daemon of another machine runs, and the two accept each other's packets.
func (n *node) talksTo(other *node) bool {
	return other.responsive() && n.knows(other) && other.knows(n) && n.w.nodes[n.id].receiver() == n
}

// probeMembers updates what the node says about itself.
func (n *node) probeMembers() {
	w, g := n.w, &n.daemon.gossip
	for len(g.members) < len(w.nodes) {
		g.probed = append(g.probed, 0)
		g.contacted = append(g.contacted, 0)
		g.members = append(g.members, memberState{})
	}

	arrives := 1 - w.net.loss
	g.own = memberState{met: true, alive: true, release: n.running, loss: int(math.Round(100 * (1 - arrives*arrives)))}
	for id, member := range w.nodes {
		other := member.receiver()
		if id != n.id && n.talksTo(other) && w.net.directBothWays(n, other) {
			g.probed[id] = max(w.now, 1)
		}
		if w.recent(g.probed[id], pathTimeout) {
			g.own.paths |= 1 << id
		}
		if n.hasBadPaths || member.hasBadPaths {
			g.own.lossy |= 1 << id
		}
	}
}

// learnGossip updates the node's view of the members.
func (n *node) learnGossip() {
	w, g := n.w, &n.daemon.gossip
	for id, member := range w.nodes {
		other := member.receiver()
		state := g.members[id]
		switch {
		case id == n.id:
			state = g.own
		case !n.knows(other):
			state = memberState{}
		case n.talksTo(other) && w.connected(n, other) && !other.falselyFailed:
			g.contacted[id] = max(w.now, 1)
			state = other.daemon.gossip.own
		case !w.recent(g.contacted[id], memberTimeout):
			state.alive = false
		}
		g.changed = g.changed || state != g.members[id]
		g.members[id] = state
	}
}

// withGossip adds the node's view to an event, if that has changed. The first event after a pause comes alone,
// because the core drops it if it is a message.
func (n *node) withGossip(ev protocol.Event) protocol.Event {
	g := &n.daemon.gossip
	afterPause := g.stepped < n.resumedAt
	g.stepped = n.w.now
	_, isReal := n.daemon.core.(*cluster.Core) // the fakes of tests do not look into a Batch
	if !g.changed || afterPause || !isReal && !n.w.opts.Gossip {
		return ev
	}
	g.changed = false
	return protocol.Batch{n.w.gossipEvent(g.members), ev}
}

func (w *World) gossipEvent(states []memberState) (ev protocol.Gossip) {
	for id, state := range states {
		if !state.met {
			continue
		}
		m := protocol.Member{Name: w.nodes[id].name, Witness: w.nodes[id].witness, Alive: state.alive, Version: state.release.number()}
		for _, peer := range w.nodes {
			path := api.Path{Peer: peer.name, Loss: state.loss, RTT: 1}
			if state.lossy&(1<<peer.id) != 0 {
				path.Loss = badPathLoss
			}
			if state.paths&(1<<peer.id) != 0 {
				m.Paths = append(m.Paths, path)
			}
		}
		ev.Members = append(ev.Members, m)
	}
	return ev
}

// falseGossip makes the gossip wrong: the others' memberlist declares the nodes failed, although they run.
func (c *command) falseGossip() error {
	return c.switchNodes(func(n *node, on bool) { n.falselyFailed = on })
}

// badPaths makes the gossip report packet loss on all paths of the nodes.
func (c *command) badPaths() error {
	return c.switchNodes(func(n *node, on bool) { n.hasBadPaths = on })
}

// switchNodes carries out a command whose arguments are nodes, and then "on" or "off".
func (c *command) switchNodes(set func(n *node, on bool)) error {
	nodes, err := c.leadingNodes(1)
	if err != nil {
		return err
	}
	word := c.next()
	if !slices.Contains([]string{"on", "off"}, word) {
		return fmt.Errorf("expected on or off, not %q", word)
	}
	for _, n := range nodes {
		set(n, word == "on")
	}
	return nil
}
