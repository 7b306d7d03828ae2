package coordinator

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// decideMark records the mark that a node has stored; see state.MarkRecord. The mark of a daemon that has not joined is
// left to its JoinRecord, which compares the mark with the log.
func (ad *admission) decideMark(node string, ns *state.Node, p *peer) {
	if p.Mark > ns.Mark {
		ad.coordinator.proposeOnce(&state.MarkRecord{Node: node, Mark: p.Mark})
	}
}

// findRestore adds to the record that admits a node whether that node, or this log, has gone back in time.
func (ad *admission) findRestore(r *state.JoinRecord, p *peer) {
	c := ad.coordinator
	r.Mark = p.Mark
	r.Restore = c.log.State.FindRestore(r, p.BeganEmpty)
	if r.Restore == state.LogRestored && p.Overruled {
		r.Restore = state.NoRestore // an operator has given up that node's decisions, and its data has not gone back
	}
	if r.Restore == state.NoRestore {
		return
	}

	if r.Restore == state.NodeRestored {
		r.Kept = slices.DeleteFunc(r.Kept, func(kept state.KeptGroup) bool { return !ad.mayKeepOnOldData(kept) })
	}
	for _, g := range c.log.State.OrderedGroups() {
		isKept := slices.ContainsFunc(r.Kept, func(kept state.KeptGroup) bool { return kept.Group == g.Spec.Name })
		runsOnOldData := r.Restore == state.LogRestored && c.ownersReport(g).State == api.GroupRunning
		if g.HasData() && (isKept || runsOnOldData) {
			r.Serving = append(r.Serving, g.Spec.Name)
		}
	}
}

// mayKeepOnOldData reports whether a restored node that has continued alone may keep a group. Old data is neither started
// nor preferred to the newer data, but a service that runs nowhere else is not stopped.
func (ad *admission) mayKeepOnOldData(kept state.KeptGroup) bool {
	c := ad.coordinator
	g := c.log.State.Groups[kept.Group]
	isRunning := c.peers.report(kept.Node, kept.Group).State == api.GroupRunning
	return !g.HasData() || isRunning && !isActive(c.ownersReport(g).State)
}

// mismatchRecord returns the record that follows from a node's report about storage whose copies have a state.Mismatch,
// or nil. name is the group and the resource, for the history.
func mismatchRecord(storage *state.Storage, name, node string, r protocol.CopyReport) state.Record {
	mismatch := storage.Mismatch
	record := &state.MismatchRecord{Storage: storage.StorageID, Prev: storage.Newest.Index}
	// The restored copy is the last one if the other does not work.
	isInService := r.Sole && storage.Newest.Holder.Is(node)
	switch {
	case r.Blank:
		record.Node = node
		record.Reason = fmt.Sprintf("the replica of %s on %s has been discarded, and gets a full resync", name, node)
	case isInService && mismatch.Restored != "" && mismatch.Phase == state.MismatchFound:
		record.Node = mismatch.Restored
		record.Phase = state.MismatchOverwriting
	default:
		return nil
	}
	return record
}
