package consensus

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// leaseExtension keeps leases valid during an election, however long slow disks or packet loss make it last.
//
// A lease exists so that a coordinator can take groups from a node that it does not hear. While a majority of the
// voters follows no coordinator, no coordinator can take a group. So those voters return the send time of a node's
// Hello, as a coordinator echoes the send time of an answer, and the node's lease lasts for one grace from then. An
// extension needs no disk, and permits no start.
//
// Every later majority includes one of those voters. That voter tells the coordinator in its answers that it has
// extended a lease, and the coordinator then waits for that lease to end (coordinator.leaderLease.lastExtension).
type leaseExtension struct {
	member  *Member
	hellos  map[string]extensionHello // the newest, by node
	granted uint64                    // see Extensions
}

// extensionHello is what leaseExtension keeps of another node's Hello.
type extensionHello struct {
	lineage  string
	applied  api.Position        // the newest entry that the sender has applied
	stamp    protocol.HelloStamp // to return to its sender
	returned clock.Instant       // this daemon's send time that the sender has returned, or zero
}

// Extensions returns how often this daemon has returned a node's Hello to extend its lease.
func (m *Member) Extensions() uint64 { return m.extension.granted }

// mayGrant reports whether this node follows no coordinator, and no coordinator relies on this node's promise.
func (x *leaseExtension) mayGrant() bool {
	m := x.member
	return m.Log.HasState() && m.Lead == nil && m.election.promiseIsOver()
}

// grant counts an extension of a node's lease, and returns the Extends of a Hello to that node. The result is zero if this
// node must not extend the lease.
func (x *leaseExtension) grant(node string) protocol.HelloStamp {
	m := x.member
	last := x.hellos[node]
	if last.stamp.Sent.IsZero() || !m.Hears(node) || !x.mayGrant() {
		return protocol.HelloStamp{}
	}
	x.granted++
	return last.stamp
}

// handleHello records a Hello, and extends this node's lease if the Hello completes a majority.
func (x *leaseExtension) handleHello(msg *protocol.Message) {
	m := x.member
	last := extensionHello{
		lineage: msg.Lineage,
		applied: msg.Applied,
		stamp:   protocol.HelloStamp{Boot: msg.Boot, RunID: msg.RunID, Sent: msg.Hello.Sent},
	}
	own := msg.Hello.Extends
	ofThisDaemon := own.Boot == m.Options.Boot && own.RunID == m.Options.RunID
	if ofThisDaemon && own.Sent.Boot <= m.Now.Boot { // a stolen witness may name any time
		last.returned = own.Sent
	}
	x.hellos[msg.From] = last
	if last.returned.IsZero() || !m.Log.HasState() {
		return
	}
	if sent := x.returnedByMajority(); !sent.IsZero() {
		m.observer.LeaseExtended(sent)
	}
}

// returnedByMajority returns the send time of the newest Hello that a majority of the voters has returned, or zero.
func (x *leaseExtension) returnedByMajority() clock.Instant {
	s := x.member.Log.State
	var times []clock.Instant
	for _, id := range s.Voters {
		times = append(times, x.returnedBy(s.NodeByID(id)))
	}
	return clock.ReachedByMajority(times)
}

// returnedBy returns the newest send time that counts as returned by a voter, or zero.
func (x *leaseExtension) returnedBy(voter string) clock.Instant {
	m := x.member
	if voter == m.Self && x.mayGrant() {
		return m.Now
	}
	last := x.hellos[voter]
	if last.lineage != m.identity.Lineage {
		return clock.Instant{} // the voter's position and coordinator say nothing about this lineage
	}
	if m.Log.appliedPosition().Before(last.applied) {
		return clock.Instant{} // the missing entries may change the voters, or take a group from this node
	}
	return last.returned
}
