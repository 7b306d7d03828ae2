package state

import (
	"slices"

	"haven/cluster/internal/lifecycle"
)

// OwnershipPhase says whether a group has an owner, and what is known about the previous owner. The owner is the only
// node that may start the group's resources.
type OwnershipPhase string

const (
	// Unowned means that no node may start the group. A previous owner may still be stopping the resources.
	Unowned OwnershipPhase = ""
	// Owned means that one node has the grant, which is the permission to run the group. The owner keeps the grant
	// while it is silent or rebooting, until the log says otherwise.
	Owned OwnershipPhase = "owned"
	// HandedOver is like Owned, but the previous owner stopped the group just before the grant. So the first start of
	// a virtual IP need not check whether another machine has the address.
	HandedOver OwnershipPhase = "handed-over"
	// Displacing means that the group has a new owner, although the previous owner is neither fenced nor known to have
	// stopped. The new owner may start replicated storage, but no virtual IP and no shared disk.
	Displacing OwnershipPhase = "displacing"
	// ReleasedWhileDisplacing is like Unowned, but the displaced node may still have the virtual IPs and the storage.
	ReleasedWhileDisplacing OwnershipPhase = "released-while-displacing"
)

type ownershipEvent int

const (
	// groupGranted means that the coordinator has chosen a node for a group without an owner. Every other node has
	// reported the group as stopped, or counts as stopped by the same rules as in a failover.
	groupGranted ownershipEvent = iota
	// groupHandedOver is a grant within seconds of a release, for which every other node has confirmed the stop.
	groupHandedOver
	// groupFailedOver means that the coordinator has granted the group to another node, because the owner is lost and
	// counts as stopped. A node that is fenced or has shut down always counts as stopped. With requires = "quorum" it is
	// enough that the node's lease has expired and its time to stop has passed, and with requires = "nothing" that the
	// node has been silent for deadtime.
	// With requires = "fencing" or two_node = "fence", the coordinator has the silent node fenced first.
	groupFailedOver
	// ownerDisplaced is a failover that does not wait for the watchdog of the silent owner. Only a group whose storage
	// fences itself allows that: starting the storage on the new owner ends the writes of the previous owner.
	ownerDisplaced
	// addressesVacated means that the displaced node has reported its virtual IPs as stopped, has been fenced, or has
	// been silent until the addresses expired.
	addressesVacated
	// groupReleased means that the owner has to stop the group, as for a stop, a restart or a move, or because a resource
	// has failed too often on that node.
	groupReleased
	// ownerForgotten means that the grant is void: the owner's machine was replaced, or the cluster continues from a
	// log that may lack the newest decisions.
	ownerForgotten
	// groupKept means that a node becomes the owner of resources that it already runs: by an adoption, when a partition
	// heals, or when groups are renamed, merged or split.
	groupKept
	// handoverOutdated means that the owner begins to change to a new resource list, which may have other virtual IPs,
	// or that the owner's daemon has restarted. Another machine may have taken an address while no daemon was running.
	handoverOutdated
)

var (
	withOwner    = []OwnershipPhase{Owned, HandedOver, Displacing}
	withoutOwner = []OwnershipPhase{Unowned, ReleasedWhileDisplacing}
)

// ownershipTransitions says how a group gets from one node to another. The coordinator, which corresponds to Pacemaker's
// DC, proposes each grant and release as an entry of the replicated log. A move from a reachable owner takes two entries:
// a release, and a grant after the owner has reported the stop. A failover from a lost owner is a single grant, which
// waits until that owner counts as stopped. While a failed stop blocks the group, the log accepts no grant.
// After a power cut, the other nodes first elect a new coordinator if they have lost theirs. The event groupFailedOver
// then leads from Owned to Owned: only the owner changes, so the diagram has no arrow for that step.
var ownershipTransitions = lifecycle.Table[OwnershipPhase, ownershipEvent]{
	{From: withoutOwner, On: groupGranted, To: Owned},
	{From: withoutOwner, On: groupHandedOver, To: HandedOver},
	{From: withoutOwner, On: groupKept, To: Owned},
	// A lost owner cannot be asked to stop, so the group goes to another node without a release.
	{From: withOwner, On: groupFailedOver, To: Owned},
	{From: withOwner, On: ownerDisplaced, To: Displacing},
	// The previous owner was lost while it was stopping the group, as after the reset for a hung disk.
	{From: withoutOwner, On: ownerDisplaced, To: Displacing},
	// The new owner may now start the rest of the group.
	{From: []OwnershipPhase{Displacing}, On: addressesVacated, To: Owned},
	// After a partition, the node from the other side may replace the owner.
	{From: withOwner, On: groupKept, To: Owned},
	{From: []OwnershipPhase{HandedOver}, On: handoverOutdated, To: Owned},
	{From: []OwnershipPhase{Owned, HandedOver}, On: groupReleased, To: Unowned},
	{From: []OwnershipPhase{Owned, HandedOver}, On: ownerForgotten, To: Unowned},
	{From: []OwnershipPhase{Displacing}, On: groupReleased, To: ReleasedWhileDisplacing},
	{From: []OwnershipPhase{Displacing}, On: ownerForgotten, To: ReleasedWhileDisplacing},

	{From: []OwnershipPhase{Owned, Displacing}, On: handoverOutdated, Ignore: true},
}

// advanceOwnership is the only writer of Ownership.
func (g *Group) advanceOwnership(event ownershipEvent) {
	g.Ownership = ownershipTransitions.Next(g.Ownership, event, g.recordDefect)
	if slices.Contains(withoutOwner, g.Ownership) {
		g.Owner = ""
	}
}

// setOwner applies an event that makes the node the owner.
func (g *Group) setOwner(node string, event ownershipEvent) {
	g.advanceOwnership(event)
	g.Owner = node
	g.markMayRunOn(node)
}

// eventFor returns which kind of grant the record is for the group.
func (r *GrantRecord) eventFor(g *Group) ownershipEvent {
	switch {
	case r.UnfencedOwner != "":
		return ownerDisplaced
	case g.Owner != "":
		return groupFailedOver
	case r.HandedOver:
		return groupHandedOver
	case r.Adopted:
		return groupKept
	}
	return groupGranted
}

// WasHandedOver reports whether the previous owner stopped the group just before the present grant.
func (g *Group) WasHandedOver() bool { return g.Ownership == HandedOver }

// outdateHandovers is called when a node joins. A new daemon cannot tell whether a start is the first one under its
// grant.
func (s *State) outdateHandovers(node string) {
	for _, g := range s.Groups {
		if g.Owner == node {
			g.advanceOwnership(handoverOutdated)
		}
	}
}

// AddressesHeld reports whether UnfencedOwner may still have the group's virtual IPs.
func (g *Group) AddressesHeld() bool {
	return g.Ownership == Displacing || g.Ownership == ReleasedWhileDisplacing
}
