package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// appliedIndexMoved is called after an entry or a snapshot has changed the state.
func (m *Member) appliedIndexMoved() {
	m.election.checkCaughtUp()
	m.observer.Applied()
}

// entryApplied does this package's part for a committed entry, and then tells the observer.
func (m *Member) entryApplied(entry state.Entry) {
	l := m.Log
	if slices.ContainsFunc(entry.Records, isFailure) {
		l.recordFailureTime(m.Now)
	}
	if l.State.Timing.Index == l.Applied {
		// The next step of a change of timing relies on this node to know this one, also after a restart.
		m.storeCommitAndConfirm()
	}
	if slices.ContainsFunc(entry.Records, m.changesAdoptionHere) {
		// A daemon that restarts without contact must know whether it still leaves a group unmanaged.
		m.storeCommitAndConfirm()
	}
	for _, record := range entry.Records {
		switch record := record.(type) {
		case *state.OrderRecord:
			m.storeCommitFor(&record.Order)
		case *state.JoinRecord:
			if record.Node == m.Self && record.Start == m.Options.Start {
				m.healer.finishRejoin()
			}
		}
	}
	m.observer.EntryApplied(entry)
}

func isFailure(record state.Record) bool {
	_, ok := record.(*state.FailureRecord)
	return ok
}

// changesAdoptionHere reports whether a record of the entry just applied begins or ends an adoption on this node.
func (m *Member) changesAdoptionHere(record state.Record) bool {
	if found, ok := record.(*state.FoundRunningRecord); ok && found.Node == m.Self {
		return true
	}
	if order, ok := record.(*state.OrderRecord); ok && order.Order.Config == nil {
		return false // it may end a maintenance, which storeCommitFor handles
	}
	l := m.Log
	self := l.State.Nodes[m.Self]
	return self != nil && self.ThawIndex == l.Applied
}

// storeCommitFor stores the commit index after an order that freezes or thaws groups. Otherwise a daemon that
// restarts without contact would stop groups that are in maintenance.
func (m *Member) storeCommitFor(o *api.Order) {
	switch o.Verb {
	case api.OrderMaintenance, api.OrderReady, api.OrderUnmanage, api.OrderManage:
		m.disk.storeThen(protocol.Store{HardState: m.Log.hardStateToStore()}, func() {})
	}
}

// storeCommitAndConfirm stores the commit index, and then tells the coordinator, which waits for that.
func (m *Member) storeCommitAndConfirm() {
	m.disk.storeThen(protocol.Store{HardState: m.Log.hardStateToStore()}, func() { m.observer.ContactNow(true) })
}
