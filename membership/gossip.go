package membership

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// memberAddress is every member's address in memberlist. The transport finds a member by its name, and memberlist
// would refuse one whose address has changed.
var memberAddress = &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1).To4(), Port: 1}

// pingInterval is the time between two of memberlist's pings, and between two of its rounds of gossip. It can be long,
// because the links show a failure sooner (see isReachable), and syncWith spreads changes at once.
const pingInterval = 5 * time.Second

// silenceTimeout is how long a peer must be silent until it counts as unreachable. Each link is probed every second.
const silenceTimeout = 4 * time.Second

// rejoinInterval is the average pause between two attempts to join a member.
const rejoinInterval = time.Second

// gossip runs memberlist, and turns its callbacks into protocol.Gossip (docs/internals/log.md).
//
// The callbacks run with memberlist's node lock held: they must not call memberlist, wait, or keep memberlist's
// pointers.
type gossip struct {
	transport *transport
	list      *memberlist.Memberlist
	deliver   func(protocol.Gossip) // may be nil

	mu      sync.Mutex
	own     meta              // what this node wants to say about itself
	members map[string]member // as memberlist has reported them, this node included
	heard   []string          // the heardPeers when the view was last delivered
}

// member is memberlist's view of one member.
type member struct {
	alive bool
	meta  meta
}

func startGossip(t *transport, o *Options) (*gossip, error) {
	g := &gossip{
		transport: t,
		deliver:   o.OnGossip,
		own:       meta{Protocol: cmp.Or(o.protocol, protocolVersion), Version: o.Version},
		members:   map[string]member{},
	}
	if len(o.Version) > maxVersionLength {
		return nil, fmt.Errorf("the version has %d bytes, %d are allowed", len(o.Version), maxVersionLength)
	}
	var err error
	g.list, err = memberlist.Create(g.config(cmp.Or(o.pingInterval, 2*o.probeInterval, pingInterval)))
	return g, err
}

func (g *gossip) config(interval time.Duration) *memberlist.Config {
	t := g.transport
	c := memberlist.DefaultLANConfig()
	c.Name = t.node
	c.Transport = t
	c.RequireNodeNames = true
	c.EnableCompression = false // nor is there a keyring or a label: the transport encrypts, and checks the cluster
	c.UDPBufferSize = safePacket - ipUDPHeaderSize - t.sealer.overhead() - messageIDSize - tagSize
	c.TCPTimeout = streamTimeout

	c.ProbeInterval = interval
	c.ProbeTimeout = min(interval, probeInterval) / 2 // then memberlist pings over a stream, which survives packet loss
	c.IndirectChecks = 0                              // the transport relays instead, so that a witness cannot answer for a node
	c.SuspicionMult = 3
	c.SuspicionMaxTimeoutMult = 1 // else two nodes dying together take six times as long
	c.AwarenessMaxMultiplier = 1  // else a witness's accusations would slow the probes down
	c.GossipInterval = interval
	c.GossipToTheDeadTime = 5 * time.Second

	c.Delegate = g
	c.Events = g
	c.Alive = g
	c.Logger = log.New(t.asyncLog, "", 0)
	return c
}

// NodeMeta is part of memberlist.Delegate, whose other methods are not needed.
func (g *gossip) NodeMeta(int) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	b, _ := json.Marshal(g.own) // meta has no field that can fail to encode
	return b
}

func (g *gossip) NotifyMsg([]byte)                  {}
func (g *gossip) GetBroadcasts(int, int) [][]byte   { return nil }
func (g *gossip) LocalState(bool) []byte            { return nil }
func (g *gossip) MergeRemoteState(_ []byte, _ bool) {}

func (g *gossip) NotifyJoin(n *memberlist.Node)   { g.update(n, true) }
func (g *gossip) NotifyUpdate(n *memberlist.Node) { g.update(n, true) }
func (g *gossip) NotifyLeave(n *memberlist.Node)  { g.update(n, false) }

// NotifyAlive refuses members that are not configured. A member that is configured later is joined at that time.
func (g *gossip) NotifyAlive(n *memberlist.Node) error {
	if n.Name != g.transport.node && g.transport.roster.Load().peers[n.Name] == nil {
		return errors.New("not configured")
	}
	return nil
}

