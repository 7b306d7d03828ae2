package simulation

import (
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// A model of the watch for claims. It has a result only after the command firewall, which lets ARP pass all cuts.
// Otherwise the nodes do not share a link, or a cut separates them on it.

// claimWatch is a daemon's running protocol.WatchClaims.
type claimWatch struct {
	protocol.WatchClaims
	claimed map[string]bool // by group
}

func (n *node) watchClaims(e protocol.WatchClaims) {
	d := n.daemon
	d.claims = nil
	if len(e.Addresses) == 0 || !n.w.net.firewall {
		return
	}
	watch := &claimWatch{WatchClaims: e, claimed: map[string]bool{}}
	d.claims = watch

	var poll func()
	poll = func() {
		if n.daemon != d || d.claims != watch {
			return
		}
		n.w.after(e.Interval, poll)
		if n.responsive() {
			n.deliver(protocol.Unclaimed{Groups: n.unclaimedGroups(), Claimed: slices.Sorted(maps.Keys(watch.claimed))})
		}
	}
	n.w.after(e.Interval, poll)
}

// unclaimedGroups returns the watched groups that no node has claimed, if all other nodes answer ARP.
func (n *node) unclaimedGroups() (groups []string) {
	watch := n.daemon.claims
	if watch == nil || !n.w.net.firewall {
		return nil
	}
	for _, other := range watch.Others {
		if machine := n.w.byName[other.Name]; machine == nil || !machine.powered || machine.suspended || !n.w.net.sharesLink(n, machine) {
			return nil
		}
	}
	for _, a := range watch.Addresses {
		if !watch.claimed[a.Group] {
			groups = append(groups, a.Group)
		}
	}
	return groups
}

// noteClaim shows the start of an address to the nodes that watch it.
func (w *World) noteClaim(claimant *node, op protocol.Operation) {
	if op.Action != api.Start || !op.Resource.Address {
		return
	}
	for _, n := range w.nodes {
		if n.daemon != nil && n.daemon.claims != nil && n != claimant && w.net.sharesLink(n, claimant) {
			n.daemon.claims.claimed[op.Group] = true
		}
	}
}

// keepsUnclaimed reports whether the node has evidence that a group without data runs nowhere else.
func (n *node) keepsUnclaimed(g *groupState) bool {
	holdsData := slices.ContainsFunc(g.def.Resources, func(r config.Resource) bool { return r.Exclusive || r.Replicated })
	return !holdsData && g.def.Requires == config.RequiresNothing && slices.Contains(n.unclaimedGroups(), g.name)
}
