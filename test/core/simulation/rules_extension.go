package simulation

import (
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Without a coordinator, a lease may be extended only while it is valid, and only by a majority (I28) of voters whose
// promises have ended, and that do not coordinate (I30). A voter counts only in its own lineage, and only once the node
// has applied all that this voter has.

// extensionAudit is what entitles a daemon to extend its lease.
type extensionAudit struct {
	returned map[extender]clock.Instant // the newest send time that its Hellos have returned
	forkSeq  uint64                     // the Store with which the daemon has continued alone
	last     clock.Instant              // the send time from which a majority has last extended the lease

	// Of the current step.
	hadLease bool
	gotHello bool
	forks    bool // it emits that Store, or learns that it is saved
}

// extender is the sender of a Hello, with the lineage that it had and the index that it had applied then.
type extender struct {
	node    string
	lineage string
	applied uint64
}

// returnedBy returns the newest send time that a voter has returned in the lineage of a status, before it had applied
// more than its index. The store may have an earlier lineage, if the disk is full.
func (a *extensionAudit) returnedBy(voter string, s *api.Status) (newest clock.Instant) {
	for from, sent := range a.returned {
		sameLineage := s.LogID != "" && strings.HasPrefix(from.lineage, s.LogID)
		if from.node == voter && sameLineage && from.applied <= s.Index {
			newest = later(newest, sent)
		}
	}
	return newest
}

// beginExtensionAudit is called for each event before the node's core gets it.
func (n *node) beginExtensionAudit(ev protocol.Event) {
	audit := &n.daemon.lease.extension
	audit.hadLease = n.leaseValid()
	audit.gotHello = false
	audit.forks = false
	switch ev := ev.(type) {
	case protocol.Saved:
		audit.forks = ev.Seq == audit.forkSeq
	case protocol.Received:
		if ev.Message.Hello == nil {
			return
		}
		audit.gotHello = true
		stamp := ev.Message.Hello.Extends
		if stamp.Boot == n.bootID() && stamp.RunID == n.daemon.start {
			from := extender{ev.Message.From, ev.Message.Lineage, ev.Message.Applied.Index}
			audit.returned[from] = later(audit.returned[from], stamp.Sent)
		}
	}
}

// recordFork notices a Store that makes the node the only voter of a new lineage.
func (n *node) recordFork(s *protocol.Store) {
	var first raftpb.Snapshot
	if s.Identity == nil || proto.Unmarshal(s.Snapshot, &first) != nil {
		return
	}
	if slices.Equal(first.GetMetadata().GetConfState().GetVoters(), []uint64{s.Identity.RaftID}) {
		n.daemon.lease.extension.forkSeq = s.Seq
		n.daemon.lease.extension.forks = true
	}
}

// extendedAt returns the time from which the current step may extend the lease, or zero.
func (n *node) extendedAt() clock.Instant {
	audit := &n.daemon.lease.extension
	switch {
	case !audit.hadLease:
		return clock.Instant{}
	case audit.forks:
		return n.clocks()
	case !audit.gotHello:
		return clock.Instant{}
	}

	var times []clock.Instant
	for _, voter := range n.daemon.core.Voters() {
		if voter == n.nodeName() {
			times = append(times, n.clocks())
		} else {
			times = append(times, audit.returnedBy(voter, n.daemon.status()))
		}
	}
	return clock.ReachedByMajority(times)
}

// checkExtension checks I30 for a Hello that helps to extend another node's lease.
func (r *rules) checkExtension(n *node, m *protocol.Message) {
	if m.Hello.Lead {
		r.w.violate("I30", "%s extends a lease while it coordinates, and will not wait for that lease", n.name)
		return
	}
	p := n.promise
	if p.to == nil || p.to.lineage != m.Lineage || p.to.released() {
		return
	}
	if kept := r.w.now - p.at; kept < min(p.length, n.promiseLength()) {
		r.w.violate("I30", "%s extends a lease %s after it has answered %s in term %d",
			n.name, kept, p.to.node.name, p.to.number)
	}
}
