package membership

import (
	"context"
	"fmt"
	"hash/maphash"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"haven/config"
)

// roster lists the peers and their links. It is immutable: SetNodes replaces
// it.
type roster struct {
	locals []netip.AddrPort // this node's addresses, one per link
	peers  map[string]*peer
	order  []*peer  // as configured
	names  []string // of the peers and this node, as configured

	witness bool // this machine is a witness
}

// isWitness reports whether a member that is listed in r.names is a witness.
func (r *roster) isWitness(name string) bool {
	if p := r.peers[name]; p != nil {
		return p.witness.Load()
	}
	return r.witness
}

// peer is the state of another configured node. Its context ends when the
// node is removed or its addresses change.
type peer struct {
	name           string
	links          []*peerLink
	relayRequested atomic.Int64 // when the peer last set flagNeedsRelay, in nanoseconds since epoch; 0: not set
	lastHeard      atomic.Int64 // when the peer was last heard directly, in nanoseconds since epoch; 0: never
	lastRelayed    atomic.Int64 // when the peer was last heard through a relay, likewise
	lastSought     atomic.Int64 // when a frame last went through relays although the peer was not heard, likewise
	fragments      defragmenter
	resync         chan struct{} // wakes syncWith
	down           chan struct{} // signalled in each round in which a link is down

	witness atomic.Bool // the peer is configured as a witness
	proved  newestProof

	backlog   backlog
	rateLimit rateLimiter
	filter    witnessFilter

	// Transfers of long messages survive a change of the addresses.
	outgoing *outgoing
	incoming *incoming

	ctx    context.Context
	cancel context.CancelFunc
}

// newRoster builds the roster for these nodes. Unchanged nodes and links keep
// their state from before.
func (t *transport) newRoster(nodes []config.Node, before *roster) *roster {
	r := &roster{peers: map[string]*peer{}}
	i := slices.IndexFunc(nodes, func(n config.Node) bool { return n.Name == t.node })
	own := &nodes[i]
	self := t.listenAt.BindAddresses(own, t.port)
	r.locals = self
	r.witness = own.Witness

	for i := range nodes {
		n := &nodes[i]
		r.names = append(r.names, n.Name)
		if n.Name == t.node {
			continue
		}
		p := &peer{
			name:     n.Name,
			outgoing: newOutgoing(),
			incoming: &incoming{},
			resync:   make(chan struct{}, 1),
			down:     make(chan struct{}, 1),
		}
		var old *peer
		if before != nil {
			old = before.peers[n.Name]
		}
		for i, remote := range n.Endpoints(t.port) {
			if i >= len(self) {
				break
			}
			l := &peerLink{
				index:     i,
				local:     self[i].Addr(),
				remote:    remote,
				anySource: own.NAT || n.NAT,
				firstSeq:  rand.Uint64N(pathProbeFlag),
				created:   t.now(),
			}
			if n.NAT {
				l.nat = &natState{seed: maphash.MakeSeed()}
			}
			if old != nil && i < len(old.links) {
				l = old.links[i].successor(l)
			}
			p.links = append(p.links, l)
		}
		if len(p.links) == 0 {
			continue // refused by the checks of both callers
		}
		if old != nil {
			if slices.Equal(old.links, p.links) {
				p = old
			} else {
				p.lastHeard.Store(old.lastHeard.Load())
				p.outgoing = old.outgoing
				p.incoming = old.incoming
			}
		}
		p.witness.Store(n.Witness)
		if p.ctx == nil {
			p.ctx, p.cancel = context.WithCancel(t.ctx)
		}
		r.peers[p.name] = p
		r.order = append(r.order, p)
	}
	return r
}

// successor returns l if next has the same addresses, and otherwise next with its former address.
func (l *peerLink) successor(next *peerLink) *peerLink {
	if l.local == next.local && l.remote == next.remote && l.anySource == next.anySource {
		return l
	}
	if former := l.previousRemote.Load(); former != nil && *former != next.remote {
		next.previousRemote.Store(former)
	} else if l.remote != next.remote {
		next.previousRemote.Store(&l.remote)
	}
	return next
}

// expects reports whether the peer may send from an address.
func (l *peerLink) expects(source netip.Addr) bool {
	if l.anySource || source == l.remote.Addr() {
		return true
	}
	former := l.previousRemote.Load()
	return former != nil && source == former.Addr()
}

// confirmsNewAddress reports whether a frame from source shows that the peer has left its former address.
func (l *peerLink) confirmsNewAddress(source netip.AddrPort) bool {
	former := l.previousRemote.Load()
	return former != nil && source != *former && source.Addr() == l.target().Addr()
}

