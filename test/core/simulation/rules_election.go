package simulation

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"haven/cluster/protocol"
	"haven/internal/clock"
)

// I30 and I31: a voter keeps its promise, and a coordinator renews leases only while it can rely on such promises.
// Both are judged by the messages that a daemon sends and receives.

// term is one term of a coordinator, from its first heartbeat on.
type term struct {
	lineage    string
	number     uint64
	node       *node
	starts     int           // node.starts at the time
	resignedAt time.Duration // when it first sent its Leave; zero: it has not

	answered map[string]clock.Instant // by node: the newest heartbeat whose answer has arrived, on the coordinator's clocks

	voters          []string            // as of the coordinator's last step
	votersChangedAt time.Duration       // zero: not in this term
	fenced          map[string]proposal // by node: the newest entry that records it as fenced
	silentAtWrite   []*node             // see trackSilenceAtWrite
}

// released reports whether the voters may have learned that the coordinator relies on them no longer.
func (t *term) released() bool { return t.resignedAt > 0 || t.node.starts != t.starts }

type termID struct {
	lineage string
	number  uint64
}

// promise is a voter's newest answer to a heartbeat.
type promise struct {
	to        *term
	heartbeat clock.Instant
	at        time.Duration
	length    time.Duration
}

// promiseLength returns how long the node must refuse its vote, by the timing that it uses.
func (n *node) promiseLength() time.Duration { return n.timing.Deadtime - n.timing.Keepalive }

// shortenPromise applies the timing that a step has learned to the messages of that step, which precede its announcement.
func (n *node) shortenPromise(effects []protocol.Effect) {
	for _, e := range effects {
		if t, ok := e.(protocol.Timing); ok {
			n.promise.length = min(n.promise.length, t.Deadtime-t.Keepalive)
		}
	}
}

// watchElection follows terms and promises through a message that a node sends, and checks votes and echoes.
func (r *rules) watchElection(n *node, m *protocol.Message) {
	d := n.daemon
	r.checkStored(n, m)
	switch {
	case m.Heartbeat != nil:
		r.recordTerm(n, termID{m.Lineage, m.Heartbeat.Term})
	case m.Leave != nil && d.term != nil:
		d.term.resignedAt = cmp.Or(d.term.resignedAt, r.w.now)
	case m.Answer != nil:
		d.lease.rejoining = m.Answer.Rejoining
		r.recordPromise(n, m)
	case m.Echo != nil:
		r.checkLeaderLease(n)
	case m.Hello != nil && !m.Hello.Extends.Sent.IsZero():
		r.checkExtension(n, m)
	case isVote(m.Raft):
		r.checkVote(n, m)
	}
}

func (r *rules) recordTerm(n *node, id termID) {
	d := n.daemon
	if d.term != nil && d.term == r.terms[id] {
		return
	}
	d.term = &term{
		lineage: id.lineage, number: id.number, node: n, starts: n.starts,
		answered: map[string]clock.Instant{}, fenced: map[string]proposal{},
	}
	r.terms[id] = d.term
	if newest := r.newestTerm[id.lineage]; newest == nil || id.number > newest.number {
		r.newestTerm[id.lineage] = d.term
	}
}

func (r *rules) recordPromise(n *node, m *protocol.Message) {
	a := m.Answer
	to := r.terms[termID{m.Lineage, a.Term}]
	repeated := to == n.promise.to && a.Heartbeat == n.promise.heartbeat
	if to == nil || repeated || a.Heartbeat.IsZero() {
		return
	}
	n.promise = promise{to: to, heartbeat: a.Heartbeat, at: r.w.now, length: n.promiseLength()}
}

// recordAnswer is called for an answer that reaches a daemon.
func (d *daemon) recordAnswer(m *protocol.Message) {
	t := d.term
	if t == nil || m.Lineage != t.lineage || m.Answer.Term != t.number {
		return
	}
	if m.Answer.Heartbeat.Boot > t.answered[m.From].Boot {
		t.answered[m.From] = m.Answer.Heartbeat
	}
}

// isRaftType reports whether a message of raft has one of the types. It reads only the type, which is the first field:
// decoding every message would slow the simulation down.
func isRaftType(raft []byte, types ...raftpb.MessageType) bool {
	_, _, tagLength := protowire.ConsumeTag(raft)
	if tagLength < 0 {
		return false
	}
	kind, _ := protowire.ConsumeVarint(raft[tagLength:])
	return slices.Contains(types, raftpb.MessageType(kind))
}

// isVote reports whether a message of raft asks for votes, and so has its sender's own, or answers such a request.
func isVote(raft []byte) bool { return isRaftType(raft, raftpb.MsgVote, raftpb.MsgVoteResp) }

// revealedVote returns the vote that a message gives away, or term 0 if there is none. Whatever a candidate or a
// coordinator sends in its term rests on its vote for itself, whose raft id is self.
func revealedVote(m *protocol.Message, self uint64) (term, votedFor uint64) {
	switch {
	case m.Heartbeat != nil:
		return m.Heartbeat.Term, self
	case m.Echo != nil:
		return m.Echo.Term, self
	case m.Leave != nil:
		return m.Leave.Term, self
	case m.Hello != nil && m.Hello.Lead:
		return m.Hello.Term, self
	case !isVote(m.Raft) && !isRaftType(m.Raft, raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap):
		return 0, 0
	}
	var msg raftpb.Message
	if err := proto.Unmarshal(m.Raft, &msg); err != nil || msg.GetReject() {
		return 0, 0
	}
	if msg.GetType() == raftpb.MsgVoteResp {
		return msg.GetTerm(), msg.GetTo()
	}
	return msg.GetTerm(), self
}

