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
	stored   protocol.Stored
	aside    []protocol.Stored // set aside when the node joined another lineage
	queue    []protocol.Store
	life     uint64        // of the queue: incremented when a crash empties it
	slow     time.Duration // a transaction takes this much longer
	full     bool          // writes fail
	filled   time.Duration // since when
	freed    time.Duration // when space was last freed
	reported string        // the fault last reported to the core
	lost     time.Duration // when the last daemon on the replaced disk ended; zero: never replaced
	removed  bool          // a daemon has ended because the node was removed, so none starts any more
	backup   *protocol.Stored
	alone    bool // the backup may be of a last voter, which decides alone at boot
	restored bool // a backup has been put back
	obsolete bool // a backup from another lineage was put back, which is worth no more than an empty disk
}

// lineage returns the lineage of the node's store, or "" if the store is empty.
func (n *node) lineage() string { return n.disk.stored.Identity.Lineage }

// usualStore and slowestStore bound a transaction on a healthy disk. The cores
// get slowestStore as the 99th percentile.
const (
	usualStore   = 400 * time.Microsecond
	slowestStore = 3 * time.Millisecond
)

// retryStore is the pause before a failed transaction is retried.
const retryStore = time.Second

// fill fills the disk: daemons can read but not write.
func (d *disk) fill(now time.Duration) {
	if !d.full {
		d.full = true
		d.filled = now
	}
}

// freeSpace undoes fill. Faults and orders since then may take effect only now.
func (n *node) freeSpace() {
	if r := &n.w.rules; n.disk.full {
		if r.disturbedAt >= n.disk.filled {
			r.disturb()
		}
		if r.orderedAt >= n.disk.filled {
			r.orderedAt = n.w.now
		}
		n.disk.freed = n.w.now
	}
	n.disk.full = false
}

// write queues a transaction. The core may use the memory again, so everything
// is copied.
func (n *node) write(s protocol.Store) {
	s.Snapshot = clip(s.Snapshot)
	s.HardState = clip(s.HardState)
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
		entries[i] = protocol.Entry{Index: e.Index, Data: clip(e.Data)}
	}
	s.Entries = entries
	n.disk.queue = append(n.disk.queue, s)
	if len(n.disk.queue) == 1 {
		n.writeNext()
	}
}

func (n *node) writeNext() {
	d := n.w.between(usualStore, slowestStore) + n.disk.slow
	n.w.push(d, event{kind: evStored, node: n, life: n.disk.life})
}

// diskIs reports a change of the disk's state to the core.
func (n *node) diskIs(fault string) {
	if n.disk.reported != fault {
		n.disk.reported = fault
		n.deliver(protocol.DiskState{Fault: fault})
	}
}

// stored completes the first transaction in the queue.
func (n *node) stored(e *event) {
	if e.life != n.disk.life {
		return
	}
	if n.postpone(e) {
		return
	}
	if n.disk.full {
		n.w.push(retryStore, event{kind: evStored, node: n, life: n.disk.life})
		n.diskIs("no space left on device")
		return
	}
	if n.w.atWrite(n) {
		return
	}
	s := n.disk.queue[0]
	n.disk.queue = n.disk.queue[1:]
	n.apply(&s)
	if n.w.atWrite(n) {
		return
	}
	if len(n.disk.queue) > 0 {
		n.writeNext()
	} else {
		n.diskIs("")
	}
	n.deliver(protocol.Saved{Seq: s.Seq})
}

// interruptWrites ends the writing when the daemon or the node dies: some of what was
// queued has reached the disk, in order, the rest has not.
func (n *node) interruptWrites() {
	q := n.disk.queue
	n.disk.queue = nil
	n.disk.life++
	n.disk.reported = ""
	if len(q) == 0 || n.disk.full {
		return
	}
	k := 0
	if n.w.opts.Noise {
		k = n.w.random.IntN(len(q) + 1)
	}
	for i := range q[:k] {
		n.apply(&q[i])
	}
}

// apply executes a transaction, in the order that protocol.Store specifies.
func (n *node) apply(s *protocol.Store) {
	st := &n.disk.stored
	if s.Aside {
		old := *st
		old.Entries = clip(st.Entries)
		n.disk.aside = append(n.disk.aside, old)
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
				n.w.violate("store", "%s stores entry %d after entry %d", n.name, st.Entries[i].Index, st.Entries[i-1].Index)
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
	n.w.rules.applied(n, s)
}

// contents returns a copy of the store, as a starting daemon reads it.
func (n *node) contents() protocol.Stored {
	st := n.disk.stored
	st.Snapshot = clip(st.Snapshot)
	st.HardState = clip(st.HardState)
	entries := make([]protocol.Entry, len(st.Entries))
	for i, e := range st.Entries {
		entries[i] = protocol.Entry{Index: e.Index, Data: clip(e.Data)}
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
	st := n.contents()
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
	n.disk.stored = n.contents() // the backup can be put back again
	delete(n.w.rules.checked, n)
	n.w.rules.disturb()
	if !known {
		_, last := endOf(&n.disk.stored)
		n.w.rules.forget(n.lineage(), last)
	}
	return nil
}

// knownToOthers reports whether the node can and will recover its whole log from its peers: no voter has lost its
// vote, and the log is on a majority without this node, or on the peer in a two-node cluster.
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
		have++
		if peer.daemon == nil && peer.askedToLeave >= peer.started {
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
	termA, indexA := endOf(a)
	termB, indexB := endOf(b)
	return termA < termB || termA == termB && indexA < indexB
}

func endOf(st *protocol.Stored) (term, index uint64) {
	if len(st.Entries) > 0 {
		var e raftpb.Entry
		_ = proto.Unmarshal(st.Entries[len(st.Entries)-1].Data, &e)
		return e.GetTerm(), e.GetIndex()
	}
	var s raftpb.Snapshot
	_ = proto.Unmarshal(st.Snapshot, &s)
	return s.GetMetadata().GetTerm(), s.GetMetadata().GetIndex()
}