// uses reports whether an address belongs to a link of any node.
func (r *roster) uses(a netip.AddrPort) bool {
	return slices.Contains(r.locals, a) || slices.ContainsFunc(r.order, func(p *peer) bool {
		return slices.ContainsFunc(p.links, func(l *peerLink) bool { return l.remote == a })
	})
}

// SetNodes replaces the list of nodes at run time. New nodes are contacted and accepted; removed nodes are forgotten
// and rejected; links appear, move and vanish with the addresses, this node's own included. Unchanged links are not
// disturbed. Addresses of this node that do not exist yet are bound as soon as they do. SetNodes does not wait for any
// of that.
//
// The nodes learn of a new address at different times. So this node keeps its
// old address until it can open the new one, and sends to both addresses of a
// peer until it hears the peer from the new one.
//
// Nodes may have different numbers of addresses, as they do while the
// configuration changes: a link is used where both ends have an address. A
// list without this node is an error, and changes nothing.
func (m *Membership) SetNodes(nodes []config.Node) error {
	if err := validateNodes(m.node, nodes); err != nil {
		return fmt.Errorf("change the nodes: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return fmt.Errorf("change the nodes: %w", net.ErrClosed)
	}
	t := m.transport
	before := t.roster.Load()
	after := t.newRoster(nodes, before)
	t.setRoster(after)
	m.gossip.rosterChanged()
	for _, p := range after.order {
		if before.peers[p.name] != p {
			m.startPeer(p)
		}
	}
	for _, p := range before.order {
		current := after.peers[p.name]
		if current == p {
			continue
		}
		p.cancel()
		if current == nil {
			t.senders.forget(p.name)
			t.asyncLog.log(slog.LevelInfo, fmt.Sprintf("removed peer %s", p.name), slog.String("node", p.name))
		}
	}
	for _, p := range after.order {
		if before.peers[p.name] == nil {
			t.asyncLog.log(slog.LevelInfo, fmt.Sprintf("added peer %s", p.name), slog.String("node", p.name))
		}
	}
	t.wakeMonitor()
	return nil
}

// startPeer starts the goroutines of a peer. The goroutines end with the peer's context.
func (m *Membership) startPeer(p *peer) {
	go m.gossip.syncWith(p) // Close does not wait for this goroutine: nothing interrupts memberlist's ping
	m.wg.Go(func() { m.transport.diagnoseLinks(p) })
}

// validateNodes validates the nodes given to Start and SetNodes. It is no stricter for Start: a daemon
// may restart in the middle of any change.
func validateNodes(self string, nodes []config.Node) error {
	names := map[string]bool{}
	for _, n := range nodes {
		if n.Name == "" || len(n.Name) > maxNameLength || names[n.Name] {
			return fmt.Errorf("node name %q is empty, too long or duplicated", n.Name)
		}
		names[n.Name] = true
		if len(n.Addresses) < 1 || len(n.Addresses) > maxLinks {
			return fmt.Errorf("node %s has %d addresses; 1 to %d are allowed", n.Name, len(n.Addresses), maxLinks)
		}
		for _, text := range n.Addresses {
			if _, err := parseLinkAddress(n.Name, text); err != nil {
				return err
			}
		}
	}
	if !names[self] {
		return fmt.Errorf("node %s is not among the configured nodes", self)
	}
	return nil
}

// parseLinkAddress parses and validates an address from [nodes].
func parseLinkAddress(node, text string) (netip.Addr, error) {
	a, err := netip.ParseAddr(text)
	if err != nil {
		return a, fmt.Errorf("node %s: %w", node, err)
	}
	a = a.Unmap()
	needsZone := a.Zone() != "" || a.IsLinkLocalUnicast() && a.Is6()
	if needsZone || a.IsUnspecified() || a.IsMulticast() {
		return a, fmt.Errorf("node %s: %s cannot be used for a link: use a global or private address", node, text)
	}
	return a, nil
}

// newestProof says whether a peer's newest frame had a proof of the node key. A witness gives that key up during a
// rotation, and could not decrypt its messages if a delayed frame made the nodes use the key again.
type newestProof struct {
	mu       sync.Mutex
	instance instance
	seq      uint64
	proved   bool
}

func (n *newestProof) record(f *frame) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if f.instance != n.instance || f.seq > n.seq {
		n.instance = f.instance
		n.seq = f.seq
		n.proved = f.proved
	}
}

func (n *newestProof) isValid() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proved
}
