package simulation

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/protocol"
)

// disk is the store of a node. Transactions are written one after the other;
// each is atomic.
type disk struct {
	stored          protocol.Stored
	archived        []protocol.Stored // set aside when the node joined another lineage
	queue           []protocol.Store
	generation      uint64        // of the queue: incremented when a crash empties it
	extraLatency    time.Duration // a transaction takes this much longer
	full            bool          // writes fail
	filledAt        time.Duration // since when
	freedAt         time.Duration // when space was last freed
	reported        string        // the fault last reported to the core
	slowdowns       int           // counts the changes of extraLatency by a command
	reportedLatency time.Duration // as last reported to the core
	lostAt          time.Duration // when the last daemon on the replaced disk ended; zero: never replaced
	removed         bool          // a daemon has ended because the node was removed, so none starts any more
	joinCanceled    bool          // the cluster has canceled the configuration that was adding the node with this store
	backup          *protocol.Stored
	image           *machineImage // the rest of that backup
	alone           bool          // the backup may be of a last voter, which decides alone at boot
	restored        bool          // a backup has been put back
	obsolete        bool          // a backup from another lineage was put back, which is worth no more than an empty disk
}

// lineage returns the lineage of the node's store, or "" if the store is empty.
func (n *node) lineage() string { return n.disk.stored.Identity.Lineage }

// minStoreLatency and maxStoreLatency bound a transaction on a healthy disk. The cores
// get maxStoreLatency as the 99th percentile.
const (
	minStoreLatency = 400 * time.Microsecond
	maxStoreLatency = 3 * time.Millisecond
)

// storeRetryInterval is the pause before a failed transaction is retried.
const storeRetryInterval = time.Second

// fill fills the disk: daemons can read but not write.
func (d *disk) fill(now time.Duration) {
	if !d.full {
		d.full = true
		d.filledAt = now
	}
}

// freeSpace undoes fill. Faults since then may take effect only now.
func (n *node) freeSpace() {
	if r := &n.w.rules; n.disk.full {
		if r.disturbedAt >= n.disk.filledAt {
			r.recordDisturbance()
		}
		n.disk.freedAt = n.w.now
	}
	n.disk.full = false
}

// write queues a transaction. The core may use the memory again, so everything
// is copied.
func (n *node) write(s protocol.Store) {
	s.Snapshot = cloneSlice(s.Snapshot)
	s.HardState = cloneSlice(s.HardState)
	if s.Identity != nil {
		id := *s.Identity
		s.Identity = &id
	}
	if s.Intent != nil {
		it := *s.Intent
		s.Intent = &it
	}
	entries := make([]protocol.Entry, len(s.Entries))
	for i, e := range s.Entries {
		entries[i] = protocol.Entry{Index: e.Index, Data: cloneSlice(e.Data)}
	}
	s.Entries = entries
	n.disk.queue = append(n.disk.queue, s)
	if len(n.disk.queue) == 1 {
		n.writeNext()
	}
}

func (n *node) writeNext() {
	d := n.w.between(minStoreLatency, maxStoreLatency) + n.disk.extraLatency
	n.w.push(d, event{kind: evStored, node: n, generation: n.disk.generation})
}

// reportDiskFault reports a change of the disk's state to the core.
func (n *node) reportDiskFault(fault string) {
	if n.disk.reported != fault {
		n.disk.reported = fault
		n.deliver(protocol.DiskState{Fault: fault, Latency: n.disk.reportedLatency})
	}
}

// How the daemon notices a slow disk: by testWrites test writes in a row that show a latency of slowCommit or more.
const (
	testWriteInterval = 5 * time.Second
	testWrites        = 3
	slowCommit        = 200 * time.Millisecond
)

