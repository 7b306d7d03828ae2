package cluster

import (
	"encoding/json"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// What happens to raft's output: it is stored, sent and applied, in that order.

// processReady processes raft's output until there is none, or a write must finish first.
func (r *replica) processReady() {
	l := r.log
	r.skipFailedStore()
	for l != nil && l.ready == nil && l.raw.HasReady() {
		rd := l.raw.Ready()
		if !raft.IsEmptySnap(rd.Snapshot) {
			if err := l.mem.ApplySnapshot(rd.Snapshot); err != nil {
				panic("cluster: raft gave a snapshot older than its own: " + err.Error())
			}
		}
		if !raft.IsEmptyHardState(rd.HardState) {
			_ = l.mem.SetHardState(rd.HardState) // never fails
		}
		if err := l.mem.Append(rd.Entries); err != nil {
			panic("cluster: raft gave entries that do not follow: " + err.Error())
		}
		if (!rd.MustSync || l.applied == 0) && len(rd.Entries) == 0 && raft.IsEmptySnap(rd.Snapshot) {
			r.finishReady(&rd) // at most the commit index moved: it may be forgotten in a crash
			continue
		}
		st := Store{HardState: l.hardState()}
		for _, e := range rd.Entries {
			st.Entries = append(st.Entries, Entry{Index: e.GetIndex(), Data: mustMarshal(e)})
		}
		if !raft.IsEmptySnap(rd.Snapshot) {
			st.Snapshot = mustMarshal(rd.Snapshot)
			st.Reset = true // stored entries after the snapshot may contradict it
			if l.applied == 0 {
				id := r.id
				st.Identity, st.Aside = &id, r.heal.abandoned != nil
			}
		}
		if l.isLeader() {
			// A leader may replicate while it writes: it counts itself only after Saved
			// (Ongaro, "Consensus", 10.2.1).
			r.sendAll(&rd)
		}
		l.ready = &rd
		l.seq = r.disk.store(st)
		r.skipFailedStore()
	}
}

// finishReady sends the messages of a stored Ready, and applies its committed entries.
func (r *replica) finishReady(rd *raft.Ready) {
	l := r.log
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := l.restore(rd.Snapshot); err != nil {
			r.fatal("the coordinator's snapshot cannot be read: " + err.Error())
			return
		}
		l.snapshotIndex = l.applied
		r.heal.replaced()
		r.touch()
		r.observer.applied()
	}
	r.sendAll(rd)
	for _, e := range rd.CommittedEntries {
		r.applyEntry(e)
	}
	l.raw.Advance(*rd)
	r.snapshot()
}

// resendEntries sends the voters the entries that they lack. raft does that itself, but not
// while the leader's own write is pending. Only voters that can store them get them: the
// others acknowledge nothing, and would get the same entries with every beat.
func (r *replica) resendEntries(stores func(node string) bool) {
	l := r.log
	first, _ := l.mem.FirstIndex() // never fails
	for _, id := range l.state.Voters {
		after := l.position(max(l.match(id), first-1))
		if id == l.id || after.Index >= l.last() || !stores(l.state.nodeByID(id)) {
			continue
		}
		if entries, err := l.mem.Entries(after.Index+1, l.last()+1, maxAppend); err == nil {
			r.sendRaft(&pb.Message{Type: pb.MsgApp.Enum(), From: new(l.id), To: new(id), Term: new(l.term()),
				Index: new(after.Index), LogTerm: new(after.Term), Entries: entries, Commit: new(l.applied)})
		}
	}
}

// sendAll sends the messages of a Ready, once.
func (r *replica) sendAll(rd *raft.Ready) {
	for _, m := range rd.Messages {
		r.sendRaft(m)
	}
	rd.Messages = nil
}

