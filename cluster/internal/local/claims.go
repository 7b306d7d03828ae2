package local

import (
	"slices"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// An owner stops its groups when the lease expires, because another node may have been granted the groups. But no node
// can take over if a firewall rule blocks the cluster's port, or if the daemons on the other members hang. The same is
// true of two nodes that still hear each other, but lose too many packets to elect a coordinator. Stopping the groups
// would then only cause an outage.
//
// ARP tells these cases from a real takeover. A node that takes over a virtual IP first sends an ARP probe, which is
// called a claim, and starts nothing while another host answers. So as long as all other nodes are on the link of a
// group's first address, and none has claimed that address, the group runs nowhere else. The owner keeps the group for
// that long, if such evidence is sufficient for the group (state.Group.MayKeepUnclaimed). And a claim tells an owner that
// is stopping a group that the stop cannot wait.

// claimPhase says whether the driver watches for claims.
type claimPhase int

const (
	claimsIgnored claimPhase = iota // the lease is renewed on time
	claimsWatched
	claimsSettled // the lease is overdue, and no group depends on the watch
)

// claimWatch holds the evidence from ARP that lets groups keep running after the lease has expired.
type claimWatch struct {
	local     *Node
	phase     claimPhase
	unclaimed []string      // the groups of the newest protocol.Unclaimed, sorted
	claimed   []string      // likewise
	reported  clock.Instant // when the newest protocol.Unclaimed arrived, or the watch began
}

// update begins the watch when the renewal of the lease is overdue, and ends the watch when the lease is renewed. No
// timer is needed: every step calls update, and a step comes at least once per keepalive, long before the lease ends.
func (w *claimWatch) update() {
	ln := w.local
	overdueAt := ln.nodeLease.Add(ln.consensus.LeaseTiming().Deadtime/2 - ln.consensus.Grace())
	switch overdue := ln.Now.Reached(overdueAt); {
	case !overdue:
		w.end(claimsIgnored)
	case w.phase == claimsIgnored:
		w.begin()
	case ln.Now.Longest(w.reported) > ln.consensus.Deadtime():
		w.end(claimsSettled) // the driver hangs, or cannot watch
	}
}

// begin asks the driver to watch the first address of each group that runs here.
func (w *claimWatch) begin() {
	ln := w.local
	w.phase = claimsSettled
	// A watch that begins after the end of the lease may have missed a claim. The clock decides, because CheckLease has
	// not recorded the expiry yet in the first step after a long pause.
	if ln.Now.Reached(ln.nodeLease) || !ln.hasJoined() {
		return
	}

	watch := protocol.WatchClaims{Interval: ln.consensus.Keepalive() / 2}
	for _, lg := range ln.sortedGroups() {
		g := ln.loggedGroup(lg)
		if g == nil || g.Owner != ln.Self || !lg.active() {
			continue
		}
		if i := slices.IndexFunc(g.Spec.Resources, func(r config.Resource) bool { return r.Address }); i >= 0 {
			watch.Addresses = append(watch.Addresses, protocol.GroupAddress{Group: lg.name, Resource: g.Spec.Resources[i]})
		}
	}
	if len(watch.Addresses) == 0 {
		return
	}
	for _, n := range ln.consensus.Nodes() {
		if n.Name == ln.Self {
			watch.Self = n
		} else if !n.Witness {
			watch.Others = append(watch.Others, n)
		}
	}
	w.phase = claimsWatched
	w.reported = ln.Now
	ln.Emit(watch)
}

// end stops any running watch, discards the evidence, and enters the phase next.
func (w *claimWatch) end(next claimPhase) {
	if w.phase == claimsWatched {
		w.local.Emit(protocol.WatchClaims{})
	}
	w.phase = next
	w.setEvidence(nil, nil)
}

// handleUnclaimed records the groups for which the driver has seen a claim, and those for which it would have seen one.
func (w *claimWatch) handleUnclaimed(ev protocol.Unclaimed) {
	ln := w.local
	if w.phase != claimsWatched {
		return
	}
	w.reported = ln.Now
	unclaimed := slices.Sorted(slices.Values(ev.Groups))
	if ln.leaseExpired {
		// The driver may have missed a claim while the other nodes did not answer.
		unclaimed = slices.DeleteFunc(unclaimed, func(group string) bool { return !w.isUnclaimed(group) })
	}
	w.setEvidence(unclaimed, slices.Sorted(slices.Values(ev.Claimed)))
	if ln.leaseExpired && ln.index.active.empty() {
		w.end(claimsSettled) // no group can start without a lease
	}
}

func (w *claimWatch) setEvidence(unclaimed, claimed []string) {
	if !slices.Equal(unclaimed, w.unclaimed) || !slices.Equal(claimed, w.claimed) {
		w.unclaimed = unclaimed
		w.claimed = claimed
		w.local.Invalidate() // see updateKeepPolicy, updateLifetimes and killIfOverdue
	}
}

// isUnclaimed reports whether ARP shows that no other node has taken a group over.
func (w *claimWatch) isUnclaimed(group string) bool {
	_, found := slices.BinarySearch(w.unclaimed, group)
	return found
}

// isClaimed reports whether another machine has probed for a group's address, or uses it.
func (w *claimWatch) isClaimed(group string) bool {
	_, found := slices.BinarySearch(w.claimed, group)
	return found
}
