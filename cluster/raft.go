package cluster

import (
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// maxAppend is how many bytes of entries go into one message.
const maxAppend = 1 << 20

// maxInflight is how many appends a follower may leave unanswered. Short messages are not paced, so
// a burst of them would delay the beats on a slow link. Further entries wait, and go as one long message.
const maxInflight = 16

// nobody is a raft id that no node has.
const nobody = 1 << 62

// raftLog is this node's copy of the cluster's log: raft's RawNode, its stored entries, and
// the state after the applied ones.
//
// At most one Ready is being written at a time. Its committed entries wait for Saved, and so
// do its messages unless this node leads (processReady).
type raftLog struct {
	raw     *raft.RawNode
	mem     *raft.MemoryStorage
	id      uint64
	applied uint64
	state   *state
	routes  map[uint64]string // senders by raft id, for a learner that has no state yet

	ready         *raft.Ready // being stored
	seq           uint64      // the Store that carries it
	snapshotIndex uint64      // index of the stored snapshot
	sinceSnapshot uint64      // entries, and records in batches, applied since then
	commit        uint64      // newest commit index that is stored
	withheldAck   *pb.Message // the newest acknowledgement that waits for a disk that is behind

	failures map[uint64]Instant // when each failure entry was applied here, so a new coordinator can expire it on time
}

// openRaftLog rebuilds the log from what is stored.
func openRaftLog(st *Stored) (*raftLog, error) {
	l := &raftLog{
		mem: raft.NewMemoryStorage(), id: st.Identity.RaftID, routes: map[uint64]string{},
		failures: map[uint64]Instant{}, state: &state{Nodes: map[string]*nodeState{}, Groups: map[string]*groupState{}},
	}
	if len(st.Snapshot) > 0 {
		snap := new(pb.Snapshot)
		if err := proto.Unmarshal(st.Snapshot, snap); err != nil {
			return nil, fmt.Errorf("read stored snapshot: %w", err)
		}
		if err := l.mem.ApplySnapshot(&pb.Snapshot{Metadata: snap.GetMetadata()}); err != nil { // see raftStorage
			return nil, fmt.Errorf("read stored snapshot: %w", err)
		}
		if err := l.restore(snap); err != nil {
			return nil, err
		}
		l.snapshotIndex = l.applied
	}
	if len(st.HardState) > 0 {
		hs := new(pb.HardState)
		if err := proto.Unmarshal(st.HardState, hs); err != nil {
			return nil, fmt.Errorf("read stored hard state: %w", err)
		}
		if err := l.mem.SetHardState(hs); err != nil {
			return nil, fmt.Errorf("read stored hard state: %w", err)
		}
		if hs.GetCommit() < l.applied {
			hs.Commit = proto.Uint64(l.applied)
		}
		l.commit = hs.GetCommit()
	}
	var entries []*pb.Entry
	for _, e := range st.Entries {
		if e.Index <= l.applied {
			continue
		}
		pe := new(pb.Entry)
		if err := proto.Unmarshal(e.Data, pe); err != nil {
			return nil, fmt.Errorf("read stored entry %d: %w", e.Index, err)
		}
		entries = append(entries, pe)
	}
	if err := l.mem.Append(entries); err != nil {
		return nil, fmt.Errorf("read stored entries: %w", err)
	}
	return l, l.open()
}

// stateAtEnd returns the state as it would be if every stored entry were committed. It
// returns nil if fits rejects the state after any record.
func (l *raftLog) stateAtEnd(fits func(*state) bool) (*state, error) {
	s, err := unmarshalState(l.state.marshal())
	if err != nil {
		panic("cluster: the state is always readable: " + err.Error())
	}
	s.Voters, s.Learners = slices.Clone(l.state.Voters), slices.Clone(l.state.Learners)
	at := l.applied
	if snap, _ := l.mem.Snapshot(); snap.GetMetadata().GetIndex() > at {
		// A snapshot is on its way to the disk, and has replaced the entries before it.
		if s, err = snapshotState(snap); err != nil || !fits(s) {
			return nil, err
		}
		at = snap.GetMetadata().GetIndex()
	}
	if at == l.last() {
		return s, nil
	}
	entries, err := l.mem.Entries(at+1, l.last()+1, ^uint64(0))
	if err != nil {
		panic("cluster: log in memory has its end: " + err.Error())
	}
	for _, e := range entries {
		switch {
		case e.GetType() == pb.EntryConfChange:
			cc := new(pb.ConfChange)
			if proto.Unmarshal(e.GetData(), cc) == nil {
				changeVoters(s, e.GetIndex(), cc, confStateAfter(s, cc))
			}
		case len(e.GetData()) > 0:
			rec, err := readRecord(e)
			if err != nil {
				return nil, err
			}
			if s.applyEntry(e.GetIndex(), rec, func(*record, bool) {}); !fits(s) {
				return nil, nil
			}
		}
	}
	return s, nil
}

// open creates the RawNode. Only the leader's is ticked, once per keepalive, so raft never
// starts an election by itself (see elections.go). raft's election timeout cannot be changed
// later, so it never ends, and checkQuorum does its work.
func (l *raftLog) open() error {
	raw, err := raft.NewRawNode(&raft.Config{
		ID: l.id, ElectionTick: math.MaxInt / 2, HeartbeatTick: 1,
		Storage: raftStorage{l.mem, l}, Applied: l.applied,
		MaxSizePerMsg: maxAppend, MaxInflightMsgs: maxInflight,
		CheckQuorum: true, PreVote: true, DisableProposalForwarding: true,
		Logger: discardLogger{},
	})
	if err != nil {
		return fmt.Errorf("open the cluster's log: %w", err)
	}
	l.raw = raw
	return nil
}

// hasState reports whether there is a log and it has applied anything. l may be nil.
func (l *raftLog) hasState() bool { return l != nil && l.applied > 0 }

func (l *raftLog) last() uint64 {
	i, err := l.mem.LastIndex()
	if err != nil {
		panic("cluster: log in memory has a last index: " + err.Error())
	}
	return i
}

// firstOwnApplied reports whether an entry of the term has been applied here. The term's
// leader then knows all earlier decisions.
func (l *raftLog) firstOwnApplied(term uint64) bool {
	t, err := l.mem.Term(l.applied)
	return err == nil && t == term
}

func (l *raftLog) isLeader() bool    { return l.raw.BasicStatus().RaftState == raft.StateLeader }
func (l *raftLog) isFollower() bool  { return l.raw.BasicStatus().RaftState == raft.StateFollower }
func (l *raftLog) isCandidate() bool { return l.raw.BasicStatus().RaftState == raft.StateCandidate }

// term returns the newest term that this node has heard of.
func (l *raftLog) term() uint64 { return l.raw.BasicStatus().HardState.GetTerm() }

// follows reports whether raft knows a leader.
func (l *raftLog) follows() bool { return l.raw.BasicStatus().Lead != raft.None }

// leader is the node that raft believes to lead, if it is known.
func (l *raftLog) leader() string {
	if !l.follows() {
		return ""
	}
	return l.state.nodeByID(l.raw.BasicStatus().Lead)
}

// committed is the newest entry that raft knows to be stored by a majority.
func (l *raftLog) committed() uint64 { return l.raw.BasicStatus().HardState.GetCommit() }

// propose offers an entry. It is lost together with the leadership.
func (l *raftLog) propose(data []byte) bool { return l.raw.Propose(data) == nil }

// tick makes a leader send its heartbeats.
func (l *raftLog) tick() { l.raw.Tick() }

// checkQuorum makes a leader step down if it has heard no majority since the last call. raft takes
// such a message only from a local sender.
func (l *raftLog) checkQuorum() {
	_ = l.raw.Step(&pb.Message{Type: pb.MsgCheckQuorum.Enum(), From: new(raft.LocalApplyThread)})
}

// campaign asks for votes. It has no effect while a change of voters waits to be
// applied.
func (l *raftLog) campaign() { _ = l.raw.Campaign() }

// forgetLeader lets this node vote before raft's leader lease has expired.
func (l *raftLog) forgetLeader() { _ = l.raw.ForgetLeader() }

// answeredBy passes a voter's answer to a beat on to raft, as a heartbeat response.
func (l *raftLog) answeredBy(id, term uint64) {
	_ = l.raw.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: new(id), To: new(l.id), Term: new(term)})
}

