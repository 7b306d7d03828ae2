package simulation

import (
	"slices"

	"haven/cluster/protocol"
	"haven/config"
)

// queryPower executes a QueryPower effect. The devices look at the target halfway through the call, so the answer can be
// outdated when it arrives.
func (n *node) queryPower(e protocol.QueryPower) {
	w := n.w
	target := w.byName[e.Target]
	if target == nil || target == n || len(e.Devices) == 0 {
		w.violate("contract", "%s asks %d devices about the power of %q", n.name, len(e.Devices), e.Target)
		return
	}
	generation := n.daemon.generation
	latency := w.fences.device(e.Devices[0].Name).latency
	halfway := w.between(latency/4, latency/2)
	w.after(halfway, func() {
		result := n.readPower(e, target)
		w.push(halfway, event{kind: evNodeFunc, node: n, fn: func() {
			if n.runsDaemon(generation) {
				n.deliver(result)
			}
		}})
	})
}

// readPower returns what the devices of a query say about the target now.
func (n *node) readPower(e protocol.QueryPower, target *node) protocol.FenceResult {
	result := protocol.FenceResult{ID: e.ID}
	for _, def := range e.Devices {
		spoilsLevel := func(other config.FenceDevice) bool { return other.Level == def.Level && !n.reachesDevice(other) }
		switch {
		case slices.ContainsFunc(e.Devices, spoilsLevel):
			result.Reason = def.Name + " does not answer"
			result.Output = canary
		case target.powered:
			result.Reason = def.Name + " reports that " + target.name + " is powered on"
		default:
			return protocol.FenceResult{ID: e.ID, Off: true, Reason: def.Name + " reports that " + target.name + " is powered off"}
		}
	}
	return result
}

// reachesDevice reports whether a fence device answers the node's questions.
func (n *node) reachesDevice(def config.FenceDevice) bool {
	d := n.w.fences.device(def.Name)
	return def.Agent != config.FenceManual && !d.unpowered(n.w) && !slices.Contains([]string{"dead", "fails", "times-out"}, d.mode(n).kind)
}
