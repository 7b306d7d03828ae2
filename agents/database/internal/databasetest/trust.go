package databasetest

import (
	"context"
	"net/netip"
	"sync"

	"haven/agents/database"
)

// Trust is the database.Trust that all nodes of a test share, in place of their daemons.
type Trust struct {
	nodes []*Node

	mu    sync.Mutex
	known map[string]database.Introduction
}

// newTrust returns a Trust that knows no certificate yet.
func newTrust(nodes []*Node) *Trust {
	return &Trust{nodes: nodes, known: map[string]database.Introduction{}}
}

// knownLocked returns a node's introduction. A test may rename its nodes, so the first one is made on demand.
func (t *Trust) knownLocked(node string) database.Introduction {
	if known, ok := t.known[node]; ok {
		return known
	}
	return database.Introduction{Sources: []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}}
}

// Known implements database.Trust.
func (t *Trust) Known(node string) database.Introduction {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.knownLocked(node)
}

// Renew implements database.Trust.
func (t *Trust) Renew(ctx context.Context, node string) {
	for _, n := range t.nodes {
		if n.Peer.Node != node {
			continue
		}
		if certificates, err := n.Certificates(ctx); err == nil {
			t.Update(node, func(i *database.Introduction) { i.Certificates = certificates })
		}
	}
}

// Update changes the introduction of a node.
func (t *Trust) Update(node string, change func(*database.Introduction)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.knownLocked(node)
	change(&i)
	t.known[node] = i
}
