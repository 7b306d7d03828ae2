package resources

import (
	"context"
	"slices"
	"time"

	"haven/agents"
	"haven/cluster"
	"haven/config"
)

const (
	// lookTime is how long this node may be looked at for one group. What hangs, such as a
	// file system of a dead server, says nothing.
	lookTime = 2 * time.Second
	// lookEvery is the time between two looks, and lookSoon the same while something is
	// missing: a group waits for it.
	lookEvery, lookSoon = 30 * time.Second, time.Second
	// missedQueue has room for every group of the largest configuration.
	missedQueue = 1000
)

// inspection is what this node has of a group's needs.
type inspection struct {
	group    config.Group
	due      time.Time
	told     bool
	resource string // that lacks something; empty: none does
	why      string
	pending  chan inspection // of a look that has not returned
}

// inspectGroups looks whether this node has what its groups need: for each new configuration,
// and again and again. It delivers what it finds until the context ends.
func (m *Manager) inspectGroups(ctx context.Context, v View) {
	var seen *config.Cluster
	var all []*inspection
	for ctx.Err() == nil {
		changed := v.Changed()
		c, digest := v.Config()
		if c != seen {
			seen, all = c, nil
			for _, g := range c.Groups {
				if slices.Contains(g.Nodes, m.o.Node) {
					all = append(all, &inspection{group: g})
				}
			}
		}
		wait := lookEvery
		for _, x := range all {
			if !time.Now().Before(x.due) {
				m.inspect(ctx, x, digest)
			}
			wait = min(wait, time.Until(x.due))
		}
		select {
		case <-changed:
		case group := <-m.missed:
			for _, x := range all {
				if x.group.Name == group && x.resource == "" {
					x.due = time.Time{}
				}
			}
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
}

// inspectNow does not let a group wait for its next look: only a look that has missed
// something notices within a second that it is back.
func (m *Manager) inspectNow(group string) {
	select {
	case m.missed <- group:
	default:
	}
}

// inspect looks once, and tells what is new.
func (m *Manager) inspect(ctx context.Context, x *inspection, digest string) {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	if x.pending == nil {
		found := make(chan inspection, 1)
		x.pending = found
		go func() { found <- m.lacks(ctx, x.group) }()
	}
	x.due = time.Now().Add(lookSoon)
	select {
	case <-ctx.Done():
		return
	case now := <-x.pending:
		x.pending = nil
		if now.resource == "" {
			x.due = time.Now().Add(lookEvery)
		}
		if x.told && x.resource == now.resource && x.why == now.why {
			return
		}
		was := x.resource
		x.told, x.resource, x.why = true, now.resource, now.why
		ev := cluster.Inspected{Digest: digest, Group: x.group.Name}
		if x.resource != "" {
			ev.Lacks = x.resource + ": " + x.why
		}
		m.o.Deliver(ev)
		if was != "" && was != x.resource { // it is asked itself at once
			m.o.Deliver(cluster.Suspect{Group: x.group.Name, Resource: was})
		}
	}
}

// lacks finds the first resource of a group that cannot run on this node as it is now.
func (m *Manager) lacks(ctx context.Context, g config.Group) (x inspection) {
	runner := transient{Programs{Purpose: "inspection"}}
	for i, r := range g.Resources {
		call := &agents.Call{Group: g.Name, Resource: r, Earlier: g.Resources[:i], Runner: runner, Log: m.o.Log}
		if why := m.o.Registry.Lacks(ctx, call); why != "" {
			return inspection{resource: r.Name, why: why}
		}
	}
	return x
}
