package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"

	"github.com/hashicorp/memberlist"
)

// protocolVersion is the version this program announces. A peer with a higher
// one causes a warning in the log.
const protocolVersion = 1

// member is memberlist's view of another configured node. It only triggers a
// rejoin: the core detects failures with its own heartbeats.
type member struct {
	Name    string
	Alive   bool
	Boot    string // boot id; empty: never met since this daemon started
	Start   string // start id of its daemon
	Version int    // protocol version it speaks
}

// meta is a node's memberlist metadata, sent as JSON.
type meta struct {
	Boot    string `json:"b"`
	Start   string `json:"s"`
	Version int    `json:"v"`
}

// delegate implements memberlist's callbacks. Most of them run with
// memberlist's node lock held: nothing here calls memberlist, waits, or keeps
// its pointers.
type delegate struct {
	transport *transport
	meta      []byte
	version   int
	changed   func(member)

	mu    sync.Mutex
	peers map[string]*member
}

func newDelegate(t *transport, m meta) (*delegate, error) {
	b, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	if len(b) > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("start membership: boot id and start id take %d bytes of metadata, %d are allowed", len(b), memberlist.MetaMaxSize)
	}
	d := &delegate{transport: t, meta: b, version: m.Version, peers: make(map[string]*member)}
	for _, p := range t.roster.Load().order {
		d.peers[p.name] = &member{Name: p.name}
	}
	return d, nil
}

func (d *delegate) NodeMeta(int) []byte               { return d.meta }
func (d *delegate) NotifyMsg([]byte)                  {}
func (d *delegate) GetBroadcasts(int, int) [][]byte   { return nil }
func (d *delegate) LocalState(bool) []byte            { return nil }
func (d *delegate) MergeRemoteState(_ []byte, _ bool) {}
func (d *delegate) NotifyJoin(n *memberlist.Node)     { d.updateMember(n, true) }
func (d *delegate) NotifyUpdate(n *memberlist.Node)   { d.updateMember(n, true) }
func (d *delegate) NotifyLeave(n *memberlist.Node)    { d.updateMember(n, false) }

func (d *delegate) isAlive(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.peers[name]
	return p != nil && p.Alive
}

func (d *delegate) updateMember(n *memberlist.Node, alive bool) {
	var m meta
	known := json.Unmarshal(n.Meta, &m) == nil
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.peers[n.Name]
	if p == nil {
		return // this node itself, or one that is not configured
	}
	before := *p
	if alive && known {
		p.Boot = m.Boot
		p.Start = m.Start
		p.Version = m.Version
	}
	p.Alive = alive
	if *p == before {
		return
	}
	if r := d.transport.roster.Load().peers[n.Name]; r != nil && !alive {
		signal(r.left)
	}
	if p.Version > d.version && p.Start != before.Start {
		d.transport.asyncLog.log(slog.LevelWarn,
			fmt.Sprintf("node %s speaks protocol version %d, this program knows %d: update this node", p.Name, p.Version, d.version),
			slog.String("node", p.Name))
	}
	if d.changed != nil {
		d.changed(*p)
	}
}

// NotifyAlive refuses nodes that are not configured.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	if n.Name == d.transport.node || d.transport.roster.Load().peers[n.Name] != nil {
		return nil
	}
	d.transport.counts.rejected.Add(1)
	address, _ := netip.AddrFromSlice(n.Addr)
	d.transport.rejections.unknownNode(address.Unmap(), n.Name)
	return errors.New("not configured")
}

// NotifyConflict logs a live node that appears with a second address.
func (d *delegate) NotifyConflict(existing, other *memberlist.Node) {
	d.transport.counts.conflicts.Add(1)
	address, _ := netip.AddrFromSlice(other.Addr)
	d.transport.rejections.report(address.Unmap(), reasonConflict, slog.LevelError,
		"node %s is reported at %s and at %s: two machines have the same name, or their haven.toml differ", existing.Name, existing.Addr, other.Addr)
}

// add registers the new peers of a roster before the roster is used. known
// lists the nodes that memberlist already considers alive; it will not
// announce those.
func (d *delegate) add(r *roster, known map[string]bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range r.order {
		if d.peers[p.name] == nil {
			d.peers[p.name] = &member{Name: p.name, Alive: known[p.name]}
		}
	}
}

// remove forgets a node, after the roster without it is in use.
func (d *delegate) remove(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.peers, name)
}
