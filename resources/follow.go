package resources

import (
	"context"
	"sync"

	"haven/agents"
	"haven/config"
)

// View is what a Manager has to know of the cluster beside its orders. Its methods
// may be called from any goroutine.
type View interface {
	// Config is the configuration in force on this node, with its digest: the same pointer
	// until there is another one. Nil: it is not known yet.
	Config() (c *config.Cluster, digest string)
	// Frozen reports whether nothing of the group may be touched on this node, because
	// of maintenance or because the group is not managed.
	Frozen(group string) bool
	// Changed is closed when the others may have another answer.
	Changed() <-chan struct{}
}

// Follow does what the resources that this node may run need beside operations, until
// the context ends: it delivers whether this node has what they need (agents.Needer) and
// what their data here is worth (agents.Replicated), prepares their starts (agents.Preparer), and
// has them do what they do where they do not run (agents.Standby). Call EndPredecessor before.
//
// At the end it takes back what was prepared, which may take 20 seconds. What the
// resources do where they do not run goes on.
func (m *Manager) Follow(ctx context.Context, v View) {
	var loops sync.WaitGroup
	loops.Go(func() { m.inspectGroups(ctx, v) })
	loops.Go(func() { m.judgeCopies(ctx, v) })
	loops.Go(func() { m.preparations(v).run(ctx) })
	loops.Go(func() { m.standbyLoop(v).run(ctx) })
	loops.Wait()
}

// agent is the one that a definition names; nil: there is none.
func (m *Manager) agent(name string) agents.Agent {
	found, err := m.o.Registry.Find(name)
	if err != nil {
		return nil
	}
	return found.Agent
}
