package consensus

import (
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// A node that cannot write to its disk neither votes nor decides, and acknowledges nothing
// that it could not store. It still follows the log: a majority of other nodes has stored
// every committed entry, so its groups start, stop and move as usual.

// disk tracks the writes to the store, and the health of its disk.
type disk struct {
	*step.Context
	protocol.DiskState
	reported     protocol.DiskState // as the driver reported it
	waitingSince clock.Instant      // when the oldest pending write began to wait
	recoveredAt  clock.Instant      // when the last fault ended
	hangs        bool               // a write exceeded writeTimeout; cleared when none is pending

	callbacks  map[uint64]func() // callbacks that wait for a Store that is not raft's
	storeSeq   uint64            // newest Store emitted
	saved      uint64            // newest Store on disk
	skippedSeq uint64            // newest Store that was not waited for
}

// writeTimeout is how long a write may take before the disk counts as failed.
const writeTimeout = 3 * time.Second

// StartWriteTimer is called when the driver gets the Stores of the replay. Until then, those Stores were not waiting
// for the disk.
func (m *Member) StartWriteTimer(now clock.Instant) { m.disk.waitingSince = now }

// DiskState returns the health of the store's disk. A write that hangs counts as a fault.
func (m *Member) DiskState() protocol.DiskState { return m.disk.DiskState }

// DiskLags reports whether a write has been pending for longer than limit.
func (m *Member) DiskLags(limit time.Duration) bool {
	d := &m.disk
	return d.storeSeq > d.saved && m.MaybeElapsed(d.waitingSince, limit)
}

// watchDisk detects a write that hangs.
func (m *Member) watchDisk() {
	d := &m.disk
	hangs := d.storeSeq > d.saved && (d.hangs || m.DiskLags(writeTimeout))
	if hangs != d.hangs {
		d.hangs = hangs
		m.DiskChanged(d.reported)
	}
}

// DiskChanged records and logs a new state of the disk.
func (m *Member) DiskChanged(d protocol.DiskState) {
	was := m.disk.DiskState
	m.disk.reported = d
	if d.Fault == "" && m.disk.hangs {
		d.Fault = "a disk write has been blocked for more than " + writeTimeout.String()
	}
	m.disk.DiskState = d
	switch {
	case d.Fault != "" && was.Fault == "":
		m.Note(api.LevelError, api.NoticeDisk, "", "",
			"cannot write the cluster state on this node: %s; its groups keep running, but it cannot vote until this is fixed",
			d.Fault)
	case d.Fault == "" && was.Fault != "":
		m.disk.recoveredAt = m.Now
		m.Note(api.LevelWarn, api.NoticeDisk, "", "", "the cluster state is writable again on this node")
	}
	m.skipFailedStore() // do not wait until the disk recovers
	m.Invalidate()
	m.observer.ContactNow(true)
}

// DiskBehind reports whether this node may know more than its disk, because a write has failed.
func (m *Member) DiskBehind() bool { return m.disk.Fault != "" || m.disk.saved < m.disk.skippedSeq }

// skipFailedStore lets a follower with a failed disk act on entries that it could not store.
// sendRaft withholds their acknowledgements.
func (m *Member) skipFailedStore() {
	l := m.Log
	if m.disk.Fault == "" || l == nil || l.ready == nil || !l.isFollower() {
		return
	}
	rd := l.ready
	l.ready = nil
	m.disk.skippedSeq = l.seq
	m.finishReady(rd)
}

// store emits a Store and returns its number.
func (d *disk) store(s protocol.Store) uint64 {
	if d.saved == d.storeSeq {
		d.waitingSince = d.Now
	}
	d.storeSeq++
	s.Seq = d.storeSeq
	d.Emit(s)
	return s.Seq
}

// storeThen runs f once the store has been written.
func (d *disk) storeThen(s protocol.Store, f func()) {
	seq := d.store(s)
	d.callbacks[seq] = f
}

// DiskBusy reports whether a write other than raft's is pending, or the disk is behind. The log
// must not change meanwhile.
func (m *Member) DiskBusy() bool { return len(m.disk.callbacks) > 0 || m.DiskBehind() }

// writePending is like DiskBusy, but raft's own writes count too.
func (m *Member) writePending() bool { return m.DiskBusy() || m.Log != nil && m.Log.ready != nil }

// StoreSaved resumes the work that waited for a Store.
func (m *Member) StoreSaved(seq uint64) {
	m.disk.saved = seq
	m.disk.waitingSince = m.Now
	m.watchDisk()
	if f := m.disk.callbacks[seq]; f != nil {
		delete(m.disk.callbacks, seq)
		f()
		m.Stale = true // decisions and reports have waited for this write
	}
	if seq == m.markWrite.seq {
		m.Stale = true // the next report has the mark
	}
	if l := m.Log; l != nil && l.ready != nil && l.seq == seq {
		rd := l.ready
		l.ready = nil
		m.finishReady(rd)
	}
	m.sendWithheldAck()
}
