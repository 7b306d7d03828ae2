package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// snapshotEvery is Options.SnapshotEvery where nothing else is said.
const snapshotEvery = 500

// raftLog is this node's copy of the cluster's log: raft's RawNode, what it has
// stored, and the state that the applied entries have made.
//
// Nothing leaves the node before it is stored: at most one Ready of raft is on
// its way to the disk, and its messages and committed entries wait for Saved.
type raftLog struct {
	raw     *raft.RawNode
	mem     *raft.MemoryStorage
	id      uint64
	applied uint64
	state   *state
	routes  map[uint64]string // who has spoken under a raft id, for a learner that has no state yet

	ready   *raft.Ready // being stored
	seq     uint64      // the Store that carries it
	snapped uint64      // index of the stored snapshot
	known   uint64      // commit index that was stored when the daemon started
	commit  uint64      // newest commit index that is stored
	owed    *pb.Message // the newest acknowledgement that waits for a disk that is behind

	failures map[uint64]Instant // since when a failure is known here, by its entry: whoever decides next counts on
}

// memory is raft's view of the log. Its snapshot is made when it is asked for,
// so that it always carries the present voters: an old one would bring back a
// voter that has been removed.
type memory struct {
	*raft.MemoryStorage
	h *raftLog
}

func (m memory) Snapshot() (*pb.Snapshot, error) {
	h := m.h
	term, err := h.mem.Term(h.applied)
	if err != nil || h.applied <= h.snapped {
		return m.MemoryStorage.Snapshot()
	}
	return makeSnapshot(h.applied, term, h.state), nil
}

func makeSnapshot(index, term uint64, s *state) *pb.Snapshot {
	return &pb.Snapshot{
		Data: s.marshal(),
		Metadata: &pb.SnapshotMetadata{
			Index: proto.Uint64(index), Term: proto.Uint64(term),
			ConfState: &pb.ConfState{Voters: slices.Clone(s.Voters), Learners: slices.Clone(s.Learners)},
		},
	}
}

// openRaftLog rebuilds the log from what is stored.
func openRaftLog(st *Stored, electionTick int) (*raftLog, error) {
	h := &raftLog{mem: raft.NewMemoryStorage(), id: st.Identity.RaftID, routes: map[uint64]string{}, failures: map[uint64]Instant{}, state: &state{Format: 1, Nodes: map[string]*nodeState{}, Groups: map[string]*groupState{}}}
	if len(st.Snapshot) > 0 {
		snap := new(pb.Snapshot)
		if err := proto.Unmarshal(st.Snapshot, snap); err != nil {
			return nil, fmt.Errorf("read stored snapshot: %w", err)
		}
		if err := h.mem.ApplySnapshot(snap); err != nil {
			return nil, fmt.Errorf("read stored snapshot: %w", err)
		}
		if err := h.restore(snap); err != nil {
			return nil, err
		}
		h.snapped = h.applied
	}
	if len(st.HardState) > 0 {
		hs := new(pb.HardState)
		if err := proto.Unmarshal(st.HardState, hs); err != nil {
			return nil, fmt.Errorf("read stored hard state: %w", err)
		}
		if err := h.mem.SetHardState(hs); err != nil {
			return nil, fmt.Errorf("read stored hard state: %w", err)
		}
		if hs.GetCommit() < h.applied {
			hs.Commit = proto.Uint64(h.applied)
		}
		h.commit = hs.GetCommit()
		h.known = h.commit
	}
	var entries []*pb.Entry
	for _, e := range st.Entries {
		if e.Index <= h.applied {
			continue
		}
		pe := new(pb.Entry)
		if err := proto.Unmarshal(e.Data, pe); err != nil {
			return nil, fmt.Errorf("read stored entry %d: %w", e.Index, err)
		}
		entries = append(entries, pe)
	}
	if err := h.mem.Append(entries); err != nil {
		return nil, fmt.Errorf("read stored entries: %w", err)
	}
	return h, h.open(electionTick)
}

// firstStored is what a store holds at the begin of a lineage: a first or forked
// state, as of an entry and a term.
func firstStored(id Identity, s *state, index, term uint64) Stored {
	vote := uint64(0)
	if len(s.Voters) == 1 {
		vote = id.RaftID
	}
	return Stored{Identity: id, Snapshot: mustMarshal(makeSnapshot(index, term, s)),
		HardState: mustMarshal(&pb.HardState{Term: proto.Uint64(term), Commit: proto.Uint64(index), Vote: proto.Uint64(vote)})}
}

