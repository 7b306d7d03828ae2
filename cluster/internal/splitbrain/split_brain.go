// Package splitbrain decides which side keeps a group, and which copy of the group's data is kept, when a node joins
// after a partition in which both sides have continued. The rules only return records, which the coordinator proposes.
package splitbrain

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// Join is the admission of one node. It is valid for one Step.
type Join struct {
	Member        *consensus.Member // the coordinator's own member
	Node          string            // the node that joins
	Overruled     bool              // see protocol.Condition
	FormerStorage []state.Storage   // the storage records of the lineage that Node has abandoned

	// Report returns what a node has last reported about a group, or a zero report.
	Report func(node, group string) protocol.GroupReport
	// Deciding reports whether a proposal about the owner of a group is not committed yet.
	Deciding func(group string) bool
}

// compareServingTimes returns how many milliseconds a group has served on the joining node and on the group's owner since
// the partition began. For a group without an owner, the coordinator's node takes the owner's place.
func (j Join) compareServingTimes(g *state.Group) (joinerTime, ownerTime int64) {
	r := j.Report(j.Node, g.Spec.Name)
	joiner := consensus.ServingTime{Total: r.Served, Unpinged: r.Unpinged}
	var owner consensus.ServingTime
	ours := cmp.Or(g.Owner, j.Member.Self)
	if ours != j.Node {
		owner = j.Member.ServedSinceSplit(ours, j.Node, &g.Spec, j.Report(ours, g.Spec.Name))
	}
	return joiner.Against(owner), owner.Against(joiner)
}

func isKept(kept []state.KeptGroup, group string) bool {
	return slices.ContainsFunc(kept, func(a state.KeptGroup) bool { return a.Group == group })
}

// keptCopy returns the node whose copy is kept if both the owner and the joining node have written a group's data, and
// otherwise "". The winner is the node that keeps the group. If the group is stopped or has no owner, the winner is the
// node that has served longer, but never an overruled node.
func (j Join) keptCopy(g *state.Group, kept []state.KeptGroup) (winner string, diverged api.DivergedCopy) {
	joinerTime, ownerTime := j.compareServingTimes(g)
	ours := cmp.Or(g.Owner, j.Member.Self)
	idle := g.Owner == "" || !g.Wanted()
	switch {
	case joinerTime == 0 || ownerTime == 0:
		return "", diverged
	case isKept(kept, g.Spec.Name), idle && joinerTime > ownerTime && !j.Overruled:
		return j.Node, api.DivergedCopy{Node: ours, Served: ownerTime, Kept: joinerTime}
	}
	return ours, api.DivergedCopy{Node: j.Node, Served: joinerTime, Kept: ownerTime}
}

// NewestCopies returns the records that say which node's copy of replicated storage is kept. No other node gets the group
// until the copies are in sync.
func (j Join) NewestCopies(kept []state.KeptGroup) (records []*state.NewestCopyRecord) {
	for _, g := range j.Member.Log.State.OrderedGroups() {
		name := g.Spec.Name
		joinerTime, ownerTime := j.compareServingTimes(g)
		moves := isKept(kept, name)
		idle := !moves && (g.Owner == "" || !g.Wanted())
		if idle && joinerTime > 0 && ownerTime == 0 {
			records = append(records, j.soleWriter(g)...)
		}
		winner, diverged := j.keptCopy(g, kept)
		if winner == "" {
			continue
		}
		for r, n := range j.Member.Log.State.NewestCopies(g) {
			known := uint64(0)
			if !moves { // the change of owner clears the record
				known = n.Index
			}
			records = append(records, &state.NewestCopyRecord{
				Storage: state.StorageOf(&g.Spec, *r), Node: winner, Prev: known, Diverged: &diverged,
				Reason: fmt.Sprintf("split brain: %s and %s both wrote to %s/%s; keeping the data of %s, "+
					"which served for %s during the partition; %s served for %s, and its writes from that time exist only on that node",
					j.Node, cmp.Or(g.Owner, j.Member.Self), name, r.Name, winner, state.FormatMillis(diverged.Kept),
					diverged.Node, state.FormatMillis(diverged.Served)),
			})
		}
	}
	return records
}

// soleWriter returns records which say that only the joining node has written the data of a group. They replace the
// records that were lost with the node's abandoned log. An existing record is left alone, because the coordinator's side
// may have written to the data before a reboot.
func (j Join) soleWriter(g *state.Group) (records []*state.NewestCopyRecord) {
	for r, known := range j.Member.Log.State.NewestCopies(g) {
		if name := g.Spec.Name; !known.Exists() {
			records = append(records, &state.NewestCopyRecord{
				Storage: state.StorageOf(&g.Spec, *r), Node: j.Node,
				Reason: fmt.Sprintf("%s wrote to %s/%s during the partition, and is the only node with its newest data",
					j.Node, name, r.Name),
			})
		}
	}
	return records
}

