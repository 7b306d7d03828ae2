package resources

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"haven/agents"
	"haven/config"
)

// preparations calls agents.Preparer for all resources that this node may run, wherever they
// run now.
type preparations struct {
	manager *Manager
	view    View

	// Prepared agents by name.
	configured map[string]agents.Preparer // in the active configuration
	removed    map[string]agents.Preparer // no longer configured; released once they have stopped
}

// Timeouts for preparing and releasing all agents, and the retry interval for releasing.
const (
	prepareTimeout  = time.Minute
	releaseTimeout  = 20 * time.Second
	releaseInterval = 10 * time.Second
)

func (m *Manager) preparations(v View) *preparations {
	return &preparations{manager: m, view: v, configured: map[string]agents.Preparer{}, removed: map[string]agents.Preparer{}}
}

// run prepares configured agents and releases removed ones. When the context ends it releases all.
func (p *preparations) run(ctx context.Context) {
	var seen *config.Cluster
	for ctx.Err() == nil {
		changed := p.view.Changed()
		if c, _ := p.view.Config(); c != nil && c != seen {
			seen = c
			p.configure(c)
			p.prepare(ctx)
		}
		p.release(ctx)

		var again <-chan time.Time
		if len(p.removed) > 0 {
			again = time.After(releaseInterval)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
	maps.Copy(p.removed, p.configured)
	p.release(context.Background())
}

// configure sorts the agents into configured and removed ones for a new configuration.
func (p *preparations) configure(c *config.Cluster) {
	maps.Copy(p.removed, p.configured)
	clear(p.configured)
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if x, ok := p.manager.agent(r.Agent).(agents.Preparer); ok && slices.Contains(g.Nodes, p.manager.options.Node) {
				p.configured[r.Agent] = x
				delete(p.removed, r.Agent)
			}
		}
	}
}

func (p *preparations) prepare(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	// In parallel, so that they can share slow work such as a daemon-reload.
	var wait sync.WaitGroup
	for _, x := range p.configured {
		wait.Go(func() {
			if err := x.Prepare(limited); err != nil && ctx.Err() == nil {
				p.manager.options.Log.Warn("cannot prepare a resource; its start may take longer", "error", err)
			}
		})
	}
	wait.Wait()
}

func (p *preparations) release(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	var wait sync.WaitGroup
	var mu sync.Mutex
	for name, x := range maps.Clone(p.removed) {
		wait.Go(func() {
			released, err := x.Release(limited)
			if err != nil && ctx.Err() == nil {
				p.manager.options.Log.Warn("cannot undo the preparation of a resource", "error", err)
			}
			if released {
				mu.Lock()
				defer mu.Unlock()
				delete(p.removed, name)
			}
		})
	}
	wait.Wait()
}
