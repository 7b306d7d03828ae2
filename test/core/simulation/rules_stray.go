package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// I35: a service or storage that something else starts on a standby is stopped within a monitor interval.

// stray starts a resource of a running group on one of its standbys, if there is one, and waits for its stop. The
// cluster must be at rest.
func (c *command) stray() error {
	w := c.w
	r := strayCandidate(w)
	if r == nil {
		return nil
	}
	w.tracef("something starts %s on %s", r.key, r.n.name)
	r.foreign = true
	r.set(stateRunning)

	limit := r.def.MonitorInterval + 2*time.Second
	for end := w.now + limit; r.onStandby() && w.now < end && w.violation == nil; {
		w.Run(time.Second)
	}
	if r.onStandby() {
		w.violate("I35", "%s still runs on the standby %s after %s", r.key, r.n.name, limit)
	}
	return nil
}

// onStandby reports whether the resource runs on a node that does not own its group. Even a cluster at rest may move a
// group, when a failback is due. The new owner then keeps the instance that it finds.
func (r *resource) onStandby() bool {
	owns := func(g api.GroupStatus) bool { return g.Name == r.group && g.Owner == r.n.nodeName() }
	s := r.n.w.quorateStatus()
	return r.present() && (s == nil || !slices.ContainsFunc(s.Groups, owns))
}

// strayCandidate returns a resource that a standby can detect, or nil. Groups that are apart from others are left out,
// and so are replicated resources: their own invariants allow no such start.
func strayCandidate(w *World) *resource {
	s := w.quorateStatus()
	if s == nil {
		return nil
	}
	for _, g := range s.Groups {
		def, ok := w.definition(s.Digest, g.Name)
		if !ok || g.State != api.GroupRunning || len(g.Apart) > 0 {
			continue
		}
		for _, n := range w.nodes {
			if n.name == g.Owner || !n.responsive() || !slices.Contains(def.Nodes, n.name) {
				continue
			}
			i := slices.IndexFunc(def.Resources, func(res config.Resource) bool {
				r := n.resource(g.Name, res)
				replicated := res.Replication != "" || r.volumeCopy() != nil
				return !res.Address && !replicated && res.MonitorInterval > 0 && !r.faults().noStatus
			})
			if i >= 0 {
				r := n.resource(g.Name, def.Resources[i])
				r.def = def.Resources[i]
				return r
			}
		}
	}
	return nil
}