// sendRaft sends one of raft's messages. It drops those that a deaf coordinator, a Bye or a
// failed disk forbids or makes useless.
func (r *replica) sendRaft(m *pb.Message) {
	to := r.log.state.nodeByID(m.GetTo())
	if to == "" {
		to = r.log.routes[m.GetTo()]
	}
	if to == "" || to == r.node || r.lead != nil && r.lead.deaf {
		if m.GetType() == pb.MsgSnap {
			r.log.raw.ReportSnapshot(m.GetTo(), raft.SnapshotFailure) // raft would wait for it for ever
		}
		return
	}
	if r.lead != nil && r.lead.saidBye && m.GetType() == pb.MsgHeartbeat {
		return // no heartbeats after the Bye
	}
	if n := len(m.GetEntries()); n > 0 && r.lead != nil && m.GetEntries()[n-1].GetIndex() <= r.lead.unstored[to] {
		return // raft would repeat these entries with every beat until that disk works again
	}
	if r.disk.unsaved() && needsDisk(m) {
		if m.GetType() == pb.MsgAppResp {
			r.log.withheldAck = m
		}
		return
	}
	if r.isWitness(to) && !r.log.ofWitness() {
		m = r.sealRaft(m)
	}
	r.send(to, Message{Raft: mustMarshal(m)})
	if m.GetType() == pb.MsgSnap {
		// Assume that it arrives; the next append shows whether it did.
		r.log.raw.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
	}
}

// acknowledge sends a withheld acknowledgement once the disk has caught up. The leader may
// be unable to ask again, if its own disk has failed.
func (r *replica) acknowledge() {
	if l := r.log; l != nil && l.withheldAck != nil && !r.disk.unsaved() {
		if l.withheldAck.GetTerm() == l.term() {
			r.sendRaft(l.withheldAck)
		}
		l.withheldAck = nil
	}
}

// needsDisk reports whether a message acknowledges entries, grants a vote or requests one.
// All of these need a working disk.
func needsDisk(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgAppResp, pb.MsgVoteResp, pb.MsgPreVoteResp:
		return !m.GetReject()
	}
	return m.GetType() == pb.MsgVote || m.GetType() == pb.MsgPreVote
}

func (r *replica) applyEntry(e *pb.Entry) {
	l := r.log
	l.applied = e.GetIndex()
	l.sinceSnapshot++
	switch e.GetType() {
	case pb.EntryConfChange:
		cc := new(pb.ConfChange)
		if err := proto.Unmarshal(e.GetData(), cc); err != nil {
			panic("cluster: committed change of voters cannot be read: " + err.Error())
		}
		conf := l.raw.ApplyConfChange(cc)
		changeVoters(l.state, e.GetIndex(), cc, conf)
		r.observer.votersChanged()
		// Store the commit index. A sole voter that restarted believing in two voters would
		// wait for ever for its peer.
		r.disk.after(Store{HardState: l.hardState()}, func() { r.observer.contactNow(true) }) // a coordinator that gave up its vote waits for this
	case pb.EntryNormal:
		if len(e.GetData()) > 0 && !l.ofWitness() {
			rec, err := readRecord(e)
			if err != nil {
				r.fatal(err.Error())
				return
			}
			l.sinceSnapshot += uint64(len(rec.Parts))
			for _, n := range l.state.applyEntry(l.applied, rec, r.observer.recordApplied) {
				r.emit(Note{n})
			}
			r.observer.entryApplied(rec)
		}
	}
	r.observer.applied()
}

// readRecord decodes an entry. It checks the format before the JSON error, because a newer
// format may change the type or meaning of a field.
func readRecord(e *pb.Entry) (*record, error) {
	r := new(record)
	err := json.Unmarshal(e.GetData(), r)
	switch {
	case r.Format > recordFormat:
		return nil, fmt.Errorf("entry %d of the cluster's log was written by a newer Haven (format %d, known here: %d): install that version on this node",
			e.GetIndex(), r.Format, recordFormat)
	case err != nil:
		return nil, fmt.Errorf("read entry %d of the cluster's log: %w", e.GetIndex(), err)
	}
	return r, nil
}