// readFirst reads the first state of a lineage, as its first voter hands it out.
func readFirst(data []byte) (*state, error) {
	snap := new(pb.Snapshot)
	if err := proto.Unmarshal(data, snap); err != nil {
		return nil, fmt.Errorf("read the first state: %w", err)
	}
	if snap.GetMetadata().GetIndex() != 1 {
		return nil, errors.New("read the first state: something has been decided since")
	}
	return snapshotState(snap)
}

func snapshotState(snap *pb.Snapshot) (*state, error) {
	s, err := unmarshalState(snap.GetData())
	if err != nil {
		return nil, err
	}
	conf := snap.GetMetadata().GetConfState()
	s.Voters, s.Learners = slices.Clone(conf.GetVoters()), slices.Clone(conf.GetLearners())
	return s, nil
}

// newestSnapshot is the present state for another node; nil: there is none.
func (h *raftLog) newestSnapshot() []byte {
	snap, err := memory{h.mem, h}.Snapshot()
	if err != nil {
		return nil
	}
	return mustMarshal(snap)
}

// stateAtEnd is the state as it would be if every entry that is stored here were
// committed. Where it does not fit at any entry it is nil.
func (h *raftLog) stateAtEnd(fits func(*state) bool) (*state, error) {
	s, err := unmarshalState(h.state.marshal())
	if err != nil {
		panic("cluster: the state is always readable: " + err.Error())
	}
	s.Voters, s.Learners = slices.Clone(h.state.Voters), slices.Clone(h.state.Learners)
	at := h.applied
	if snap, _ := h.mem.Snapshot(); snap.GetMetadata().GetIndex() > at {
		// A snapshot is on its way to the disk, and has replaced the entries before it.
		if s, err = snapshotState(snap); err != nil || !fits(s) {
			return nil, err
		}
		at = snap.GetMetadata().GetIndex()
	}
	if at == h.last() {
		return s, nil
	}
	entries, err := h.mem.Entries(at+1, h.last()+1, ^uint64(0))
	if err != nil {
		panic("cluster: log in memory has its end: " + err.Error())
	}
	for _, e := range entries {
		switch {
		case e.GetType() == pb.EntryConfChange:
			cc := new(pb.ConfChange)
			if proto.Unmarshal(e.GetData(), cc) == nil {
				s.changeVoters(e.GetIndex(), cc, changed(s, cc))
			}
		case len(e.GetData()) > 0:
			rec, err := readRecord(e)
			if err != nil {
				return nil, err
			}
			if s.apply(e.GetIndex(), rec); !fits(s) {
				return nil, nil
			}
		}
	}
	return s, nil
}

// open makes the RawNode. Only the leader's is ever ticked (one tick a
// keepalive), so CheckQuorum is the leader's own and elections are called by
// elections.go.
func (h *raftLog) open(electionTick int) error {
	raw, err := raft.NewRawNode(&raft.Config{
		ID: h.id, ElectionTick: electionTick, HeartbeatTick: 1,
		Storage: memory{h.mem, h}, Applied: h.applied,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256,
		CheckQuorum: true, PreVote: true, DisableProposalForwarding: true,
		Logger: quiet{},
	})
	if err != nil {
		return fmt.Errorf("open the cluster's log: %w", err)
	}
	h.raw = raw
	return nil
}

func (h *raftLog) restore(snap *pb.Snapshot) error {
	s, err := snapshotState(snap)
	if err != nil {
		return err
	}
	h.state, h.applied = s, snap.GetMetadata().GetIndex()
	return nil
}

func (h *raftLog) last() uint64 {
	i, err := h.mem.LastIndex()
	if err != nil {
		panic("cluster: log in memory has a last index: " + err.Error())
	}
	return i
}

// firstOwnApplied reports whether the leader of the term has had an entry of its own
// applied here: then it knows all that was decided before it.
func (h *raftLog) firstOwnApplied(term uint64) bool {
	t, err := h.mem.Term(h.applied)
	return err == nil && t == term
}

func (h *raftLog) isLeader() bool    { return h.raw.BasicStatus().RaftState == raft.StateLeader }
func (h *raftLog) isFollower() bool  { return h.raw.BasicStatus().RaftState == raft.StateFollower }
func (h *raftLog) isCandidate() bool { return h.raw.BasicStatus().RaftState == raft.StateCandidate }

