package resources

import (
	"context"
	"sync"

	"haven/agents"
	"haven/config"
)

// View provides the cluster state that Follow needs. It must be safe for concurrent use.
type View interface {
	// Config returns this node's active configuration and its digest, or nil if it is not known
	// yet. The pointer changes only with the configuration.
	Config() (c *config.Cluster, digest string)
	// Frozen reports whether the group must not be touched on this node, because it is unmanaged
	// or in maintenance.
	Frozen(group string) bool
	// Unmanaged reports whether the group is unmanaged.
	Unmanaged(group string) bool
	// InMaintenance reports whether the group must not be monitored either.
	InMaintenance(group string) bool
	// NewestCopy returns the node that is known to have the only complete copy of a resource's data, or "".
	NewestCopy(group, resource string) string
	// Changed returns a channel that is closed when the other results may have changed.
	Changed() <-chan struct{}
}

// Follow runs the background work for the resources that this node may run, until the
// context ends. It reports missing dependencies (agents.Diagnoser) and the state of local data
// (agents.Replicated, agents.DiskUser), protects that data (agents.CopyKeeper), prepares starts
// (agents.Preparer) and does standby work (agents.Standby). Call KillOrphans first.
//
// Before it returns it undoes the preparations, which may take 20 seconds. Standby settings
// stay in place.
func (m *Manager) Follow(ctx context.Context, v View) {
	m.view.Store(&v)
	var loops sync.WaitGroup
	loops.Go(func() { m.inspectGroups(ctx, v) })
	sampled := make(chan struct{}, 1)
	loops.Go(func() { m.reportCopies(ctx, v, sampled) })
	loops.Go(func() { m.keepCopies(ctx, v, sampled) })
	loops.Go(func() { m.watchDisks(ctx, v) })
	loops.Go(func() { m.preparations(v).run(ctx) })
	loops.Go(func() { m.standbyLoop(v).run(ctx) })
	loops.Go(func() { m.pauseChecks(ctx, v) })
	loops.Wait()
}

// agent returns the named agent, or nil.
func (m *Manager) agent(name string) agents.Agent {
	found, err := m.options.Registry.Find(name)
	if err != nil {
		return nil
	}
	return found.Agent
}
