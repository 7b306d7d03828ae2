package consensus

import (
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// maxAppend is how many bytes of entries go into one message.
const maxAppend = 1 << 20

// maxInflight is how many appends a follower may leave unanswered. Short messages are not paced, so
// a burst of them would delay the heartbeats on a slow link. Further entries wait, and go as one long message.
const maxInflight = 16

// unusedID is a raft id that no node has.
const unusedID = 1 << 62

// Log is this node's copy of the cluster's log: raft's RawNode, its stored entries, and
// the state after the applied ones.
//
// At most one Ready is being written at a time. Its committed entries wait for Saved, and so
// do its messages unless this node leads (ProcessReady).
type Log struct {
	ID      uint64       // this node's raft id
	Applied uint64       // index of the newest applied entry
	State   *state.State // after that entry; never nil, but empty unless HasState

	raw    *raft.RawNode
	mem    *raft.MemoryStorage
	routes map[uint64]string // senders by raft id, for a learner that has no state yet

	ready         *raft.Ready // being stored
	seq           uint64      // the number of the Store that writes ready
	snapshotIndex uint64      // index of the stored snapshot
	sinceSnapshot uint64      // entries, and records in batches, applied since then
	commit        uint64      // newest commit index that is stored
	withheldAck   *pb.Message // the newest acknowledgement that waits for a disk that is behind

	// failureTimes has when each failure entry was applied here, so a new coordinator can expire it on time.
	failureTimes map[uint64]clock.Instant
	// failureSeries also has the times of the earlier failures in each fail count.
	failureSeries map[failureSeries][]clock.Instant
}

// openRaftLog rebuilds the log from what is stored.
func openRaftLog(st *protocol.Stored) (*Log, error) {
	l := &Log{
		ID:           st.Identity.RaftID,
		State:        &state.State{Nodes: map[string]*state.Node{}, Groups: map[string]*state.Group{}},
		mem:          raft.NewMemoryStorage(),
		routes:       map[uint64]string{},
		failureTimes: map[uint64]clock.Instant{},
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
		l.snapshotIndex = l.Applied
	}

	if len(st.HardState) > 0 {
		hs := new(pb.HardState)
		if err := proto.Unmarshal(st.HardState, hs); err != nil {
			return nil, fmt.Errorf("read stored hard state: %w", err)
		}
		_ = l.mem.SetHardState(hs) // never fails
		if hs.GetCommit() < l.Applied {
			hs.Commit = new(l.Applied)
		}
		l.commit = hs.GetCommit()
	}

	var entries []*pb.Entry
	for _, e := range st.Entries {
		if e.Index <= l.Applied {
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

// StateAtEnd returns the state as it would be if every stored entry were committed. It
// returns nil if fits rejects the state after any record.
func (l *Log) StateAtEnd(fits func(*state.State) bool) (*state.State, error) {
	s := l.State.Clone()
	at := l.Applied
	if snap, _ := l.mem.Snapshot(); snap.GetMetadata().GetIndex() > at {
		// A snapshot is on its way to the disk, and has replaced the entries before it.
		received, err := state.Unmarshal(snap.GetData())
		if err != nil || !fits(received) {
			return nil, err
		}
		s = received
		at = snap.GetMetadata().GetIndex()
	}
	if at == l.Last() {
		return s, nil
	}

	entries, err := l.mem.Entries(at+1, l.Last()+1, math.MaxUint64)
	if err != nil {
		panic("cluster: log in memory has its end: " + err.Error())
	}
	for _, e := range entries {
		switch {
		case e.GetType() == pb.EntryConfChange:
			cc := new(pb.ConfChange)
			if err := proto.Unmarshal(e.GetData(), cc); err == nil {
				changeVoters(s, e.GetIndex(), cc)
			}
		case len(e.GetData()) > 0:
			entry, err := state.UnmarshalEntry(e.GetIndex(), e.GetData())
			if err != nil {
				return nil, err
			}
			s.Apply(e.GetIndex(), entry, func(state.Record, bool) {})
			if !fits(s) {
				return nil, nil
			}
		}
	}
	return s, nil
}

// isRaftID reports whether a node can have this id. raft panics on any other.
func isRaftID(id uint64) bool { return id != raft.None && !raft.IsLocalMsgTarget(id) }

// open creates the RawNode. Only the leader's RawNode is ticked, at most once per keepalive, so raft never
// starts an election by itself (see election). raft's election timeout cannot be changed
// later, so the timeout is made endless, and CheckQuorum takes its place.
func (l *Log) open() error {
	raw, err := raft.NewRawNode(&raft.Config{
		ID:                        l.ID,
		ElectionTick:              math.MaxInt / 2,
		HeartbeatTick:             1,
		Storage:                   raftStorage{l.mem, l},
		Applied:                   l.Applied,
		MaxSizePerMsg:             maxAppend,
		MaxInflightMsgs:           maxInflight,
		CheckQuorum:               true,
		PreVote:                   true,
		DisableProposalForwarding: true,
		Logger:                    discardLogger{},
	})
	if err != nil {
		return fmt.Errorf("open the cluster state: %w", err)
	}
	l.raw = raw
	return nil
}

// HasState reports whether there is a log and it has applied anything. l may be nil.
func (l *Log) HasState() bool { return l != nil && l.Applied > 0 }

// Last returns the index of the last entry, which may not be committed yet.
func (l *Log) Last() uint64 {
	i, _ := l.mem.LastIndex() // never fails
	return i
}

// end returns the position of the last entry.
func (l *Log) end() api.Position { return l.position(l.Last()) }

// appliedPosition returns the position of the last applied entry.
func (l *Log) appliedPosition() api.Position { return l.position(l.Applied) }

func (l *Log) position(index uint64) api.Position {
	term, _ := l.mem.Term(index) // 0 for an empty log
	return api.Position{Term: term, Index: index}
}

// hasAppliedTerm reports whether an entry of the term has been applied here. The term's
// leader then knows all earlier decisions.
func (l *Log) hasAppliedTerm(term uint64) bool { return l.appliedPosition().Term == term }

// IsLeader reports whether raft is in the leader state.
func (l *Log) IsLeader() bool { return l.raw.BasicStatus().RaftState == raft.StateLeader }

func (l *Log) isFollower() bool { return l.raw.BasicStatus().RaftState == raft.StateFollower }

func (l *Log) isCandidate() bool { return l.raw.BasicStatus().RaftState == raft.StateCandidate }

// Term returns the newest term that this node has heard of.
func (l *Log) Term() uint64 { return l.raw.BasicStatus().HardState.GetTerm() }

// votedFor returns the raft id that has this node's vote in the current term, or 0.
func (l *Log) votedFor() uint64 { return l.raw.BasicStatus().HardState.GetVote() }

// HasLeader reports whether raft knows a leader.
func (l *Log) HasLeader() bool { return l.raw.BasicStatus().Lead != raft.None }

// Leader returns the node that raft believes to lead, if it is known.
func (l *Log) Leader() string { return l.State.NodeByID(l.raw.BasicStatus().Lead) }

// Committed returns the newest entry that raft knows to be stored by a majority.
func (l *Log) Committed() uint64 { return l.raw.BasicStatus().HardState.GetCommit() }

// propose offers an entry. An uncommitted entry may be lost together with the leadership.
func (l *Log) propose(data []byte) bool { return l.raw.Propose(data) == nil }

// Tick makes a leader send its heartbeats.
func (l *Log) Tick() { l.raw.Tick() }

// CheckQuorum makes a leader step down if it has heard no majority since the last call. raft takes
// such a message only from a local sender.
func (l *Log) CheckQuorum() {
	_ = l.raw.Step(&pb.Message{Type: pb.MsgCheckQuorum.Enum(), From: new(raft.LocalApplyThread)})
}

// StopLeading makes a leader a follower in the same term, unless it is the only voter. raft has no call for that, but
// a quorum check forgets which voters were heard, so a second check fails.
func (l *Log) StopLeading() {
	l.CheckQuorum()
	l.CheckQuorum()
}

// campaign asks for votes. It has no effect while a change of voters waits to be
// applied.
func (l *Log) campaign() { _ = l.raw.Campaign() }

// forgetLeader lets this node vote before raft's leader lease has expired.
func (l *Log) forgetLeader() { _ = l.raw.ForgetLeader() }

// AnsweredBy passes a voter's Answer on to raft, as a response to raft's own heartbeat.
func (l *Log) AnsweredBy(id, term uint64) {
	_ = l.raw.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: new(id), To: new(l.ID), Term: new(term)})
}

// Match returns how far a follower is known to have stored the log.
func (l *Log) Match(id uint64) (index uint64) {
	l.raw.WithProgress(func(x uint64, _ raft.ProgressType, pr tracker.Progress) {
		if x == id {
			index = pr.Match
		}
	})
	return index
}

// SoleVoter reports whether this node alone makes decisions.
func (l *Log) SoleVoter() bool { return len(l.State.Voters) == 1 && l.State.Voters[0] == l.ID }

// takeHardState counts the commit index as stored, and returns it with raft's term and vote for a Store.
func (l *Log) takeHardState() []byte {
	hs, _, _ := l.mem.InitialState() // never fails
	l.commit = hs.GetCommit()
	return MustMarshal(hs)
}

// MustMarshal encodes one of raft's values deterministically.
func MustMarshal(msg proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(msg)
	if err != nil {
		panic("cluster: raft's own data is always marshallable: " + err.Error())
	}
	return b
}

// discardLogger drops raft's log lines. Notices cover the important events.
type discardLogger struct{}

func (discardLogger) Debug(...any) {}

func (discardLogger) Debugf(string, ...any) {}

func (discardLogger) Error(...any) {}

func (discardLogger) Errorf(string, ...any) {}

func (discardLogger) Info(...any) {}

func (discardLogger) Infof(string, ...any) {}

func (discardLogger) Warning(...any) {}

func (discardLogger) Warningf(string, ...any) {}

func (discardLogger) Fatal(v ...any) { panic(fmt.Sprint(v...)) }

func (discardLogger) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }

func (discardLogger) Panic(v ...any) { panic(fmt.Sprint(v...)) }

func (discardLogger) Panicf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
