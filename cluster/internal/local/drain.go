package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// In a planned move, the connections of a virtual IP stay on the former owner, and the new owner forwards their packets.
// After a fault, the clients are better off with a reset, because they then connect to a node that works.

// drainAfterStop returns Operation.Drain for a stop.
func (ln *Node) drainAfterStop(lg *localGroup, op *protocol.Operation) time.Duration {
	if !op.Resource.Address || !op.Moves || op.Urgent {
		return 0
	}
	if _, cannotTellOwner := ln.consensus.Log.State.Lacks(&state.GrantRecord{Draining: []string{op.Resource.Name}}); cannotTellOwner {
		return 0
	}
	g := ln.loggedGroup(lg)
	isFailing := func(need config.Need) bool {
		result := ln.checkResult(need.Check)
		return result != nil && !result.OK
	}
	if slices.ContainsFunc(g.Spec.Needs, isFailing) {
		return 0
	}
	return ln.consensus.Config().DrainTimeoutOf(&g.Spec)
}

// drainBeforeStart returns Operation.Drain for a start. Only the first start under a grant finds the former owners waiting.
func (ln *Node) drainBeforeStart(g *state.Group, op *protocol.Operation) time.Duration {
	if !op.Uncontested || !slices.Contains(g.Draining, op.Resource.Name) {
		return 0
	}
	return ln.consensus.Config().DrainTimeoutOf(&g.Spec)
}

func (ln *Node) handleDraining(ev protocol.Draining) {
	ln.draining[ev.Address] = true
	if !ev.Drains {
		delete(ln.draining, ev.Address)
	}
	for _, lg := range ln.sortedGroups() {
		if slices.Contains(lg.def.Addresses(), ev.Address) {
			ln.InvalidateGroup(lg.name)
		}
	}
}

// drainingResources returns GroupReport.Draining.
func (ln *Node) drainingResources(lg *localGroup) (names []string) {
	if len(ln.draining) == 0 {
		return nil
	}
	for _, lr := range lg.resources {
		if address, _ := lr.def.ServiceAddress(); ln.draining[address] {
			names = append(names, lr.def.Name)
		}
	}
	return names
}

// handleForwarded records what is left for the status. No rule depends on it.
func (ln *Node) handleForwarded(ev protocol.Forwarded) {
	ln.forwarding[ev.Group] = ev.Left
	if ev.Left == (api.Forwarding{}) {
		delete(ln.forwarding, ev.Group)
	}
	ln.InvalidateGroup(ev.Group)
}
