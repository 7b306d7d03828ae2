package local

import (
	"maps"
	"net/netip"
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
	return ln.drainLimit(ln.loggedGroup(lg))
}

// drainLimit returns how long this node may keep the connections of a group that it has given up.
func (ln *Node) drainLimit(g *state.Group) time.Duration {
	isFailing := func(need config.Need) bool {
		result := ln.checkResult(need.Check)
		return result != nil && !result.OK
	}
	if slices.ContainsFunc(g.Spec.Needs, isFailing) {
		return 0
	}
	return ln.consensus.Config().DrainTimeoutOf(&g.Spec)
}

// drain is an address whose connections this node keeps.
type drain struct {
	group string
	limit time.Duration // as last told to the driver
}

// shortenDrains follows a check that has failed since the move, and a lower drain_timeout.
func (ln *Node) shortenDrains() {
	if len(ln.draining) == 0 || !ln.consensus.Log.HasState() {
		return
	}
	for _, address := range slices.SortedFunc(maps.Keys(ln.draining), netip.Addr.Compare) {
		d := ln.draining[address]
		g := ln.consensus.Log.State.Groups[d.group]
		if g == nil {
			continue // nobody forwards its packets any more, which ends the drain
		}
		if limit := ln.drainLimit(g); limit < d.limit {
			d.limit = limit
			ln.Emit(protocol.LimitDrain{Address: address, Limit: limit})
		}
	}
}

// drainBeforeStart returns Operation.Drain for a start. Only the first start under a grant finds the former owners waiting.
func (ln *Node) drainBeforeStart(g *state.Group, op *protocol.Operation) time.Duration {
	if !op.Uncontested || !slices.Contains(g.Draining, op.Resource.Name) {
		return 0
	}
	return ln.consensus.Config().DrainTimeoutOf(&g.Spec)
}

func (ln *Node) handleDraining(ev protocol.Draining) {
	delete(ln.draining, ev.Address)
	if ev.Limit > 0 {
		ln.draining[ev.Address] = &drain{group: ev.Group, limit: ev.Limit}
	}
	ln.InvalidateGroup(ev.Group)
}

// drainingResources returns GroupReport.Draining.
func (ln *Node) drainingResources(lg *localGroup) (names []string) {
	if len(ln.draining) == 0 {
		return nil
	}
	for _, lr := range lg.resources {
		if address, _ := lr.def.ServiceAddress(); ln.draining[address] != nil {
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