// match is how far a follower is known to have stored the log.
func (l *raftLog) match(id uint64) (index uint64) {
	l.raw.WithProgress(func(x uint64, _ raft.ProgressType, pr tracker.Progress) {
		if x == id {
			index = pr.Match
		}
	})
	return index
}

// soleVoter reports whether this node alone makes decisions.
func (l *raftLog) soleVoter() bool { return len(l.state.Voters) == 1 && l.state.Voters[0] == l.id }

// hardState returns raft's term, vote and commit index for a Store, and counts that index as stored.
func (l *raftLog) hardState() []byte {
	hs, _, err := l.mem.InitialState()
	if err != nil {
		panic("cluster: log in memory has a hard state: " + err.Error())
	}
	l.commit = hs.GetCommit()
	return mustMarshal(hs)
}

func mustMarshal(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic("cluster: raft's own data is always marshallable: " + err.Error())
	}
	return b
}

// discardLogger drops raft's log lines. Notices cover the important events.
type discardLogger struct{}

func (discardLogger) Debug(...any)                   {}
func (discardLogger) Debugf(string, ...any)          {}
func (discardLogger) Error(...any)                   {}
func (discardLogger) Errorf(string, ...any)          {}
func (discardLogger) Info(...any)                    {}
func (discardLogger) Infof(string, ...any)           {}
func (discardLogger) Warning(...any)                 {}
func (discardLogger) Warningf(string, ...any)        {}
func (discardLogger) Fatal(v ...any)                 { panic(fmt.Sprint(v...)) }
func (discardLogger) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
func (discardLogger) Panic(v ...any)                 { panic(fmt.Sprint(v...)) }
func (discardLogger) Panicf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
