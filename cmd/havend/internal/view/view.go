// Package view has what the event loop publishes for all other goroutines of the daemon: the status and the active
// configuration.
package view

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// ActiveConfig is the configuration that is active on this node. It must not be modified.
type ActiveConfig struct {
	Config config.Cluster
	Digest string
}

// View implements resources.View and needs.View, and is safe for concurrent use.
type View struct {
	node string

	status        atomic.Pointer[api.Status]
	active        atomic.Pointer[ActiveConfig]
	deadtimeInUse atomic.Int64

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at each change
}

// New returns the view of a node, which has neither a status nor a configuration yet.
func New(node string) *View { return &View{node: node, changed: make(chan struct{})} }

// Status returns the newest status, or nil before the first. It must not be modified.
func (v *View) Status() *api.Status { return v.status.Load() }

// SetStatus publishes a status. Like the other setters, it leaves NotifyChange to the caller.
func (v *View) SetStatus(s *api.Status) { v.status.Store(s) }

// Active returns the active configuration, or nil before the first status. The pointer changes whenever the
// configuration does.
func (v *View) Active() *ActiveConfig { return v.active.Load() }

// SetActive publishes a configuration.
func (v *View) SetActive(c config.Cluster, digest string) {
	v.active.Store(&ActiveConfig{Config: c, Digest: digest})
}

// SetDeadtime publishes the deadtime in use.
func (v *View) SetDeadtime(d time.Duration) { v.deadtimeInUse.Store(int64(d)) }

// Deadtime returns the deadtime in use, which differs from the configured one during a change.
func (v *View) Deadtime() time.Duration { return time.Duration(v.deadtimeInUse.Load()) }

// Config returns the active configuration and its digest, or nil before the first status.
func (v *View) Config() (*config.Cluster, string) {
	if f := v.active.Load(); f != nil {
		return &f.Config, f.Digest
	}
	return nil, ""
}

// Frozen reports whether a group must not be touched on this node.
func (v *View) Frozen(group string) bool {
	return FrozenGroups(v.Status(), v.node)(group)
}

// Unmanaged reports whether a group is unmanaged (resources.View).
func (v *View) Unmanaged(group string) bool {
	g, _ := v.Status().FindGroup(group)
	return g.Unmanaged
}

// NewestCopy returns the node that is known to have the only complete copy of a resource's data, or "" (resources.View).
func (v *View) NewestCopy(group, resource string) string {
	return v.Status().NewestCopy(group, resource)
}

// InMaintenanceOrStandby reports whether an operator may be working on this node (needs.View).
func (v *View) InMaintenanceOrStandby() bool {
	s := v.Status()
	self, _ := s.FindNode(v.node)
	return s.Maintenance || self.Maintenance || self.Standby
}

// IsStoppingResources reports whether a group may be stopping resources, or is about to (needs.View).
func (v *View) IsStoppingResources() bool {
	s := v.Status()
	if s.Quorum && s.Digest != v.Active().Digest {
		return true // the status does not show the effects of the configuration yet
	}
	return slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool {
		isOutdated := g.Owner == v.node && (g.Removed || g.HasReason(placement.ReasonOldLine))
		return g.State == api.GroupStopping || isOutdated && g.State != api.GroupBlocked && !v.Frozen(g.Name)
	})
}

// InMaintenance reports whether the cluster, this node or the group is in maintenance (resources.View).
func (v *View) InMaintenance(group string) bool {
	s := v.Status()
	g, _ := s.FindGroup(group)
	return s.InMaintenance(g, v.node)
}

// IsUntrusted reports whether a node is a witness or unknown. A witness may be stolen, so its answers are
// only displayed, and decide nothing.
func (v *View) IsUntrusted(name string) bool {
	n, known := v.Status().FindNode(name)
	return !known || n.Witness
}

// PageNames returns the host names under which the page may be opened.
func (v *View) PageNames() (names []string) {
	c, _ := v.Config()
	for _, n := range c.Nodes {
		names = append(names, n.Name)
	}
	return append(names, c.PageNames...)
}

// Changed returns a channel that is closed at the next change.
func (v *View) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.changed
}

// NotifyChange wakes those who wait on Changed.
func (v *View) NotifyChange() {
	v.mu.Lock()
	defer v.mu.Unlock()
	close(v.changed)
	v.changed = make(chan struct{})
}

// AwaitStatus waits until the status fulfils a condition. If ctx ends first, it returns the cause.
func (v *View) AwaitStatus(ctx context.Context, done func(*api.Status) bool) error {
	for {
		changed := v.Changed()
		if done(v.Status()) {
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
