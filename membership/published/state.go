// Package published has what the event loop publishes for all other goroutines of the daemon: the status and the active
// configuration.
package published

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// ActiveConfig is the configuration that is active on this node. It must not be modified.
type ActiveConfig struct {
	Config config.Cluster
	Digest string
}

// Stall is a time in which the event loop did not run, and which came close to deadtime.
type Stall struct {
	Length time.Duration
	End    time.Time
}

// State is what a node has published last. It implements resources.View and needs.View, and is safe for concurrent use.
type State struct {
	node string

	status        atomic.Pointer[api.Status]
	active        atomic.Pointer[ActiveConfig]
	deadtimeInUse atomic.Int64
	lastStep      atomic.Int64
	lastStall     atomic.Pointer[Stall]

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at each change
}

// Status returns the newest status, or nil before the first. It must not be modified.
func (state *State) Status() *api.Status { return state.status.Load() }

// Active returns the active configuration, or nil before the first status. The pointer changes whenever the
// configuration does.
func (state *State) Active() *ActiveConfig { return state.active.Load() }

// Deadtime returns the deadtime in use, which differs from the configured one during a change.
func (state *State) Deadtime() time.Duration { return time.Duration(state.deadtimeInUse.Load()) }

// LastStep returns when the loop has last stepped the core, on CLOCK_BOOTTIME, or 0 before the first step.
func (state *State) LastStep() time.Duration { return time.Duration(state.lastStep.Load()) }

// LastStall returns the newest stall of the loop, or nil.
func (state *State) LastStall() *Stall { return state.lastStall.Load() }

// Config returns the active configuration and its digest, or nil before the first status.
func (state *State) Config() (*config.Cluster, string) {
	if f := state.active.Load(); f != nil {
		return &f.Config, f.Digest
	}
	return nil, ""
}

// Frozen reports whether a group must not be touched on this node.
func (state *State) Frozen(group string) bool {
	return FrozenGroups(state.Status(), state.node)(group)
}

// Unmanaged reports whether a group is unmanaged (resources.View).
func (state *State) Unmanaged(group string) bool {
	g, _ := state.Status().FindGroup(group)
	return g.Unmanaged
}

// NewestCopy returns the node that is known to have the only complete copy of a resource's data, or "" (resources.View).
func (state *State) NewestCopy(group, resource string) string {
	return state.Status().NewestCopy(group, resource)
}

// InMaintenanceOrStandby reports whether an operator may be working on this node.
func (state *State) InMaintenanceOrStandby() bool {
	s := state.Status()
	self, _ := s.FindNode(state.node)
	return s.Maintenance || self.Maintenance || self.Standby
}

// InMaintenance reports whether the cluster, this node or the group is in maintenance (resources.View).
func (state *State) InMaintenance(group string) bool {
	s := state.Status()
	g, _ := s.FindGroup(group)
	return s.InMaintenance(g, state.node)
}

// IsUntrusted reports whether a node is a witness or unknown. A witness may be stolen, so its answers are
// only displayed, and decide nothing.
func (state *State) IsUntrusted(name string) bool {
	n, known := state.Status().FindNode(name)
	return !known || n.Witness
}

// PageNames returns the host names under which the page may be opened.
func (state *State) PageNames() (names []string) {
	c, _ := state.Config()
	for _, n := range c.Nodes {
		names = append(names, n.Name)
	}
	return append(names, c.PageNames...)
}

// Changed returns a channel that is closed at the next change.
func (state *State) Changed() <-chan struct{} {
	state.mu.Lock()
	defer state.mu.Unlock()
	return state.changed
}

// NotifyChange wakes those who wait on Changed.
func (state *State) NotifyChange() {
	state.mu.Lock()
	defer state.mu.Unlock()
	close(state.changed)
	state.changed = make(chan struct{})
}

// AwaitStatus waits until the status fulfils a condition. If ctx ends first, it returns the cause.
func (state *State) AwaitStatus(ctx context.Context, done func(*api.Status) bool) error {
	for {
		changed := state.Changed()
		if done(state.Status()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// FrozenGroups returns a test for groups that must not be touched on a node: unmanaged groups, and
// those under group, node or cluster maintenance.
func FrozenGroups(st *api.Status, node string) func(group string) bool {
	if st == nil {
		return func(string) bool { return false }
	}
	return func(group string) bool {
		g, _ := st.FindGroup(group)
		return !st.IsManaged(g, node)
	}
}
