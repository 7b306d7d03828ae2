package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// Addresses have no monitor interval. As in package resources, a daemon remembers how the last monitor of each
// address ended. After a change of the network it sends a MonitorNow for the groups where one would end differently.

// monitorResult is the result of a monitor operation.
type monitorResult struct {
	outcome api.Outcome
	reason  string
}

// recordMonitor is called when an operation has ended.
func (r *resource) recordMonitor(o *operation) {
	r.lastMonitor = monitorResult{}
	if r.def.Address && o.op.Action == api.Monitor {
		r.lastMonitor = monitorResult{o.outcome, o.reason}
	}
	if r.def.Address && o.op.Action == api.Monitor && o.outcome == api.Unhealthy {
		r.lastMonitor = r.monitor() // the driver watches the kernel's answer, and not the check's
	}
}

// networkChanged tells the daemon of a change that may affect addresses.
func (n *node) networkChanged() {
	d := n.daemon
	if d == nil || d.networkChanged {
		return
	}
	d.networkChanged = true
	n.w.after(n.w.between(time.Millisecond, 20*time.Millisecond), func() {
		d.networkChanged = false
		var groups []string
		for _, r := range n.resources {
			if n.daemon == d && r.lastMonitor != (monitorResult{}) && r.lastMonitor != r.monitor() {
				r.lastMonitor = monitorResult{}
				if !slices.Contains(groups, r.group) {
					groups = append(groups, r.group)
				}
			}
		}
		for _, group := range groups {
			n.deliver(protocol.MonitorNow{Group: group})
		}
	})
}

// unmonitoredAddress returns an address of the group whose state on a node the core might not learn, or "".
func (w *World) unmonitoredAddress(def *config.Group) string {
	for _, n := range w.nodes {
		if n.daemon == nil || !n.inNewestFile() || !slices.Contains(def.Nodes, n.name) {
			continue
		}
		for _, res := range def.Resources {
			if r := n.byKey[def.Name+"/"+res.Name]; res.Address && (r == nil || r.lastMonitor != r.monitor()) {
				return res.Name + " on " + n.name
			}
		}
	}
	return ""
}
