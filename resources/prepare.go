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
	m *Manager
	v View

	// Prepared agents by name.
	known map[string]agents.Preparer // in the active configuration
	gone  map[string]agents.Preparer // no longer in it; released once they have stopped
}

// Timeouts for preparing and releasing all agents, and the retry interval for releasing.
const (
	prepareTime  = time.Minute
	releaseTime  = 20 * time.Second
	releaseEvery = 10 * time.Second
)

func (m *Manager) preparations(v View) *preparations {
	return &preparations{m: m, v: v, known: map[string]agents.Preparer{}, gone: map[string]agents.Preparer{}}
}

// run prepares configured agents and releases removed ones. When the context ends it releases all.
func (p *preparations) run(ctx context.Context) {
	var seen *config.Cluster
	for ctx.Err() == nil {
		changed := p.v.Changed()
		if c, _ := p.v.Config(); c != nil && c != seen {
			seen = c
			p.follow(c)
			p.prepare(ctx)
		}
		p.release(ctx)

		var again <-chan time.Time
		if len(p.gone) > 0 {
			again = time.After(releaseEvery)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
	maps.Copy(p.gone, p.known)
	p.release(context.Background())
}

// follow sorts the agents into configured and removed ones for a new configuration.
func (p *preparations) follow(c *config.Cluster) {
	maps.Copy(p.gone, p.known)
	clear(p.known)
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if x, ok := p.m.agent(r.Agent).(agents.Preparer); ok && slices.Contains(g.Nodes, p.m.o.Node) {
				p.known[r.Agent] = x
				delete(p.gone, r.Agent)
			}
		}
	}
}

func (p *preparations) prepare(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, prepareTime)
	defer cancel()
	// In parallel, so that they can share slow work such as a daemon-reload.
	var wait sync.WaitGroup
	for _, x := range p.known {
		wait.Go(func() {
			if err := x.Prepare(limited); err != nil && ctx.Err() == nil {
				p.m.o.Log.Warn("cannot prepare a resource; its start may take longer", "error", err)
			}
		})
	}
	wait.Wait()
}

func (p *preparations) release(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, releaseTime)
	defer cancel()
	var wait sync.WaitGroup
	var mu sync.Mutex
	for name, x := range maps.Clone(p.gone) {
		wait.Go(func() {
			released, err := x.Release(limited)
			if err != nil && ctx.Err() == nil {
				p.m.o.Log.Warn("cannot undo the preparation of a resource", "error", err)
			}
			if released {
				mu.Lock()
				defer mu.Unlock()
				delete(p.gone, name)
			}
		})
	}
	wait.Wait()
}