// term is the newest that this node has heard of.
func (h *raftLog) term() uint64 { return h.raw.BasicStatus().HardState.GetTerm() }

// follows reports whether raft believes that somebody leads.
func (h *raftLog) follows() bool { return h.raw.BasicStatus().Lead != raft.None }

// leader is the node that raft believes to lead, if it is known.
func (h *raftLog) leader() string {
	if !h.follows() {
		return ""
	}
	return h.state.nodeByID(h.raw.BasicStatus().Lead)
}

// committed is the newest entry that raft knows to be stored by a majority.
func (h *raftLog) committed() uint64 { return h.raw.BasicStatus().HardState.GetCommit() }

// propose offers an entry. It is lost together with the leadership.
func (h *raftLog) propose(data []byte) bool { return h.raw.Propose(data) == nil }

// tick is a leader's own clock: it steps down when it hears no majority for an
// election timeout.
func (h *raftLog) tick() { h.raw.Tick() }

// campaign asks for votes. It has no effect while a change of voters waits to be
// applied.
func (h *raftLog) campaign() { _ = h.raw.Campaign() }

// forgetLeader lets this node vote for another before raft's own lease of the leader
// has ended.
func (h *raftLog) forgetLeader() { _ = h.raw.ForgetLeader() }

// answeredBy tells raft of an answer that a voter has given to a coordinator's own
// beat.
func (h *raftLog) answeredBy(id, term uint64) {
	_ = h.raw.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: new(id), To: new(h.id), Term: new(term)})
}

// raftKind is what a message of raft means to elections.
type raftKind int

const (
	raftOther  raftKind = iota
	raftVote            // it asks for this node's vote, or makes it vote for itself
	raftSign            // a leader's sign of life
	raftStored          // a follower has stored something
)

// incoming is a message of raft from another node.
type incoming struct {
	*pb.Message
	kind raftKind
}

// read takes a message of raft apart; ok is false where it is not for this voter: it
// is meant for an id this node had earlier, or from one its sender no longer has.
func (h *raftLog) read(m *Message) (in incoming, ok bool) {
	in.Message = new(pb.Message)
	if err := proto.Unmarshal(m.Raft, in.Message); err != nil || in.GetTo() != h.id || in.GetFrom() == 0 {
		return in, false
	}
	if known := h.state.nodeByID(in.GetFrom()); known != "" && known != m.From {
		return in, false
	}
	h.routes[in.GetFrom()] = m.From
	switch in.GetType() {
	case pb.MsgAppResp:
		in.kind = raftStored
	case pb.MsgVote, pb.MsgPreVote, pb.MsgPreVoteResp:
		in.kind = raftVote
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		in.kind = raftSign
	case pb.MsgHup, pb.MsgBeat, pb.MsgProp, pb.MsgTransferLeader, pb.MsgTimeoutNow, pb.MsgForgetLeader,
		pb.MsgCheckQuorum, pb.MsgUnreachable, pb.MsgSnapStatus, pb.MsgReadIndex, pb.MsgReadIndexResp,
		pb.MsgStorageAppend, pb.MsgStorageAppendResp, pb.MsgStorageApply, pb.MsgStorageApplyResp:
		return in, false // local to a node, or never used
	}
	return in, true
}

// handOver marks a question for a vote as if the leader itself had called for the
// election: such a one is given in spite of the leader's lease. The lease of a
// coordinator that has said its Bye ended with it, and where only two vote the other
// one needs this vote.
func (in incoming) handOver() { in.Context = []byte("CampaignTransfer") }

// skipCommitted leaves out of an append what is committed here already. raft would leave the
// message at that and acknowledge it, and a leader that must not hear of it sends no more.
func (h *raftLog) skipCommitted(in incoming) {
	first, last := in.GetIndex(), in.GetIndex()+uint64(len(in.GetEntries()))
	if c := h.committed(); in.GetType() == pb.MsgApp && first < c && c <= last {
		known := in.Entries[:c-first]
		in.Index, in.LogTerm, in.Entries = new(c), new(known[len(known)-1].GetTerm()), in.Entries[c-first:]
	}
}

