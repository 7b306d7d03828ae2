// Package tickle tells waiting TCP clients of a failover. Such a client sends nothing, so it would never learn that its
// connection has ended with the owner of the virtual IP.
//
// Each node lists the connections of its virtual IPs (scan.go), and sends the changes of that list to the other nodes
// (peers.go). The node that starts an address sends tickle ACKs for the connections that other nodes have listed for
// that address (rounds.go). A tickle ACK resets nothing. It makes the client send a segment, which the new owner's
// kernel answers with a reset only if it does not know the connection.
//
// The package follows the status, and no part of the daemon waits for it. The lists exist only in the memory of the
// nodes: they are not in the log, in the gossip, on a disk or on a witness.
package tickle

import (
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/membership/peers"
	"haven/membership/published"
)

const (
	// maxConnections limits the open connections that a node lists, and likewise the stranded ones.
	maxConnections = 150_000
	// sweepInterval is the shortest time for which a stranded connection stays listed once its group runs again.
	sweepInterval = 15 * time.Second
)

// Options configures a Tracker. All fields are required.
type Options struct {
	Node      string
	Log       *slog.Logger
	Published *published.State
	Call      peers.Transport
}

// Tracker keeps the lists of connections on one node. It is safe for concurrent use.
type Tracker struct {
	options  Options
	kernel   kernel
	instance string        // tells this daemon from the earlier ones of its node
	received chan struct{} // wakes Run when the list of a peer has changed
	work     sync.WaitGroup
	pacer    pacer

	// Only Run uses these.
	scanner   scanner
	handled   set       // the connections of served addresses that have been tickled, or need not be
	expiring  set       // the stranded connections that the next sweep drops
	nextSweep time.Time // zero: none are stranded

	mu     sync.Mutex
	phases phases
	open   set // this node's connections at the last scan
	// stranded are connections that may have ended without their client's knowledge: this node has stopped their
	// address, or the daemon that listed them has been replaced.
	stranded set
	listed   set // open and stranded, which is what the peers get
	peers    map[string]*peer
}

// New returns a Tracker, which does nothing before Run.
func New(o Options) *Tracker {
	return &Tracker{
		options:  o,
		kernel:   new(linux),
		instance: rand.Text(),
		received: make(chan struct{}, 1),
		peers:    map[string]*peer{},
	}
}

// phase says what this node does with a virtual IP.
type phase int

const (
	foreign    phase = iota // another node owns its group, or none does
	draining                // likewise, but the owner forwards old connections, which may be this node's
	inactive                // this node owns its group, but has not started the address yet, or is stopping the group
	starting                // the address is up and announced, but the rest of its group does not run yet
	running                 // the whole group runs
	forwarding              // the address is up, and the connections that other nodes have listed are still alive
)

// phases has the phase of each address that is not foreign. It is never modified.
type phases map[netip.Addr]phase

// mayHaveOpen reports whether this node's connections to the address may be alive.
func (p phases) mayHaveOpen(a netip.Addr) bool { return p[a] != foreign }

// isServed reports whether clients reach this node at the address.
func (p phases) isServed(a netip.Addr) bool { return p[a] >= starting }

// servesAlone reports whether no other node has live connections to an address that this node serves.
func (p phases) servesAlone(a netip.Addr) bool { return p.isServed(a) && p[a] != forwarding }

func phasesOf(node string, s *api.Status, c *config.Cluster) phases {
	relevant := map[string]*api.GroupStatus{}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Owner == node || g.Forwarding.InProgress() {
			relevant[g.Name] = g
		}
	}
	p := phases{}
	for i := range c.Groups {
		definition := &c.Groups[i]
		g := relevant[definition.Name]
		if g == nil {
			continue
		}
		for j := range definition.Resources {
			r := &definition.Resources[j]
			if address, ok := r.ServiceAddress(); ok {
				address = address.WithZone("")
				p[address] = max(p[address], phaseOf(node, g, r.Name))
			}
		}
	}
	return p
}

