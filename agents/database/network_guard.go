package database

import (
	"context"
	"slices"
	"sync"
	"time"

	"haven/cluster/replication"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/problem"
)

// guardInterval is how soon the packet filter follows an edit of the server's setting, and returns after a firewall's reload.
const guardInterval = 3 * time.Second

// networkGuard keeps the packet filter of a server in force; see networks.go. The filter outlasts the daemon and the
// group, because the server may keep running without them. So does the filter of a former port, on which the server
// listens until its restart.
type networkGuard struct {
	*database
	configured chan struct{} // signals a new configuration

	updating  sync.Mutex // guards isRemoved, and orders the changes of the filter
	isRemoved bool       // this daemon has removed the filter, so that a server without one costs no further call

	mu      sync.Mutex
	failure error // of the last update
}

func (g *networkGuard) run(ctx context.Context) {
	for ctx.Err() == nil {
		g.update(ctx)
		select {
		case <-time.After(guardInterval):
		case <-g.configured:
		case <-ctx.Done():
		}
	}
}

// wake lets the filter admit a new virtual IP before its first client comes.
func (g *networkGuard) wake() {
	select {
	case g.configured <- struct{}{}:
	default:
	}
}

// update installs or removes the filter. It gives up after queryTimeout, because no filter is worth an outage.
func (g *networkGuard) update(ctx context.Context) {
	listener, isListener := g.server().Server.(Listener)
	if !isListener || g.Firewall == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := blocking.Call(ctx, func(ctx context.Context) (any, error) { return nil, g.follow(ctx, listener) })
	if ctx.Err() != nil {
		return // a busy machine is no finding
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failure = err
}

// follow makes the filter agree with the server's setting and the configuration.
func (g *networkGuard) follow(ctx context.Context, listener Listener) error {
	l, err := listener.Listening(ctx)
	if err != nil {
		return nil // the status reports a server whose files cannot be read
	}
	g.updating.Lock()
	defer g.updating.Unlock()
	c := g.cluster.Load()
	group := g.assignment().groupIn(c)
	if len(peers(c, group)) == 0 {
		return nil // the group is being removed, and its clients may be served until it has stopped
	}

	if l.IsLimited {
		g.isRemoved = false
		return g.installFilter(c, group, l)
	}
	if g.isRemoved {
		return nil
	}
	for _, port := range l.filteredPorts() {
		if err := g.Firewall.Remove(port); err != nil {
			return err
		}
	}
	g.isRemoved = true
	return nil
}

// inspect adds a finding if the filter is not as it should be.
func (g *networkGuard) inspect(found *Inspection) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failure == nil {
		return
	}
	found.Findings = append(slices.Clip(found.Findings), problem.Problem{
		Code:     replication.Advisory,
		Part:     "networks",
		Headline: "the server's networks are not limited as intended",
		Cause:    diag.Of(g.failure).Or("Haven cannot update the packet filter of the server's port").Cause,
		Output:   diag.Of(g.failure).Output,
		Fix:      "correct the cause; Haven then updates the filter by itself",
	})
}