// KeptGroups returns the groups that a node keeps when it joins after a partition in which both sides continued. Neither
// side stops anything before the join is in the log. If both sides run a group, prefers chooses between them.
func (j Join) KeptGroups() []state.KeptGroup {
	if j.Overruled {
		return nil
	}
	var out []state.KeptGroup
	s := j.Member.Log.State
	for _, g := range s.OrderedGroups() {
		name := g.Spec.Name
		r := j.Report(j.Node, name)
		neverRan := r.Foreign || r.OnlyInDoubt && !r.OwnedAlone
		active := r.State != "" && r.State != api.GroupStopped && !neverRan
		if !active || !j.mayKeep(g) || !j.mayKeepDatabase(g, &r) {
			continue
		}
		if o := j.Report(g.Owner, name); o.State != "" && o.State != api.GroupStopped {
			r.Served, o.Served = j.compareServingTimes(g)
			if g.Spec.AutoFailback && s.Config.FailbackDelay == 0 {
				// Ignore the links: a failback would return the group to the preferred node at once, at the cost of a restart.
				r.NoLink = false
				o.NoLink = false
			}
			if !prefers(g, j.Node, r, g.Owner, o) {
				continue
			}
		} else if isStray(g, j.Node, &r) {
			continue // as the owner, the node would be fenced if it failed to stop the stray resources
		}
		out = append(out, state.KeptGroup{Group: name, Node: j.Node, Prev: g.Index})
	}
	return out
}

// isStray reports whether a node runs only a part of a group, and is not known to have been the group's owner. Stopping
// that part disturbs no client. A group with data is never a stray, because the node may have the newest copy.
func isStray(g *state.Group, node string, r *protocol.GroupReport) bool {
	wasOwner := g.MayRunOn(node) || r.OwnedAlone
	return r.State != api.GroupRunning && !wasOwner && !g.HasData()
}

// mayKeep reports whether the log allows a group to pass to a joining node.
func (j Join) mayKeep(g *state.Group) bool {
	if g.Owner == j.Node || !g.Wanted() {
		return false
	}
	return !j.Deciding(g.Spec.Name) && !j.Member.Log.State.Node(j.Node).Evacuated() && !g.Banned(j.Node)
}

// prefers reports whether a group that runs on both a and b stays on a. A group without data stays on b if an operator
// has moved it to b. Otherwise the first of these criteria on which the nodes differ decides. The group stays on the node
// that
//
//  1. cannot stop the group,
//  2. has served the group's data longer, unless the group has failed on either node,
//  3. runs the whole group,
//  4. is not stopping the group,
//  5. has kept the network link of the group's addresses,
//  6. comes first among the preferred nodes,
//  7. has run the group longer.
func prefers(g *state.Group, a string, ra protocol.GroupReport, b string, rb protocol.GroupReport) bool {
	if b == g.Moved && !g.HasData() {
		return false // an operator has moved the group to b
	}
	if x, y := ra.Unstoppable(), rb.Unstoppable(); x != y {
		return x
	}
	neitherFailed := ra.State != api.GroupFailed && rb.State != api.GroupFailed
	if g.HasData() && ra.Served != rb.Served && neitherFailed {
		return ra.Served > rb.Served
	}
	if (ra.State == api.GroupRunning) != (rb.State == api.GroupRunning) {
		return ra.State == api.GroupRunning
	}
	if (ra.State == api.GroupStopping) != (rb.State == api.GroupStopping) {
		return rb.State == api.GroupStopping // the node that is stopping the group would have to restart it
	}
	if ra.NoLink != rb.NoLink {
		return rb.NoLink // the clients are connected to the node that has kept its link
	}
	rank := func(n string) int {
		if i := slices.Index(g.Preferred(), n); i >= 0 {
			return i
		}
		return len(g.Preferred())
	}
	if x, y := rank(a), rank(b); x != y {
		return x < y
	}
	return ra.Since < rb.Since
}

// mayKeepDatabase reports whether the group's database, if any, allows the joining node to keep the group. The node must
// have had the primary in its abandoned lineage. In addition, either the group still runs on the node, or the
// coordinator's lineage has no newer record of the database.
func (j Join) mayKeepDatabase(g *state.Group, r *protocol.GroupReport) bool {
	id, ok := g.DatabaseID()
	if !ok {
		return true
	}
	former := state.FindStorage(j.FormerStorage, id)
	if former == nil || !former.Database.Primary.Is(j.Node) {
		return false
	}
	return r.State == api.GroupRunning || !j.Member.Log.State.DatabaseOf(g).Version.After(former.Database.Version)
}
