package cluster

import "encoding/json"

// keepCommit stores the commit index now and then. It need not be stored for
// safety, but a daemon restarted without any peer knows its grants by it.
func (r *replica) keepCommit() {
	h := r.log
	if h.ready == nil && h.committed() > h.commit {
		r.disk.store(Store{HardState: h.hard()})
	}
}

// propose offers a record to the log. It may be lost: the caller sees it
// applied, or tries again.
func (r *replica) propose(rec record) bool {
	rec.Format, rec.Wall = rec.format(), r.now.Wall
	b, err := json.Marshal(rec)
	if err != nil {
		panic("cluster: a record is always marshallable: " + err.Error())
	}
	return r.log.propose(b)
}

func (r *replica) storeSaved(seq uint64) {
	r.disk.saved, r.disk.begun = seq, r.now
	r.watchDisk()
	if f := r.disk.stores[seq]; f != nil {
		delete(r.disk.stores, seq)
		f()
		r.stale = true // decisions and reports have waited for it
	}
	if h := r.log; h != nil && h.ready != nil && h.seq == seq {
		rd := h.ready
		h.ready = nil
		r.finish(rd)
	}
	r.acknowledge()
}
