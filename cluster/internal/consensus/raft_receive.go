package consensus

import (
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// handleRaft passes another node's message to raft. A message is dropped if it concerns a vote that must be refused,
// or contradicts a committed entry.
func (m *Member) handleRaft(msg *protocol.Message, late bool) {
	e := &m.election
	in, ok := m.Log.decode(msg)
	if !ok {
		return
	}
	if in.raisesTerm(m.Log) && m.IsWitness(msg.From) && !e.acceptWitnessTerm() {
		return
	}
	switch in.GetType() {
	case pb.MsgAppResp:
		m.Stale = true // a learner may have caught up
		if !late && m.Log.followerLostEntries(in) {
			m.Log.resetProgress(in.GetFrom())
		}
	case pb.MsgVote, pb.MsgPreVote, pb.MsgPreVoteResp: // a granted pre-vote makes this node vote for itself
		m.handOverLog(msg, in.candidate(m.Log))
		if !e.mayVote() || e.unelectable(in.candidate(m.Log)) {
			return
		}
		if m.Lead != nil && m.Lead.Resigned {
			// Marked as a leadership transfer, the request is granted despite raft's leader lease. That lease ended
			// with the Leave, and with two voters the peer needs this vote.
			in.Context = []byte("CampaignTransfer")
		}
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		if in.GetTerm() >= m.Log.Term() && !late && !m.Follow.hasResigned(msg.From, in.GetTerm()) {
			e.heard = m.Now
			e.leader = msg.From
		}
	}

	if m.DiskBehind() {
		m.Log.skipCommitted(in)
	}
	if m.Log.contradicts(in) {
		m.healer.logDiverged(msg.From)
		return
	}
	m.Log.probeIfEntriesLost(in)
	if err := m.Log.step(in); err != nil {
		m.Fatal(err.Error())
	}
	e.noteVote(in)
}

// incoming is a raft message from another node.
type incoming struct{ *pb.Message }

// decode decodes a raft message. ok is false if it is invalid, or uses an outdated id of the
// sender or the receiver.
func (l *Log) decode(msg *protocol.Message) (in incoming, ok bool) {
	in.Message = new(pb.Message)
	if err := proto.Unmarshal(msg.Raft, in.Message); err != nil {
		return in, false
	}
	if in.GetTo() != l.ID || in.GetFrom() == 0 || in.GetFrom() == unusedID {
		return in, false
	}
	if known := l.State.NodeByID(in.GetFrom()); known != "" && known != msg.From {
		return in, false
	}
	if l.routes[in.GetFrom()] != msg.From { // keep one route per sender, however many ids the sender makes up
		maps.DeleteFunc(l.routes, func(_ uint64, node string) bool { return node == msg.From })
		l.routes[in.GetFrom()] = msg.From
	}

	switch in.GetType() {
	case pb.MsgApp, pb.MsgAppResp, pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgSnap,
		pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgVote, pb.MsgVoteResp:
		return in, true
	}
	return in, false // local to a node, or never used
}

// raisesTerm reports whether raft would move to the term of a response. A granted pre-vote names a future term.
func (in incoming) raisesTerm(l *Log) bool {
	grantedPreVote := in.GetType() == pb.MsgPreVoteResp && !in.GetReject()
	return in.GetTerm() > l.Term() && !grantedPreVote
}

// skipCommitted removes committed entries from an append. Otherwise raft would ignore the
// rest and only acknowledge; that acknowledgement is withheld, so the leader would send
// nothing newer.
func (l *Log) skipCommitted(in incoming) {
	first := in.GetIndex()
	last := in.GetIndex() + uint64(len(in.GetEntries()))
	if c := l.Committed(); in.GetType() == pb.MsgApp && first < c && c <= last {
		known := in.Entries[:c-first]
		in.Index = new(c)
		in.LogTerm = new(known[len(known)-1].GetTerm())
		in.Entries = in.Entries[c-first:]
	}
}

// candidate returns the end of the candidate's log: the sender's for a request, this node's
// for a response.
func (in incoming) candidate(l *Log) api.Position {
	if in.GetType() == pb.MsgPreVoteResp {
		return l.end()
	}
	return api.Position{Term: in.GetLogTerm(), Index: in.GetIndex()}
}

// probeIfEntriesLost turns a heartbeat that commits entries this node has lost into an append,
// because raft would panic. The rejection shows the leader where this log ends.
func (l *Log) probeIfEntriesLost(in incoming) {
	if in.GetType() == pb.MsgHeartbeat && in.GetCommit() > l.Last() {
		in.Type = pb.MsgApp.Enum()
		in.Index = new(in.GetCommit())
		in.LogTerm = new(in.GetTerm())
	}
}

// followerLostEntries reports whether a follower has lost entries that it acknowledged.
func (l *Log) followerLostEntries(in incoming) bool {
	return in.GetReject() && in.GetRejectHint() < l.Match(in.GetFrom())
}

// resetProgress makes the leader probe a follower's log again. Raft has no call for that, so
// the follower is removed from the leader's local configuration and added back. A dummy
// voter keeps the quorum from shrinking meanwhile.
func (l *Log) resetProgress(id uint64) {
	role := ToVoter
	if !l.State.IsVoter(id) {
		role = ToLearner
	}
	change := func(id uint64, to RoleChange) {
		l.raw.ApplyConfChange(&pb.ConfChange{Type: to.Enum(), NodeId: new(id)})
	}
	change(unusedID, ToVoter)
	change(id, ToRemoved)
	change(id, role)
	change(unusedID, ToRemoved)
}

// contradicts reports whether the leader sends an entry that differs from one committed
// here, which raft would not notice. Messages of earlier terms do not count.
func (l *Log) contradicts(in incoming) bool {
	if in.GetType() != pb.MsgApp || in.GetTerm() < l.Term() {
		return false
	}
	return slices.ContainsFunc(in.GetEntries(), func(e *pb.Entry) bool {
		return e.GetIndex() <= l.Committed() && l.conflictsWith(e)
	})
}

// step passes a message to raft. If raft panics because this log has lost entries, it
// returns that as an error.
func (l *Log) step(in incoming) (err error) {
	defer func() {
		if lost := recover(); lost != nil {
			err = fmt.Errorf("the cluster state on this node has lost entries (%v), so it must not vote; "+
				"move the state directory aside and restart havend to rejoin", lost)
		}
	}()
	_ = l.raw.Step(in.Message) // an error is a message that came too late
	return nil
}