// checkStored checks the first part of I30: neither a term nor a vote leaves a node before it is on the disk. After a
// power cut the node could otherwise use that term again, for other entries or for another vote.
func (r *rules) checkStored(n *node, m *protocol.Message) {
	disk := &n.disk.stored
	term, votedFor := revealedVote(m, disk.Identity.RaftID)
	if term == 0 {
		return
	}
	if disk.Identity.Lineage != m.Lineage {
		r.w.violate("I30", "%s uses term %d of lineage %.8s, but its disk has lineage %.8s", n.name, term, m.Lineage, disk.Identity.Lineage)
		return
	}
	var stored raftpb.HardState
	if err := proto.Unmarshal(disk.HardState, &stored); err != nil {
		r.w.violate("store", "%s stores an unreadable hard state: %v", n.name, err)
		return
	}
	if stored.GetTerm() < term || stored.GetTerm() == term && stored.GetVote() != votedFor {
		r.w.violate("I30", "%s has voted for raft id %d in term %d, but its disk has a vote for %d in term %d",
			n.name, votedFor, term, stored.GetVote(), stored.GetTerm())
	}
}

// checkVote checks the promises of I30.
func (r *rules) checkVote(n *node, m *protocol.Message) {
	w := r.w
	var vote raftpb.Message
	if err := proto.Unmarshal(m.Raft, &vote); err != nil {
		w.violate("codec", "%s sends an unreadable vote: %v", n.name, err)
		return
	}
	if vote.GetReject() {
		return
	}

	// An election of two takes the coordinator's own vote.
	if len(n.activeConfig().Voters()) == 2 {
		return
	}
	d := n.daemon
	if up := w.now - d.startedAt; d.storedLineage == m.Lineage && up < n.promiseLength() {
		w.violate("I30", "%s votes %s after its daemon has started, and cannot know what the previous one has promised",
			n.name, up)
		return
	}
	p := n.promise
	if p.to == nil || p.to.lineage != m.Lineage || vote.GetTerm() <= p.to.number || p.to.released() {
		return
	}
	if kept := w.now - p.at; kept < min(p.length, n.promiseLength()) {
		w.violate("I30", "%s votes in term %d, %s after it has answered %s in term %d",
			n.name, vote.GetTerm(), kept, p.to.node.name, p.to.number)
	}
}

// majorityHeartbeat returns the send time of the newest heartbeat of this node that a majority has answered, or zero.
// A step that changes the voters may use the former ones before it applies the change.
func (n *node) majorityHeartbeat() clock.Instant {
	d := n.daemon
	if d.voters == nil {
		d.voters = d.core.Voters()
	}
	heard := n.answeredByMajorityOf(d.voters)
	if d.term != nil && !slices.Equal(d.term.voters, d.voters) {
		return later(heard, n.answeredByMajorityOf(d.term.voters))
	}
	return heard
}

// answeredByMajorityOf is majorityHeartbeat for one set of voters.
func (n *node) answeredByMajorityOf(voters []string) clock.Instant {
	d := n.daemon
	times := make([]clock.Instant, 0, 8)
	for _, voter := range voters {
		switch {
		case voter == n.nodeName():
			times = append(times, n.clocks())
		case d.term != nil:
			times = append(times, d.term.answered[voter])
		default:
			times = append(times, clock.Instant{})
		}
	}
	if len(times) == 0 {
		return clock.Instant{}
	}
	slices.SortFunc(times, func(a, b clock.Instant) int { return cmp.Compare(b.Boot, a.Boot) })
	return times[len(times)/2]
}

// checkLeaderLease checks I31 when a coordinator renews a lease: that of another node by an echo, or its own.
func (r *rules) checkLeaderLease(n *node) {
	w := r.w
	t := n.daemon.term
	if t == nil {
		return // it is the only node
	}
	if t.resignedAt > 0 && t.resignedAt < w.now { // one step may renew, and then resign
		w.violate("I31", "%s renews a lease after it has resigned", n.name)
		return
	}
	if newest := r.newestTerm[t.lineage]; newest.number > t.number {
		// A machine whose clocks have stood still cannot know that the promises have ended. I1 limits the overlap.
		if w.recent(n.wokeAt, w.timing.longestPromise) {
			return
		}
		w.violate("I31", "%s renews a lease in term %d, though %s has been elected in term %d",
			n.name, t.number, newest.node.name, newest.number)
		return
	}
	heard := n.majorityHeartbeat()
	if heard.IsZero() {
		w.violate("I31", "%s renews a lease, though no majority has answered it", n.name)
		return
	}
	if age := n.clocks().Longest(heard); age > w.timing.longestPromise {
		w.violate("I31", "%s renews a lease %s after the last heartbeat that a majority has answered; their promise lasts %s",
			n.name, age, w.timing.longestPromise)
	}
}