func (g *gossip) update(n *memberlist.Node, alive bool) {
	now := member{alive: alive}
	if json.Unmarshal(n.Meta, &now.meta) != nil {
		now.meta = meta{}
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.members[n.Name]
	g.members[n.Name] = now
	g.publish()

	p := g.transport.roster.Load().peers[n.Name]
	if p == nil {
		return
	}
	if !alive {
		signal(p.resync)
	}
	isNewer := now.meta.Protocol > g.own.Protocol && now.meta.Protocol != before.meta.Protocol
	if isNewer {
		g.transport.rejections.report(p.links[0].remote.Addr(), reasonNewer, slog.LevelWarn,
			"node %s uses protocol version %d, but this node supports %d: upgrade this node",
			p.name, now.meta.Protocol, g.own.Protocol)
	}
}

// publish delivers the view of the configured members. It is called with g.mu held, which keeps the events in order.
func (g *gossip) publish() {
	r := g.transport.roster.Load()
	g.heard = g.heardPeers(r)
	if g.deliver == nil {
		return
	}
	var view protocol.Gossip
	for _, name := range r.names {
		m, met := g.members[name]
		if !met {
			continue
		}
		view.Members = append(view.Members, protocol.Member{
			Name:    name,
			Witness: r.isWitness(name),
			Alive:   m.alive && g.isReachable(r, name),
			Version: m.meta.Version[:min(len(m.meta.Version), maxVersionLength)],
			Paths:   decodePaths(m.meta.Paths, r.names),
		})
	}
	g.deliver(view)
}

// isReachable reports whether this node hears a member, or a relay that has a path to the member. Otherwise the member
// counts as failed, which memberlist would take about half a minute to find out. A witness that withholds its path
// gains nothing: the path matters only if the witness is the last relay, which could drop the packets anyway. The
// caller holds g.mu.
func (g *gossip) isReachable(r *roster, name string) bool {
	if name == g.transport.node {
		return true
	}
	leadsThere := func(p api.Path) bool { return p.Peer == name }
	return slices.ContainsFunc(g.heardPeers(r), func(peer string) bool {
		return peer == name || slices.ContainsFunc(decodePaths(g.members[peer].meta.Paths, r.names), leadsThere)
	})
}

// heardPeers returns the peers that have sent something directly within silenceTimeout.
func (g *gossip) heardPeers(r *roster) (names []string) {
	for _, p := range r.order {
		if !g.transport.isSilent(p, int64(silenceTimeout)) {
			names = append(names, p.name)
		}
	}
	return names
}

// linksMeasured delivers the view again if a peer has fallen silent or is back, and announces this node's paths.
func (g *gossip) linksMeasured() {
	g.mu.Lock()
	if !slices.Equal(g.heard, g.heardPeers(g.transport.roster.Load())) {
		g.publish()
	}
	g.mu.Unlock()
	g.announcePaths()
}

// rosterChanged delivers the view again, after members were added or removed.
func (g *gossip) rosterChanged() {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.transport.roster.Load()
	for name, m := range g.members {
		// Live members are kept, because memberlist would not announce such a member again if it were added back.
		if !m.alive && !slices.Contains(r.names, name) {
			delete(g.members, name)
		}
	}
	g.publish()
}

func (g *gossip) isAlive(name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.members[name].alive && g.isReachable(g.transport.roster.Load(), name)
}

// announcePaths gossips this node's paths if they differ from those that memberlist has.
func (g *gossip) announcePaths() {
	t := g.transport
	paths := encodePaths(t.ownPaths())
	g.mu.Lock()
	g.own.Paths = paths
	self := g.members[t.node]
	g.mu.Unlock()
	if !self.alive || bytes.Equal(paths, self.meta.Paths) {
		return
	}

	_ = g.list.UpdateNode(time.Nanosecond) // a longer timeout would only wait for the next rounds of gossip
	for _, p := range t.roster.Load().order {
		signal(p.resync)
	}
}

// syncWith exchanges the list of members with a peer: after each change of this node's paths, and for as long as
// the peer is not alive, since memberlist itself never notices that a partition has healed.
func (g *gossip) syncWith(p *peer) {
	for {
		var retry <-chan time.Time
		if err := g.exchange(p); err != nil || !g.isAlive(p.name) {
			retry = time.After(rejoinInterval*3/4 + rand.N(rejoinInterval/2))
		}
		select {
		case <-p.ctx.Done():
			return
		case <-p.resync:
		case <-retry:
		}
	}
}

func (g *gossip) exchange(p *peer) error {
	if !p.hasPath() {
		// A stream would be retransmitted for seconds, to a machine that may be off for weeks.
		if _, err := g.list.Ping(p.name, memberAddress); err != nil && !p.hasPath() {
			return err
		}
	}
	// The first exchange may tell either side that it counts as dead. The second carries the refutation.
	if err := g.join(p); err != nil {
		return err
	}
	return g.join(p)
}

func (g *gossip) join(p *peer) error {
	_, err := g.list.Join([]string{p.name + "/" + memberAddress.String()})
	return err
}

// leave tells the live members that this node leaves, and waits until they know or ctx ends. It must not be
// called after memberlist's Shutdown.
func (g *gossip) leave(ctx context.Context) error {
	_ = g.list.Leave(time.Nanosecond) // a longer timeout would only wait for the next rounds of gossip
	peers := slices.DeleteFunc(slices.Clone(g.transport.roster.Load().order), func(p *peer) bool {
		return !g.isAlive(p.name)
	})
	results := make(chan error, len(peers))
	for _, p := range peers {
		go func() { results <- g.join(p) }() // the goroutine ends with the transport at the latest
	}

	var errs []error
	for range peers {
		select {
		case err := <-results:
			errs = append(errs, err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return errors.Join(errs...)
}
