package resources

import (
	"context"
	"slices"
	"time"

	"haven/agents"
	"haven/config"
)

const (
	// keepTimeout limits one call of an agents.CopyKeeper.
	keepTimeout = 10 * time.Second
	// keepPause is the least time between two calls. Samples are more frequent during a failover, which must not be slowed down.
	keepPause = 2 * time.Second
)

// keepCopies calls the agents that keep copies after each sample, until the context ends. It is a loop of its own, because
// a sample must not wait for a disk.
func (m *Manager) keepCopies(ctx context.Context, v View, sampled <-chan struct{}) {
	runner := Programs{Purpose: "copy-state"}
	keepers := m.copyKeepers()
	lastErrors := map[string]string{} // by agent
	for ctx.Err() == nil {
		select {
		case <-sampled:
		case <-ctx.Done():
			continue
		}
		for name, keeper := range keepers {
			limited, cancel := context.WithTimeout(ctx, keepTimeout)
			err := keeper.KeepCopies(limited, runner, m.keptCopies(v, keeper))
			cancel()
			if err == nil || ctx.Err() != nil {
				delete(lastErrors, name)
			} else if lastErrors[name] != err.Error() {
				lastErrors[name] = err.Error()
				m.options.Log.Warn("cannot protect this node's replicated data", "agent", name, "error", err)
			}
		}
		select {
		case <-time.After(keepPause):
		case <-m.keepNow:
		case <-ctx.Done():
		}
	}

	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), keepTimeout)
	defer cancel()
	for name, keeper := range keepers {
		if err := keeper.ReleaseCopies(limited, runner, m.unmanagedCopies(v)); err != nil {
			m.options.Log.Warn("cannot undo the settings for replicated data", "agent", name, "error", err)
		}
	}
}

// unmanagedCopies returns this node's replicated resources that belong to unmanaged groups.
func (m *Manager) unmanagedCopies(v View) (all []config.Resource) {
	c, _ := v.Config()
	if c == nil {
		return nil
	}
	for _, g := range m.replicatedGroups(c) {
		if v.Unmanaged(g.Name) {
			all = append(all, g.Resources...)
		}
	}
	return all
}

// copyKeepers returns the agents that keep copies, by name. An agent that no group uses may still have something to undo.
func (m *Manager) copyKeepers() map[string]agents.CopyKeeper {
	keepers := map[string]agents.CopyKeeper{}
	for _, name := range m.options.Registry.Names() {
		native := m.options.Registry.Native(name)
		if keeper, ok := native.(agents.CopyKeeper); ok {
			keepers[native.Metadata(config.Resource{}).Name] = keeper
		}
	}
	return keepers
}

// keptCopies describes this node's copies that belong to an agent.
func (m *Manager) keptCopies(v View, keeper agents.CopyKeeper) (all []*agents.KeptCopy) {
	c, _ := v.Config()
	node := m.options.Node
	for _, g := range m.replicatedGroups(c) {
		for _, r := range g.Resources {
			if owner, _ := m.agent(r.Agent).(agents.CopyKeeper); owner != keeper {
				continue
			}
			all = append(all, &agents.KeptCopy{
				Resource: r, Cluster: c, Definition: &g, Node: node, Log: m.options.Log,
				Peers:  slices.DeleteFunc(slices.Clone(g.Nodes), func(n string) bool { return n == node }),
				Newest: v.NewestCopy(g.Name, r.Name), Frozen: v.Frozen(g.Name), Permit: m.permitOf(r),
				Resample: m.resampleCopies,
			})
		}
	}
	return all
}