// candidate is where the log of the node ends that a vote is about: of who asks for it, or
// of this node where others answer.
func (in incoming) candidate(h *raftLog) Position {
	if in.GetType() == pb.MsgPreVoteResp {
		return h.end()
	}
	return Position{in.GetLogTerm(), in.GetIndex()}
}

// askForLost makes a question of a leader's sign of life that speaks of entries which this
// node has once had: raft would panic. The answer tells the leader how far the log here goes.
func (h *raftLog) askForLost(in incoming) {
	if in.GetType() == pb.MsgHeartbeat && in.GetCommit() > h.last() {
		in.Type, in.Index, in.LogTerm = pb.MsgApp.Enum(), new(in.GetCommit()), new(in.GetTerm())
	}
}

// lostBy reports whether a follower says that it lacks what it has acknowledged.
func (h *raftLog) lostBy(in incoming) bool {
	return in.GetReject() && in.GetRejectHint() < h.match(in.GetFrom())
}

// askAnew has this leader find out again how much of the log a follower has. Raft has no
// word for that, so the follower is taken out of the leader's own list and put back. The
// vote of nobody, which is there meanwhile, sees that nothing counts as stored by a
// majority that is not.
func (h *raftLog) askAnew(id uint64) {
	const nobody = 1 << 62
	back := toVoter
	if !h.state.isVoter(id) {
		back = toLearner
	}
	for _, c := range []struct {
		to pb.ConfChangeType
		id uint64
	}{{toVoter, nobody}, {toNobody, id}, {back, id}, {toNobody, nobody}} {
		h.raw.ApplyConfChange(&pb.ConfChange{Type: c.to.Enum(), NodeId: new(c.id)})
	}
}

// contradicts reports whether the leader has another entry where one is committed here.
// Raft would not notice. A leader of an earlier term has sent what came to nothing.
func (h *raftLog) contradicts(in incoming) bool {
	return in.GetType() == pb.MsgApp && in.GetTerm() >= h.term() && slices.ContainsFunc(in.GetEntries(), func(e *pb.Entry) bool {
		term, err := h.mem.Term(e.GetIndex())
		return e.GetIndex() <= h.committed() && err == nil && term != e.GetTerm()
	})
}

// step hands a message to raft. raft panics where this node's log cannot be what it has
// said of it: that is the error.
func (h *raftLog) step(in incoming) (err error) {
	defer func() {
		if lost := recover(); lost != nil {
			err = fmt.Errorf("the log stored here has lost entries it once had (%v): it must not vote with it; move the state directory aside and start again, the node then joins anew", lost)
		}
	}()
	_ = h.raw.Step(in.Message) // an error is a message that came too late
	return nil
}

// match is how far a follower is known to have stored the log.
func (h *raftLog) match(id uint64) (index uint64) {
	h.raw.WithProgress(func(x uint64, _ raft.ProgressType, pr tracker.Progress) {
		if x == id {
			index = pr.Match
		}
	})
	return index
}

// soleVoter reports whether this node alone makes decisions.
func (h *raftLog) soleVoter() bool { return len(h.state.Voters) == 1 && h.state.Voters[0] == h.id }

// pump hands raft's output on until it has nothing more to say or something
// has to be stored first.
func (r *replica) pump() {
	h := r.log
	r.goOn()
	for h != nil && h.ready == nil && h.raw.HasReady() {
		rd := h.raw.Ready()
		if !raft.IsEmptySnap(rd.Snapshot) {
			if err := h.mem.ApplySnapshot(rd.Snapshot); err != nil {
				panic("cluster: raft gave a snapshot older than its own: " + err.Error())
			}
		}
		if !raft.IsEmptyHardState(rd.HardState) {
			_ = h.mem.SetHardState(rd.HardState) // never fails
		}
		if err := h.mem.Append(rd.Entries); err != nil {
			panic("cluster: raft gave entries that do not follow: " + err.Error())
		}
		if (!rd.MustSync || h.applied == 0) && len(rd.Entries) == 0 && raft.IsEmptySnap(rd.Snapshot) {
			r.finish(&rd) // at most the commit index moved: it may be forgotten in a crash
			continue
		}
		st := Store{HardState: h.hard()}
		for _, e := range rd.Entries {
			st.Entries = append(st.Entries, Entry{Index: e.GetIndex(), Data: mustMarshal(e)})
		}
		if !raft.IsEmptySnap(rd.Snapshot) {
			st.Snapshot = mustMarshal(rd.Snapshot)
			st.Reset = true // entries of ours after the snapshot may contradict it
			if h.applied == 0 {
				id := r.id
				st.Identity, st.Aside = &id, r.laid != nil
			}
		}
		if h.isLeader() {
			// A leader may tell the others while it writes: it counts itself only
			// after Saved (Ongaro, "Consensus", 10.2.1).
			r.sendAll(&rd)
		}
		h.ready = &rd
		h.seq = r.store(st)
		r.goOn()
	}
}