// timeTestWrites reports a change of the disk's latency as the daemon would. It ends when the disk is fast, or at the
// next change. done counts the test writes so far.
func (n *node) timeTestWrites(slowdown, done int) {
	n.w.push(testWriteInterval, event{kind: evNodeFunc, node: n, fn: func() {
		if slowdown != n.disk.slowdowns {
			return
		}
		latency := n.disk.extraLatency
		if latency < slowCommit {
			latency = 0
		} else {
			n.timeTestWrites(slowdown, done+1)
		}
		known := latency == 0 || done+1 >= testWrites
		if known && n.daemon != nil && latency != n.disk.reportedLatency {
			n.disk.reportedLatency = latency
			n.deliver(protocol.DiskState{Fault: n.disk.reported, Latency: latency})
		}
	}})
}

// completeWrite completes the first transaction in the queue.
func (n *node) completeWrite(e *event) {
	if e.generation != n.disk.generation {
		return
	}
	if n.postpone(e) {
		return
	}
	if n.disk.full {
		n.w.push(storeRetryInterval, event{kind: evStored, node: n, generation: n.disk.generation})
		if !n.stateDiskHangs() {
			n.reportDiskFault("no space left on device")
		}
		return
	}
	if n.w.atWrite(n) {
		return
	}
	s := n.disk.queue[0]
	n.disk.queue = n.disk.queue[1:]
	n.applyTransaction(&s)
	if n.w.atWrite(n) {
		return
	}
	if len(n.disk.queue) > 0 {
		n.writeNext()
	} else {
		n.reportDiskFault("")
	}
	n.deliver(protocol.Saved{Seq: s.Seq})
}

// interruptWrites ends the writing when the daemon or the node dies: some of what was
// queued has reached the disk, in order, the rest has not.
func (n *node) interruptWrites() {
	q := n.disk.queue
	n.disk.queue = nil
	n.disk.generation++
	n.disk.reported = ""
	n.disk.reportedLatency = 0
	if len(q) == 0 || n.disk.full {
		return
	}
	k := 0
	if n.w.opts.Noise {
		k = n.w.random.IntN(len(q) + 1)
	}
	for i := range q[:k] {
		n.applyTransaction(&q[i])
	}
}

// applyTransaction executes a transaction, in the order that protocol.Store specifies.
func (n *node) applyTransaction(s *protocol.Store) {
	st := &n.disk.stored
	if s.Aside {
		old := *st
		old.Entries = cloneSlice(st.Entries)
		n.disk.archived = append(n.disk.archived, old)
	}
	if s.Reset {
		st.Snapshot = nil
		st.HardState = nil
		st.Entries = nil
	}
	if s.Identity != nil {
		st.Identity = *s.Identity
	}
	if s.Intent != nil {
		st.Intent = *s.Intent
	}
	if s.Snapshot != nil {
		st.Snapshot = s.Snapshot
	}
	if s.HardState != nil {
		st.HardState = s.HardState
	}
	if len(s.Entries) > 0 {
		first := s.Entries[0].Index
		keep := 0
		for keep < len(st.Entries) && st.Entries[keep].Index < first {
			keep++
		}
		st.Entries = append(st.Entries[:keep], s.Entries...)
		for i := 1; i < len(st.Entries); i++ {
			if st.Entries[i].Index != st.Entries[i-1].Index+1 {
				n.w.violate("store", "%s stores entry %d after entry %d",
					n.name, st.Entries[i].Index, st.Entries[i-1].Index)
			}
		}
	}
	if s.Compact > 0 {
		drop := 0
		for drop < len(st.Entries) && st.Entries[drop].Index <= s.Compact {
			drop++
		}
		st.Entries = append([]protocol.Entry(nil), st.Entries[drop:]...)
	}
	n.w.rules.checkCommitted(n, s)
}

// readStore returns a copy of the store, as a starting daemon reads it.
func (n *node) readStore() protocol.Stored {
	st := n.disk.stored
	st.Snapshot = cloneSlice(st.Snapshot)
	st.HardState = cloneSlice(st.HardState)
	entries := make([]protocol.Entry, len(st.Entries))
	for i, e := range st.Entries {
		entries[i] = protocol.Entry{Index: e.Index, Data: cloneSlice(e.Data)}
	}
	if len(entries) > 0 {
		st.Entries = entries
	} else {
		st.Entries = nil
	}
	return st
}

