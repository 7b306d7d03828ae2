package tickle

import (
	"context"
	"errors"
	"time"

	"haven/cluster/api"
	"haven/internal/process"
	"haven/membership/peers"
)

// These limit the traffic to a peer. The interval also leaves half of the requests that an rpc.Endpoint accepts in a
// minute to the other methods.
const (
	maxUpdateSize  = 128 << 10 // bytes of encoded connections
	updateInterval = 500 * time.Millisecond
)

// MethodConnections reports a change of the TCP connections to the caller's virtual IPs. The result is the receiver's
// instance. The argument has the addresses of clients, so the method is never called on a witness.
const MethodConnections peers.Method[update, string] = peers.NameConnections

// update is a change of the sender's list. The next update is sent only after the reply.
//
// A daemon begins with an update that has no receiver and no change. So the peers learn that the sender has lost their
// lists.
type update struct {
	From    string `json:"from"`              // the instance of the sender
	To      string `json:"to,omitempty"`      // the instance that has got the earlier updates; any other ignores the change
	Number  uint64 `json:"number"`            // rises with each update, so that a late copy is recognized
	Added   []byte `json:"added,omitempty"`   // see set.encode
	Removed []byte `json:"removed,omitempty"` // see set.encode
}

// peer is another node that is no witness. Tracker.mu protects its fields.
type peer struct {
	name    string
	changed chan struct{}      // wakes share
	cancel  context.CancelFunc // ends share

	instance string // the instance of the peer's daemon; empty if not known yet
	listed   set    // the peer's list, which is kept while the peer is away
	number   uint64 // the number of the peer's last update
	sent     set    // the peer's copy of this node's list
}

// followNodes shares this node's list with each other node that is no witness.
func (t *Tracker) followNodes(ctx context.Context, s *api.Status) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, p := range t.peers {
		if n, known := s.FindNode(name); !known || n.Witness {
			p.cancel()
			t.strand(p.listed)
			t.publish()
			delete(t.peers, name)
		}
	}
	for _, n := range s.Nodes {
		if n.Witness || n.Name == t.options.Node || t.peers[n.Name] != nil {
			continue
		}
		peerCtx, cancel := context.WithCancel(ctx)
		p := &peer{name: n.Name, changed: make(chan struct{}, 1), cancel: cancel}
		t.peers[n.Name] = p
		t.work.Go(func() { t.share(peerCtx, p) })
	}
}

// share sends the changes of this node's list to a peer, until ctx ends.
func (t *Tracker) share(ctx context.Context, p *peer) {
	for number := uint64(1); ctx.Err() == nil; number++ {
		if t.sendUpdate(ctx, p, number) {
			_ = process.Pause(ctx, updateInterval)
			continue
		}
		select {
		case <-p.changed:
		case <-ctx.Done():
		}
	}
}

// sendUpdate sends the next update, and reports whether an update was due and the peer has accepted it.
func (t *Tracker) sendUpdate(ctx context.Context, p *peer, number uint64) bool {
	if t.awaitPresence(ctx, p.name) != nil {
		return false
	}
	t.mu.Lock()
	listed, sent := t.listed, p.sent
	u := update{From: t.instance, To: p.instance, Number: number}
	t.mu.Unlock()

	var added, removed set
	if u.To != "" {
		// Removals come first, so that the peer's copy cannot grow beyond this node's list. They leave room for additions.
		removed, u.Removed = sent.without(listed).encode(maxUpdateSize / 2)
		room := max(len(listed), maxConnections) - len(sent) + len(removed)
		added = listed.without(sent)
		added, u.Added = added[:min(len(added), max(room, 0))].encode(maxUpdateSize - len(u.Removed))
		if len(added)+len(removed) == 0 {
			t.setSent(p, u.To, listed) // both sets are equal, so they can share their memory
			return false
		}
	}

	instance, err := t.deliver(ctx, p.name, u)
	if err != nil {
		return false
	}
	t.setSent(p, u.To, sent.without(removed).with(added))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.meet(p, instance)
	return true
}

// setSent records what an instance of the peer has got, unless the peer's daemon has restarted meanwhile.
func (t *Tracker) setSent(p *peer, instance string, sent set) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p.instance == instance {
		p.sent = sent
	}
}

// deliver repeats an update until the node replies, because the next update depends on whether this update has arrived.
// deliver fails only if the node refuses the update, or ctx ends.
func (t *Tracker) deliver(ctx context.Context, node string, u update) (instance string, err error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, peers.SlowTimeout)
		instance, err = MethodConnections.Call(attempt, t.options.Call, node, u)
		cancel()
		if !peers.IsUnanswered(err) {
			return instance, err
		}
		if err := errors.Join(process.Pause(ctx, updateInterval), t.awaitPresence(ctx, node)); err != nil {
			return "", err
		}
	}
}

// awaitPresence waits until the node is present, and not as a witness, which must never learn the clients' addresses.
func (t *Tracker) awaitPresence(ctx context.Context, node string) error {
	return t.options.Published.AwaitStatus(ctx, func(s *api.Status) bool {
		n, _ := s.FindNode(node)
		return n.IsPresent() && !n.Witness
	})
}

// meet notes the instance of a peer's daemon. A new instance has lost all lists, and so gets this node's list again.
// That list now includes the connections of the previous instance, because after a quick reboot the peer may own the
// addresses again. The caller holds mu.
func (t *Tracker) meet(p *peer, instance string) {
	if p.instance == instance {
		return
	}
	t.strand(p.listed)
	p.instance, p.listed, p.number, p.sent = instance, nil, 0, nil
	t.publish()
	wake(p.changed)
	wake(t.received)
}

// HandleUpdate handles MethodConnections.
func (t *Tracker) HandleUpdate(_ context.Context, r peers.Request[update]) (instance string, err error) {
	u := r.Arg
	added, addedErr := decodeSet(u.Added)
	removed, removedErr := decodeSet(u.Removed)
	if err := errors.Join(addedErr, removedErr); err != nil {
		return "", err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[r.From]
	if p == nil { // this node sends its own first update once it knows the caller
		return "", errors.New(t.options.Node + " does not know " + r.From + " as a full node")
	}
	t.meet(p, u.From)
	if u.To == t.instance && u.Number > p.number {
		p.number = u.Number
		p.listed = p.listed.without(removed).with(added)
		wake(t.received)
	}
	return t.instance, nil
}