// finish carries on with a Ready that is on stable storage.
func (r *replica) finish(rd *raft.Ready) {
	h := r.log
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := h.restore(rd.Snapshot); err != nil {
			r.fatal("the coordinator's snapshot cannot be read: " + err.Error())
			return
		}
		h.snapped = h.applied
		r.laid = nil
		r.touch()
		r.up.applied()
	}
	r.sendAll(rd)
	for _, e := range rd.CommittedEntries {
		r.applyEntry(e)
	}
	h.raw.Advance(*rd)
	r.snapshot()
}

// sendAll sends what raft has to say, once.
func (r *replica) sendAll(rd *raft.Ready) {
	for _, m := range rd.Messages {
		r.sendRaft(m)
	}
	rd.Messages = nil
}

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
	if r.lead != nil && r.lead.silenced && m.GetType() == pb.MsgHeartbeat {
		return // no sign of life any more
	}
	if r.unsaved() && promises(m) {
		if m.GetType() == pb.MsgAppResp {
			r.log.owed = m
		}
		return
	}
	r.send(to, Message{Raft: mustMarshal(m)})
	if m.GetType() == pb.MsgSnap {
		// Whether it arrived shows at the next append, which is tried at once.
		r.log.raw.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
	}
}

// acknowledge sends what the disk has now caught up with. Its leader may have no way to ask
// again: its own disk may take nothing.
func (r *replica) acknowledge() {
	if h := r.log; h != nil && h.owed != nil && !r.unsaved() {
		if h.owed.GetTerm() == h.term() {
			r.sendRaft(h.owed)
		}
		h.owed = nil
	}
}

// promises reports whether a message says that something is stored here, or asks for
// what only who can store may ask for.
func promises(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgAppResp, pb.MsgVoteResp, pb.MsgPreVoteResp:
		return !m.GetReject()
	}
	return m.GetType() == pb.MsgVote || m.GetType() == pb.MsgPreVote
}

func (r *replica) applyEntry(e *pb.Entry) {
	h := r.log
	h.applied = e.GetIndex()
	switch e.GetType() {
	case pb.EntryConfChange:
		cc := new(pb.ConfChange)
		if err := proto.Unmarshal(e.GetData(), cc); err != nil {
			panic("cluster: committed change of voters cannot be read: " + err.Error())
		}
		conf := h.raw.ApplyConfChange(cc)
		h.state.changeVoters(e.GetIndex(), cc, conf)
		r.up.votersChanged()
		// Who votes must not be forgotten: a last voter that came back believing in
		// two would wait for ever for a peer that believes in it.
		r.after(Store{HardState: h.hard()}, func() { r.up.nudge(true) }) // who gave up its vote waits for this
	case pb.EntryNormal:
		if len(e.GetData()) > 0 {
			rec, err := readRecord(e)
			if err != nil {
				r.fatal(err.Error())
				return
			}
			n, ok := h.state.apply(h.applied, rec)
			r.up.recordApplied(rec, n, ok)
		}
	}
	r.up.applied()
}

// readRecord reads what an entry says. Its format comes first: a newer one may
// mean something else by the same field, or give it another type, and json reads
// on behind that.
func readRecord(e *pb.Entry) (*record, error) {
	r := new(record)
	err := json.Unmarshal(e.GetData(), r)
	switch {
	case r.Format > recordFormat:
		return nil, fmt.Errorf("entry %d of the cluster's log was written by a newer Haven (format %d, known here: %d): install that version on this node", e.GetIndex(), r.Format, recordFormat)
	case err != nil:
		return nil, fmt.Errorf("read entry %d of the cluster's log: %w", e.GetIndex(), err)
	}
	return r, nil
}

// change is what a change of voters says beside raft's own words.
type change struct {
	Node string `json:"n"`
	Why  string `json:"y"`
	Wall int64  `json:"w"`
}

