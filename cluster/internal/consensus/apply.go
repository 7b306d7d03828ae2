package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// appliedIndexMoved is called after an entry or a snapshot has changed the state.
func (r *Member) appliedIndexMoved() {
	r.Elect.CaughtUp()
	r.Observer.Applied()
}

// entryApplied does this package's part for a committed entry, and then tells the observer.
func (r *Member) entryApplied(entry state.Entry) {
	l := r.Log
	if slices.ContainsFunc(entry.Records, isFailure) {
		l.Failed(r.Now)
	}
	if l.State.Timing.Index == l.Applied {
		// The next step of a change of timing relies on this node to know this one, also after a restart.
		r.storeCommitAndConfirm()
	}
	if slices.ContainsFunc(entry.Records, r.changesAdoptionHere) {
		// A daemon that restarts without contact must know whether it still leaves a group unmanaged.
		r.storeCommitAndConfirm()
	}
	for _, record := range entry.Records {
		switch record := record.(type) {
		case *state.OrderRecord:
			r.storeCommitFor(&record.Order)
		case *state.JoinRecord:
			if record.Node == r.Self && record.Start == r.Options.Start {
				r.Heal.Joined()
			}
		}
	}
	r.Observer.EntryApplied(entry)
}

func isFailure(record state.Record) bool {
	_, ok := record.(*state.FailureRecord)
	return ok
}

// changesAdoptionHere reports whether a record of the entry just applied begins or ends an adoption on this node.
func (r *Member) changesAdoptionHere(record state.Record) bool {
	if found, ok := record.(*state.FoundRunningRecord); ok && found.Node == r.Self {
		return true
	}
	if order, ok := record.(*state.OrderRecord); ok && order.Order.Config == nil {
		return false // it may end a maintenance, which storeCommitFor handles
	}
	l := r.Log
	self := l.State.Nodes[r.Self]
	return self != nil && self.ThawIndex == l.Applied
}

// storeCommitFor stores the commit index after an order that freezes or thaws groups. Otherwise a daemon that
// restarts without contact would stop groups that are in maintenance.
func (r *Member) storeCommitFor(o *api.Order) {
	switch o.Verb {
	case api.OrderMaintenance, api.OrderReady, api.OrderUnmanage, api.OrderManage:
		r.Disk.After(protocol.Store{HardState: r.Log.HardState()}, func() {})
	}
}

// storeCommitAndConfirm stores the commit index, and then tells the coordinator, which waits for that.
func (r *Member) storeCommitAndConfirm() {
	r.Disk.After(protocol.Store{HardState: r.Log.HardState()}, func() { r.Observer.ContactNow(true) })
}
