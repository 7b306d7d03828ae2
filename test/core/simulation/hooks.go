package simulation

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// allHooks gives a group all hooks. They take the given time, or 100 ms; beyond their timeout they fail.
func allHooks(takes string) (config.GroupHooks, error) {
	if takes == "" {
		takes = "100ms"
	}
	_, err := time.ParseDuration(takes)
	sleep := []string{"/bin/sleep", takes}
	return config.GroupHooks{Start: sleep, Stop: sleep, Standby: sleep, Failed: sleep, Shutdown: sleep}, err
}

// savedRoles returns what the previous daemon of this boot has kept.
func (n *node) savedRoles() []protocol.HookRole { return slices.Collect(maps.Values(n.roles)) }

// runHook runs a hook, and checks that it is the only one of its group.
func (n *node) runHook(d *daemon, h protocol.RunHook) {
	w := n.w
	if d.hooks[h.Group] {
		w.violate("contract", "%s: hook %s of %s begins while another one runs", n.name, h.Hook, h.Group)
	}
	w.rules.checkReleasedHook(n, h.Group, h.Hook)
	d.hooks[h.Group] = true
	w.tracef("%s runs hook %s of %s: %s", n.name, h.Hook, h.Group, h.Reason)
	takes, _ := time.ParseDuration(h.Command[1]) // allHooks has checked it
	ended := protocol.HookEnded{Group: h.Group}
	if takes > h.Timeout {
		takes = h.Timeout
		ended.Failure = "timed out"
		ended.Output = canary
	}
	w.after(takes, func() {
		if n.daemon == d {
			delete(d.hooks, h.Group)
			n.deliver(ended)
		}
	})
}

// awaitRoles checks that the hooks of a cluster at rest come to agree with the owners.
func (w *World) awaitRoles() {
	for left := time.Minute; w.violation == nil && w.wrongRole() != ""; left -= time.Second {
		if left == 0 {
			w.violate("contract", "%s", w.wrongRole())
		}
		w.Run(time.Second)
	}
}

// wrongRole describes a node whose last hook does not fit its role for a running group, or returns "".
func (w *World) wrongRole() string {
	for _, n := range w.nodes {
		if !n.responsive() || n.witness {
			continue
		}
		s := n.daemon.status()
		for _, g := range s.Groups {
			def, _ := w.definition(s.Digest, g.Name) // the node's file may have an edit that is not in force
			if !def.Hooks.Any() || g.State != api.GroupRunning || !slices.Contains(def.Nodes, n.nodeName()) {
				continue
			}
			role := n.roles[g.Name]
			owns := g.Owner == n.nodeName()
			wantHook := wantedHook(g, n.nodeName())
			if role.Started != owns || role.LastHook != wantHook {
				return fmt.Sprintf("%s runs on %s, but the last hook on %s was %q",
					g.Name, g.Owner, n.name, role.LastHook)
			}
		}
	}
	return ""
}

// wantedHook returns the hook that must have run last on a node, for a running group. A start may fail even after the
// last cleanup, as on a replica that is being resynchronized.
func wantedHook(g api.GroupStatus, node string) config.Hook {
	excludesNode := func(f api.Failure) bool { return f.Node == node && f.Excludes() }
	switch {
	case g.Owner == node:
		return config.HookStart
	case slices.ContainsFunc(g.Failures, excludesNode):
		return config.HookFailed
	}
	return config.HookStandby
}
