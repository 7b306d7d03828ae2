package resources

import (
	"context"
	"slices"
	"time"

	"haven/agents"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

const (
	// copyTimeout limits one CopyState call.
	copyTimeout = 5 * time.Second
	// copyInterval is the normal interval between CopyState calls.
	copyInterval = 3 * time.Second
	// soleCopyInterval applies while only one node has the newest data. The other node cannot take over until both
	// nodes report that its copy has caught up.
	soleCopyInterval = time.Second
)

// reportCopies polls and delivers the state of this node's replicated data, for running and
// stopped groups, until the context ends. Without replicated resources it sleeps until the
// configuration changes. It signals sampled after each round.
func (m *Manager) reportCopies(ctx context.Context, v View, sampled chan struct{}) {
	var seen *config.Cluster
	var replicated []config.Group
	wasSole := map[string]bool{} // by resource
	for ctx.Err() == nil {
		if c, _ := v.Config(); c != seen {
			seen = c
			replicated = m.replicatedGroups(c)
		}

		wait := copyInterval
		sample := m.sample.Load()
		isUrgent := m.sampleIsUrgent.Swap(false)
		for _, g := range replicated {
			for _, r := range g.Resources {
				s, ok := m.copyState(ctx, g.Name, r)
				if ctx.Err() != nil {
					return
				}
				if s.Sole != "" || s.Unfit != "" || s.ServesPeer {
					wait = soleCopyInterval
				}
				key := agents.Key(r.IDIn(g.Name))
				if wasSole[key] && s.Sole == "" {
					// The resync has ended: do not show the monitor's warning for the rest of its interval.
					m.options.Deliver(protocol.MonitorNow{Group: g.Name, Resource: r.Name})
				}
				wasSole[key] = s.Sole != ""
				// Report the state even if unchanged: the core may not have known the group before. But without a free
				// descriptor the state cannot be read, and a healthy copy would look bad.
				if ok && process.CheckDescriptors() == nil {
					m.options.Deliver(protocol.CopyReported{
						Storage:   r.StorageName(),
						CopyState: protocol.CopyState(s),
						Sample:    sample,
					})
				}
			}
		}

		if seen != nil {
			wakeUp(sampled)
		}
		if isUrgent { // only now, or the keeper could get the previous sample, and pause again
			wakeUp(m.keepNow)
		}

		var again <-chan time.Time
		if len(replicated) > 0 {
			again = time.After(wait)
		}
		m.awaitCopyReport(ctx, v, seen, again)
	}
}

// awaitCopyReport returns when the next report of the copies is due. That includes a change of the configuration,
// because the core knows nothing about the copies of new storage until they are reported.
func (m *Manager) awaitCopyReport(ctx context.Context, v View, seen *config.Cluster, again <-chan time.Time) {
	for {
		changed := v.Changed()
		if c, _ := v.Config(); c != seen {
			return
		}
		select {
		case <-changed:
		case <-again:
			return
		case <-m.sampleNow:
			return
		case <-ctx.Done():
			return
		}
	}
}

// SampleCopies triggers a report of all copies. The reports that begin after this call carry the number.
func (m *Manager) SampleCopies(number int64) {
	m.sample.Store(number)
	wakeUp(m.sampleNow)
}

// resampleCopies is agents.KeptCopy.Resample.
func (m *Manager) resampleCopies() {
	m.sampleIsUrgent.Store(true)
	wakeUp(m.sampleNow)
}

// PermitConnection says whether this node's copy of some storage may be connected to the other copy. The agent
// acts on that at once.
func (m *Manager) PermitConnection(storage string, connection replication.Connection) {
	m.connections.Store(storage, connection)
	m.standbys.wake()
	wakeUp(m.sampleNow)
	wakeUp(m.keepNow)
}

// permitOf returns the Permit for a call about a resource.
func (m *Manager) permitOf(r config.Resource) agents.Permit {
	return func() agents.Connection {
		stored, _ := m.connections.Load(r.StorageName())
		connection, _ := stored.(replication.Connection)
		return agents.Connection(connection)
	}
}

// replicatedGroups returns the groups that this node may run, reduced to their replicated resources.
func (m *Manager) replicatedGroups(c *config.Cluster) []config.Group {
	var all []config.Group
	for _, g := range c.Groups {
		if !slices.Contains(g.Nodes, m.options.Node) {
			continue
		}
		g.Resources = slices.DeleteFunc(slices.Clone(g.Resources), func(r config.Resource) bool {
			return !r.Replicated || r.Replication != ""
		})
		if len(g.Resources) > 0 {
			all = append(all, g)
		}
	}
	return all
}

// copyState returns the state of this node's copy; ok is false if the resource is not
// replicated. It changes nothing and may run during an operation.
func (m *Manager) copyState(ctx context.Context, group string, r config.Resource) (s agents.CopyState, ok bool) {
	a, ok := m.agent(r.Agent).(agents.Replicated)
	if !ok {
		return s, false
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	// These programs belong to no operation, so their children are killed when they exit.
	runner := transientRunner{Programs{Purpose: "copy-state"}}
	return a.CopyState(ctx, &agents.Call{Group: group, Resource: r, Permit: m.permitOf(r), Runner: runner, Log: m.options.Log}), true
}

// transientRunner runs programs that must leave no processes behind.
type transientRunner struct{ Programs }

// Spawn always fails.
func (transientRunner) Spawn(context.Context, process.Command) (int, error) {
	return 0, errNoSpawn
}

// Transient returns a runner for an agent's diagnosis, which may leave no program running.
func (p Programs) Transient() process.Spawner { return transientRunner{p} }

var errNoSpawn = diag.New("start a program: only an operation may leave a program running")