func (s *state) changeVoters(index uint64, cc *pb.ConfChange, conf *pb.ConfState) {
	if len(s.Voters) > 2 && len(conf.GetVoters()) == 2 {
		s.Pair = index
	}
	switch {
	case len(conf.GetVoters()) > 1:
		s.Peer = ""
	case len(s.Voters) == 2:
		s.Peer = s.nodeByID(cc.GetNodeId())
	}
	s.Voters, s.Learners = slices.Clone(conf.GetVoters()), slices.Clone(conf.GetLearners())
	s.ruled = nil
	id := cc.GetNodeId()
	s.NextID = max(s.NextID, id+1)
	var ch change
	if json.Unmarshal(cc.GetContext(), &ch) != nil || ch.Node == "" {
		return
	}
	n := s.node(ch.Node)
	if cc.GetType() == pb.ConfChangeRemoveNode {
		if n.RaftID == id {
			n.RaftID, n.Forgotten = 0, false
		}
		return
	}
	n.RaftID = id
}

// snapshot keeps the stored log short.
func (r *replica) snapshot() {
	h := r.log
	every := cmp.Or(r.opts.SnapshotEvery, snapshotEvery)
	if h.applied-h.snapped < every {
		return
	}
	term, err := h.mem.Term(h.applied)
	if err != nil {
		return
	}
	snap := makeSnapshot(h.applied, term, h.state)
	if _, err := h.mem.CreateSnapshot(h.applied, snap.GetMetadata().GetConfState(), snap.GetData()); err != nil {
		return
	}
	h.snapped = h.applied
	// A follower that is a little behind still gets entries instead of everything.
	keep := h.applied - every/2
	if h.mem.Compact(keep) == nil {
		r.store(Store{Snapshot: mustMarshal(snap), HardState: h.hard(), Compact: h.applied})
	}
}

// hard is raft's term, vote and commit index as they are now.
func (h *raftLog) hard() []byte {
	hs, _, err := h.mem.InitialState()
	if err != nil {
		panic("cluster: log in memory has a hard state: " + err.Error())
	}
	h.commit = hs.GetCommit()
	return mustMarshal(hs)
}

// What can become of a raft id.
const (
	toVoter   = pb.ConfChangeAddNode
	toLearner = pb.ConfChangeAddLearnerNode
	toNobody  = pb.ConfChangeRemoveNode
)

// proposeChange offers a change of one voter. raft refuses a second one while
// the first is not applied.
func (r *replica) proposeChange(to pb.ConfChangeType, id uint64, node, why string) bool {
	ctx, err := json.Marshal(change{Node: node, Why: why, Wall: r.now.Wall})
	if err != nil {
		panic("cluster: a change is always marshallable: " + err.Error())
	}
	return r.log.raw.ProposeConfChange(&pb.ConfChange{Type: to.Enum(), NodeId: proto.Uint64(id), Context: ctx}) == nil
}

func mustMarshal(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic("cluster: raft's own data is always marshallable: " + err.Error())
	}
	return b
}

func electionTick(deadtime, keepalive time.Duration) int {
	return int((deadtime + keepalive - 1) / keepalive)
}

// quiet drops raft's log lines: what matters of them is told by notices.
type quiet struct{}

func (quiet) Debug(...any)                   {}
func (quiet) Debugf(string, ...any)          {}
func (quiet) Error(...any)                   {}
func (quiet) Errorf(string, ...any)          {}
func (quiet) Info(...any)                    {}
func (quiet) Infof(string, ...any)           {}
func (quiet) Warning(...any)                 {}
func (quiet) Warningf(string, ...any)        {}
func (quiet) Fatal(v ...any)                 { panic(fmt.Sprint(v...)) }
func (quiet) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
func (quiet) Panic(v ...any)                 { panic(fmt.Sprint(v...)) }
func (quiet) Panicf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }

// changed is the voters after a change, as raft will have them.
func changed(s *state, cc *pb.ConfChange) *pb.ConfState {
	without := func(ids []uint64) []uint64 {
		return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return id == cc.GetNodeId() })
	}
	conf := &pb.ConfState{Voters: without(s.Voters), Learners: without(s.Learners)}
	switch cc.GetType() {
	case pb.ConfChangeAddNode:
		conf.Voters = append(conf.Voters, cc.GetNodeId())
	case pb.ConfChangeAddLearnerNode:
		conf.Learners = append(conf.Learners, cc.GetNodeId())
	}
	return conf
}