func phaseOf(node string, g *api.GroupStatus, resource string) phase {
	// The start of an address sends the announcement before reporting success. Just after a grant, the resources may
	// still be those of the previous owner.
	isAnnounced := slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		return r.Name == resource && r.Node == g.Owner && r.State == api.ResourceRunning
	})
	switch {
	case g.Owner != node:
		return draining
	case !isAnnounced || g.State == api.GroupStopping:
		return inactive
	case g.Forwarding.InProgress():
		return forwarding
	case g.State == api.GroupRunning:
		return running
	}
	return starting
}

// Run lists, shares and tickles connections until ctx ends. On a witness it returns at once.
func (t *Tracker) Run(ctx context.Context) {
	if t.options.Published.Status().OnWitness() {
		return
	}
	defer t.kernel.close()
	defer t.work.Wait()

	var status *api.Status
	var active *published.ActiveConfig
	for {
		changed := t.options.Published.Changed()
		if s, a := t.options.Published.Status(), t.options.Published.Active(); s != status || a != active {
			status, active = s, a
			t.followNodes(ctx, status)
			t.followGroups(ctx, phasesOf(t.options.Node, status, &active.Config))
		}
		if len(t.phases) > 0 && !time.Now().Before(t.scanner.next) {
			t.scanner.run(t.scanIfChanged)
		}
		t.sweep(status, &active.Config)

		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-t.received:
			t.tickleLost(ctx)
		case <-t.timer():
		}
	}
}

// timer returns a channel for the next scan or sweep. It is nil on a node that has neither to do.
func (t *Tracker) timer() <-chan time.Time {
	switch {
	case len(t.phases) > 0:
		return time.After(time.Until(t.scanner.next))
	case !t.nextSweep.IsZero():
		return time.After(time.Until(t.nextSweep))
	}
	return nil
}

// followGroups reacts to new phases. It scans at once, so that the next owner of an address that is being stopped
// learns of the newest connections.
func (t *Tracker) followGroups(ctx context.Context, current phases) {
	if maps.Equal(current, t.phases) {
		return
	}
	t.scanner.run(func() { t.scan(current) })
	t.tickleLost(ctx)
}

// tickleLost begins to tickle the connections to served addresses that are listed, but not open on this node.
func (t *Tracker) tickleLost(ctx context.Context) {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.stranded.where(t.phases.servesAlone)
	for _, p := range t.peers {
		known = known.with(p.listed.where(t.phases.servesAlone))
	}
	lost := known.without(t.handled).without(t.open)
	t.handled = known
	if len(lost) > 0 {
		t.work.Go(func() { t.tickle(ctx, lost) })
	}
}

// sweep drops the stranded connections whose owner has had the time to tickle them, or whose address is no longer
// configured.
func (t *Tracker) sweep(s *api.Status, c *config.Cluster) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.stranded) == 0 || time.Now().Before(t.nextSweep) {
		return
	}

	isRunning := map[string]bool{}
	for i := range s.Groups {
		isRunning[s.Groups[i].Name] = s.Groups[i].State == api.GroupRunning && !s.Groups[i].Forwarding.InProgress()
	}
	isDown := map[netip.Addr]bool{}
	for i := range c.Groups {
		for _, address := range c.Groups[i].Addresses() {
			isDown[address.WithZone("")] = !isRunning[c.Groups[i].Name]
		}
	}
	isSettled := func(a netip.Addr) bool { return !isDown[a] }

	t.stranded = t.stranded.without(t.expiring.where(isSettled))
	t.expiring = t.stranded.where(isSettled)
	t.nextSweep = time.Now().Add(sweepInterval)
	if len(t.stranded) == 0 {
		t.stranded, t.expiring, t.nextSweep = nil, nil, time.Time{}
	}
	t.publish()
}

// strand adds to the stranded connections, as far as there is room. The caller holds mu.
func (t *Tracker) strand(s set) {
	room := maxConnections - len(t.stranded)
	t.stranded = t.stranded.with(s[:min(len(s), room)])
}

// publish wakes the goroutines that update the peers, if this node's list has changed. The caller holds mu.
func (t *Tracker) publish() {
	listed := t.open.with(t.stranded)
	if slices.Equal(listed, t.listed) {
		return
	}
	t.listed = listed
	for _, p := range t.peers {
		wake(p.changed)
	}
}

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
