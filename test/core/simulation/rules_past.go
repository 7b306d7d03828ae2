package simulation

import (
	"fmt"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// I40: Haven leaves alone what the configuration has released.

// releasedResource is a resource that systemd has taken over on a node. What systemd does with it is not simulated:
// any operation of Haven's is a violation.
type releasedResource struct {
	n       *node
	group   string
	def     config.Resource
	lineage string // the log ID, a prefix of the lineage in which the configuration has released it
}

// gives reports whether the group's definition has the resource on that node.
func gives(def *config.Group, n *node, resource config.Resource) bool {
	same := func(other config.Resource) bool { return sameResource(other, resource) }
	return slices.Contains(def.Nodes, n.nodeName()) && slices.ContainsFunc(def.Resources, same)
}

// handBack releases the resources of all earlier configurations, if the operator's newest one is in force.
func (c *command) handBack() error {
	w := c.w
	i := slices.IndexFunc(w.nodes, func(n *node) bool {
		return n.acceptsRequests() && n.leaseValid() && n.daemon.status().Digest == w.file.Digest()
	})
	if i < 0 || slices.ContainsFunc(w.nodes, (*node).isApplying) {
		return fmt.Errorf("the newest configuration is not in force")
	}
	status := w.nodes[i].daemon.status()
	for _, digest := range slices.Sorted(maps.Keys(w.ops.configs)) {
		for _, old := range w.ops.configs[digest].Groups {
			for _, n := range w.nodes {
				w.rules.release(n, &old, status)
			}
		}
	}
	return nil
}

// isApplying reports whether the node's daemon has yet to answer an apply, which may bring back an earlier file.
func (n *node) isApplying() bool {
	if n.daemon == nil {
		return false
	}
	return slices.ContainsFunc(n.w.ops.requests, func(req *issuedRequest) bool {
		toThisDaemon := req.node == n.name && req.at >= n.daemon.startedAt
		return toThisDaemon && req.request.Verb == api.RequestConfig && !req.answered
	})
}

// release hands back those resources of an earlier definition that the node is done with.
func (r *rules) release(n *node, old *config.Group, status *api.Status) {
	held := n.holdings[old.Name].Definition
	owns := slices.ContainsFunc(status.Groups, func(g api.GroupStatus) bool { return g.Name == old.Name && g.Owner == n.nodeName() })
	uninformed := n.daemon != nil && n.leaseValid() && n.daemon.status().Digest != status.Digest
	if uninformed || owns && n.powered && held == nil {
		return // an owner keeps its old resources until it is granted the new ones
	}

	present, _ := r.w.file.Group(old.Name)
	for _, res := range old.Resources {
		isRes := func(other config.Resource) bool { return sameResource(other, res) }
		stillHeld := n.powered && held != nil && slices.ContainsFunc(held.Resources, isRes)
		actual := n.byKey[old.Name+"/"+res.Name]
		runs := actual != nil && actual.present()
		if gives(old, n, res) && !gives(&present, n, res) && !stillHeld && !runs && r.findReleased(n, old.Name, res) < 0 {
			r.released = append(r.released, releasedResource{n: n, group: old.Name, def: res, lineage: status.LogID})
			r.w.tracef("systemd takes over %s/%s on %s", old.Name, res.Name, n.name)
		}
	}
}

// reclaim ends the release of the resources that a new definition has again.
func (r *rules) reclaim(def *config.Group) {
	r.released = slices.DeleteFunc(r.released, func(x releasedResource) bool {
		return x.group == def.Name && gives(def, x.n, x.def)
	})
}

// findReleased returns the index of a resource in released, or -1.
func (r *rules) findReleased(n *node, group string, res config.Resource) int {
	return slices.IndexFunc(r.released, func(x releasedResource) bool {
		return x.n == n && x.group == group && sameResource(x.def, res)
	})
}

// checkReleased checks I40 for an operation or a hook.
func (r *rules) checkReleased(n *node, group string, res config.Resource, what string) {
	if len(r.released) == 0 {
		return
	}
	if r.findReleased(n, group, res) >= 0 {
		r.w.violate("I40", "%s orders %s of %s/%s, which the configuration has released", n.name, what, group, res.Name)
	}
}

// checkReleasedHook checks I40 for a hook of a group that has been removed. The stop hook may follow the stop.
// A group remains the node's concern while the node is configured with, or still holds, a resource that is not released.
func (r *rules) checkReleasedHook(n *node, group string, hook config.Hook) {
	if len(r.released) == 0 {
		return
	}
	known, _ := n.activeConfig().Group(group)
	resources := known.Resources
	if held := n.holdings[group].Definition; held != nil {
		resources = slices.Concat(resources, held.Resources)
	}
	managed := slices.ContainsFunc(resources, func(res config.Resource) bool { return r.findReleased(n, group, res) < 0 })
	i := slices.IndexFunc(r.released, func(x releasedResource) bool { return x.n == n && x.group == group })
	queuedBefore := r.w.recent(r.group(group).removedAt, r.w.timing.Deadtime) && n.startedAt < r.group(group).removedAt
	if !managed && i >= 0 && hook != config.HookStop && !queuedBefore {
		r.checkReleased(n, group, r.released[i].def, "the hook "+string(hook))
	}
}

// checkHoldings checks that at rest only a group's owner has a record of it. I40 relies on these records.
func (w *World) checkHoldings(status *api.Status) *Violation {
	for _, n := range w.nodes {
		for _, name := range slices.Sorted(maps.Keys(n.holdings)) {
			owns := func(g api.GroupStatus) bool { return g.Name == name && g.Owner == n.nodeName() }
			stale := n.daemon != nil && n.holdings[name].Definition != nil && !slices.ContainsFunc(status.Groups, owns)
			if stale && !n.hasPartOf(name) && w.rules.group(name).failedAt[n.name] == 0 {
				return w.notSettled("%s still holds %s, which it neither owns nor runs", n.name, name)
			}
		}
	}
	return nil
}
