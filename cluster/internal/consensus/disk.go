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
	reported protocol.DiskState // as the driver reported it
	begun    clock.Instant      // when the oldest pending write began to wait
	hangs    bool               // a write exceeded writeTimeout; cleared when none is pending

	stores     map[uint64]func() // callbacks that wait for a Store that is not raft's
	storeSeq   uint64            // newest Store emitted
	saved      uint64            // newest Store on disk
	skippedSeq uint64            // newest Store that was not waited for
}

// writeTimeout is how long a write may take before the disk counts as failed.
const writeTimeout = 3 * time.Second

// StartWriteTimer is called when the driver gets the Stores of the replay. They have not waited for the disk so far.
func (r *Member) StartWriteTimer(now clock.Instant) { r.Disk.begun = now }

// DiskState returns the health of the store's disk. A write that hangs counts as a fault.
func (r *Member) DiskState() protocol.DiskState { return r.Disk.DiskState }

// DiskLags reports whether a write has been pending for longer than limit. It may schedule a wake-up.
func (r *Member) DiskLags(limit time.Duration) bool {
	d := &r.Disk
	return d.storeSeq > d.saved && r.MaybeElapsed(d.begun, limit)
}

// WatchDisk detects a write that hangs.
func (r *Member) WatchDisk() {
	d := &r.Disk
	hangs := d.storeSeq > d.saved && (d.hangs || r.DiskLags(writeTimeout))
	if hangs != d.hangs {
		d.hangs = hangs
		r.DiskChanged(d.reported)
	}
}

// DiskChanged records and logs a new state of the disk.
func (r *Member) DiskChanged(d protocol.DiskState) {
	was := r.Disk.DiskState
	r.Disk.reported = d
	if d.Fault == "" && r.Disk.hangs {
		d.Fault = "a write has waited for the disk for more than " + writeTimeout.String()
	}
	r.Disk.DiskState = d
	switch {
	case d.Fault != "" && was.Fault == "":
		r.Note(api.LevelError, api.NoticeDisk, "", "",
			"the cluster's log cannot be written here: %s; this node has no vote until that is fixed; its groups keep running", d.Fault)
	case d.Fault == "" && was.Fault != "":
		r.Note(api.LevelWarn, api.NoticeDisk, "", "", "the cluster's log can be written here again")
	}
	if d.Low != "" && was.Low == "" {
		r.Note(api.LevelWarn, api.NoticeDisk, "", "", "low disk space for the cluster's log: %s", d.Low)
	}
	r.skipFailedStore() // do not wait until the disk recovers
	r.Invalidate()
	r.Observer.ContactNow(true)
}

// DiskBehind reports whether this node may know more than its disk, because a write has failed.
func (r *Member) DiskBehind() bool { return r.Disk.Fault != "" || r.Disk.saved < r.Disk.skippedSeq }

// skipFailedStore lets a follower with a failed disk act on entries that it could not store.
// sendRaft withholds their acknowledgements.
func (r *Member) skipFailedStore() {
	l := r.Log
	if r.Disk.Fault == "" || l == nil || l.Ready == nil || !l.isFollower() {
		return
	}
	rd := l.Ready
	l.Ready = nil
	r.Disk.skippedSeq = l.seq
	r.finishReady(rd)
}

// store emits a Store and returns its number.
func (d *disk) store(s protocol.Store) uint64 {
	if d.saved == d.storeSeq {
		d.begun = d.Now
	}
	d.storeSeq++
	s.Seq = d.storeSeq
	d.Emit(s)
	return s.Seq
}

// After runs f once the store has been written.
func (d *disk) After(s protocol.Store, f func()) { d.stores[d.store(s)] = f }

// DiskBusy reports whether a write other than raft's is pending, or the disk is behind. The log
// must not change meanwhile.
func (r *Member) DiskBusy() bool { return len(r.Disk.stores) > 0 || r.DiskBehind() }