// backUp makes a backup of the store, as it is on the disk.
func (n *node) backUp() error {
	st := n.readStore()
	if st.Identity.Lineage == "" {
		return fmt.Errorf("%s has no store to back up", n.name)
	}
	n.disk.backup = &st
	n.disk.alone = n.daemon == nil || n.daemon.status().Alone
	return nil
}

// restore puts the backup back while no daemon runs. Entries that the other
// nodes do not have may be lost.
func (n *node) restore() error {
	if n.daemon != nil || n.disk.backup == nil {
		return fmt.Errorf("the daemon of %s runs, or there is no backup", n.name)
	}
	known := n.knownToOthers()
	n.w.tracef("%s gets its backup back", n.name)
	n.disk.obsolete = n.disk.obsolete || n.disk.backup.Identity.Lineage != n.lineage()
	n.disk.stored = *n.disk.backup
	n.disk.restored = true
	n.disk.stored = n.readStore() // the backup can be put back again
	delete(n.w.rules.checked, n)
	n.w.rules.recordDisturbance()
	if !known {
		_, last := lastEntry(&n.disk.stored)
		n.w.rules.allowLossAfter(n.lineage(), last)
	}
	return nil
}

// storedTerm returns raft's current term in a store.
func storedTerm(st *protocol.Stored) uint64 {
	var hard raftpb.HardState
	_ = proto.Unmarshal(st.HardState, &hard) // the core has written it
	return hard.GetTerm()
}

// knownToOthers reports whether the node can and will recover its whole log from its peers: no voter has lost its
// vote, and the log and the term are on a majority without this node, or on the peer in a two-node cluster.
func (n *node) knownToOthers() bool {
	if n.disk.alone {
		return false
	}
	voters := n.w.voters()
	for _, peer := range n.w.nodes {
		_, listed := n.w.file.Node(peer.nodeName())
		if !listed && !peer.disk.removed && peer.lineage() == n.lineage() {
			voters = append(voters, peer) // the file without it may not be in force yet
		}
	}

	have := 0
	for _, peer := range voters {
		if peer == n || peer.lineage() != n.lineage() || olderLog(&peer.disk.stored, &n.disk.stored) {
			continue
		}
		if storedTerm(&peer.disk.stored) < storedTerm(&n.disk.stored) {
			continue // the peer knows nothing of the newest vote, which the node could then give a second time
		}
		have++
		if peer.daemon == nil && peer.leaveRequestedAt >= peer.startedAt {
			return false // it has given up its vote
		}
		if peer.daemon == nil {
			continue
		}
		for _, s := range peer.daemon.status().Nodes {
			if !s.Voter && slices.Contains(voters, n.w.byName[s.Name]) {
				return false
			}
		}
	}
	if len(voters) == 2 && have == 1 {
		return slices.ContainsFunc(voters, func(peer *node) bool { return peer != n && peer.hasLogOf(n) })
	}
	return have > len(voters)/2
}

// olderLog reports whether a log ends before another one.
func olderLog(a, b *protocol.Stored) bool {
	termA, indexA := lastEntry(a)
	termB, indexB := lastEntry(b)
	return termA < termB || termA == termB && indexA < indexB
}

func lastEntry(st *protocol.Stored) (term, index uint64) {
	if len(st.Entries) > 0 {
		var e raftpb.Entry
		_ = proto.Unmarshal(st.Entries[len(st.Entries)-1].Data, &e)
		return e.GetTerm(), e.GetIndex()
	}
	var s raftpb.Snapshot
	_ = proto.Unmarshal(st.Snapshot, &s)
	return s.GetMetadata().GetTerm(), s.GetMetadata().GetIndex()
}
