package consensus

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// healer decides which of two lineages wins when they meet. If this node's lineage loses, the healer gives that lineage
// up.
type healer struct {
	member    *Member
	abandoned *abandonedLog   // a log that was given up, until the winner's snapshot is stored
	rejoins   []clock.Instant // when this daemon has set its store aside recently
	Rejoin
}

// verdict is what a node does about a Hello from another lineage.
type verdict int

const (
	meetIgnore         verdict = iota
	meetAnswer                 // keep this lineage, and send a Hello so that the other node can judge
	meetYield                  // give this lineage up
	meetAnswerAndYield         // answer first, because the winner needs this side's values; then yield
	meetStayApart              // leave the decision to an operator
)

// meet handles a Hello from another lineage. Both sides apply the same table to the same
// values, so they agree on the winner. The first matching row applies:
//
//	the other node                    this node                          verdict
//	has a lineage that was given up   any                                answer
//	is no coordinator                 is coordinator                     answer
//	the same, and is a descendant     has lost its coordinator           yield
//	is no coordinator                 any                                ignore
//	has not met this daemon yet       any                                answer
//	is a sibling, and alone           is one of many                     answer
//	is no descendant                  is one of many, with no decisions  answer, yield
//	was formed without this node      is one of three or more            answer, yield
//	has another origin                was formed without the other       answer
//	is no descendant                  is one of many                     stay apart
//	any                               follows a coordinator              ignore
//	any                               is no coordinator                  yield
//	any                               is coordinator                     see losesTo
//
// A descendant's lineage was forked from this node's; a sibling's has the same origin. "One of many" means that three
// or more voters are configured and at least two still vote. A cluster is formed without a node only at an operator's
// confirmation. Like a recovery, the confirmation overrules the log that the node may have had.
//
// The loser sets its log aside and joins as a learner. No group is stopped before the
// winner commits the JoinRecord that admits the loser.
func (hl *healer) meet(msg *protocol.Message) {
	m := hl.member
	v := meetIgnore
	switch h := msg.Hello; {
	case m.Log.superseded(msg.Lineage) != "", !h.Lead && m.Active():
		v = meetAnswer
	case m.Log == nil:
	case h.Lead:
		v = hl.meetCoordinator(msg)
	case h.Descendant && !m.InContact():
		v = meetYield // this store predates the fork, so neither node can use the other's vote
	}

	switch v {
	case meetAnswer:
		m.discovery.sendHello(msg.From)
	case meetYield:
		hl.abandon(msg.From)
	case meetAnswerAndYield:
		m.discovery.sendHello(msg.From)
		hl.abandon(msg.From)
	case meetStayApart:
		m.setWaitReason("%s has the state of a different cluster, so the two cannot merge: "+
			"empty the state directory of the node whose state should be discarded", msg.From)
	}
}

// meetCoordinator is the part of meet's table in which the other node is a coordinator.
func (hl *healer) meetCoordinator(msg *protocol.Message) verdict {
	m := hl.member
	h := msg.Hello
	ofMany := len(m.Config().Voters()) > 2 && len(m.Log.State.Voters) > 1 && !h.Descendant
	otherCluster := len(m.Config().Voters()) > 2 && h.Origin != m.Log.State.Origin()
	formedWithoutOther := m.Log.State.FormedWithout(msg.From)
	switch {
	case h.Meet != m.identity.Lineage || h.MeetRunID != m.Options.RunID:
		return meetAnswer
	case ofMany && h.Alone && hl.isSibling(msg):
		return meetAnswer // the other node forked when there were two voters, and will yield
	case ofMany && hl.hasNoDecisions():
		return meetAnswerAndYield
	case otherCluster && h.FormedWithout != formedWithoutOther:
		if h.FormedWithout {
			return meetAnswerAndYield
		}
		return meetAnswer
	case ofMany:
		return meetStayApart // three voters never fork, so that is another cluster
	case !m.Active() && m.Follow.From != "" && m.InContact():
		return meetIgnore // the two coordinators will meet
	case !m.Active():
		return meetYield
	case hl.losesTo(msg):
		return meetAnswerAndYield
	}
	return meetAnswer
}

// losesTo reports whether this coordinator yields to that of another lineage. The first
// difference decides. The winner is:
//
//  1. a sibling with several voters, over a sole voter: it has admitted other nodes since
//     the fork, and has a majority;
//  2. the node that continued alone: the other cannot commit anything without it;
//  3. the lineage with more forks: between two forks, two nodes confirmed its decisions;
//  4. the node that had been coordinator for longer when they first met;
//  5. the node that comes first in [nodes].
func (hl *healer) losesTo(msg *protocol.Message) bool {
	m := hl.member
	h := msg.Hello
	alone := m.Log.SoleVoter()
	if alone != h.Alone && hl.isSibling(msg) {
		return alone
	}
	if alone != h.Alone {
		return !alone
	}
	mine := m.Lead.ledAtMeeting(msg.Lineage, m.Now)
	theirs := h.LedFor
	if forks := m.Log.State.Forks; forks > 0 && h.Forks > 0 && forks != h.Forks {
		mine = int64(forks)
		theirs = int64(h.Forks)
	}
	if theirs != mine {
		return theirs > mine
	}
	return h.Rank < m.Config().Rank(m.Self)
}

// ledAtMeeting returns how long this node had been coordinator of its lineage when it first
// met the other, in nanoseconds.
func (l *Leadership) ledAtMeeting(lineage string, now clock.Instant) int64 {
	if led, met := l.met[lineage]; met {
		return led
	}
	return int64(now.Shortest(l.ElectedAt).Truncate(time.Millisecond))
}

// raftIDRevoked rejoins after this node has lost its raft id, because it was seen with an empty
// store or came back with an old disk. Promises made under that id no longer count.
func (hl *healer) raftIDRevoked(by string) {
	m := hl.member
	if !hl.countRejoin(by) {
		return
	}
	if m.isRetired() {
		m.Note(api.LevelInfo, api.NoticeRejoin, "", "", "this node has left the cluster: moving its stored state to a backup")
	} else {
		m.Note(api.LevelWarn, api.NoticeRejoin, "", "",
			"this node's stored state no longer belongs to the cluster: moving it to a backup and rejoining")
		if m.Formed() {
			hl.keepRequests(m.Log.State.Requests())
		}
	}
	m.restartEmpty(by)
}

// A node sets its store aside at most maxRejoins times within rejoinWindow. More rejoins would not help, and
// would push the backups that matter out of the state directory.
const (
	maxRejoins   = 3
	rejoinWindow = 10 * time.Minute
)

// countRejoin counts another restart with an empty store if the limit allows one, and reports whether it does.
func (hl *healer) countRejoin(by string) bool {
	m := hl.member
	hl.rejoins = slices.DeleteFunc(hl.rejoins, func(at clock.Instant) bool { return m.Now.Longest(at) > rejoinWindow })
	if len(hl.rejoins) >= maxRejoins {
		m.setWaitReason("%s keeps rejecting this node's stored state, so rejoining is delayed: compare [nodes] on both nodes",
			by)
		return false
	}
	hl.rejoins = append(hl.rejoins, m.Now)
	return true
}

// logDiverged rejoins after the majority has lost entries that are committed here, and has
// replaced them.
func (hl *healer) logDiverged(by string) {
	m := hl.member
	if m.writePending() {
		return // the leader will repeat the message
	}
	if !hl.countRejoin(by) {
		return
	}
	m.Note(api.LevelError, api.NoticeRejoin, "", "",
		"the other nodes have lost changes that this node has stored, and %s continues without them: "+
			"moving this node's state to a backup and rejoining",
		by)
	if s, err := m.Log.StateAtEnd(func(*state.State) bool { return true }); err == nil {
		hl.begin(m.Context, s)
	}
	m.restartEmpty(by)
}

// Rejoin is the state of a node that has given up its lineage and is not yet admitted to
// the winner's.
type Rejoin struct {
	rejoining     bool            // the winner has not decided yet about the groups that run here
	Overruled     bool            // the winner has recovered from a lost majority, and keeps none of those groups
	Dropped       []api.Notice    // requests that may be lost with the lineage
	OwnedAlone    map[string]bool // the groups that this node owned in the abandoned lineage, if this node was alone
	Lineage       string          // the lineage that was given up, if this node was a voter in it
	abandonedAt   time.Duration   // when the lineage was given up, on the Awake clock
	abandonedWall int64           // the same, in Unix milliseconds
}

// Rejoining reports whether this node has given up its lineage, and has not been admitted to the winner's yet.
func (m *Member) Rejoining() bool { return m.healer.rejoining }

// Rejoin returns what the winner has to know about the lineage that this node has given up. It is the zero
// value unless this node is Rejoining.
func (m *Member) Rejoin() Rejoin { return m.healer.Rejoin }

// begin records that the lineage of s is given up, and keeps its requests for the winner. Even those from before a fork
// may be lost, because the winner may have been restored from a backup.
func (h *Rejoin) begin(at *step.Context, s *state.State) {
	h.rejoining = true
	h.abandonedAt = at.Awake
	h.abandonedWall = at.Now.Wall
	h.keepRequests(s.Requests())
}

// keepRequests remembers requests that the cluster may lack, until this node has joined.
func (h *Rejoin) keepRequests(requests []api.Notice) {
	for _, n := range requests {
		if !slices.Contains(h.Dropped, n) {
			h.Dropped = append(h.Dropped, n)
		}
	}
}

// finishRejoin is called when the log has admitted this daemon.
func (hl *healer) finishRejoin() { hl.Rejoin = Rejoin{} }

// abandon gives up this node's lineage for that of another node. This node's groups keep running.
func (hl *healer) abandon(to string) {
	m := hl.member
	if m.writePending() {
		return // the two will meet again in a moment
	}
	m.Note(api.LevelWarn, api.NoticeHeal, "", "",
		"rejoining the cluster coordinated by %s: this node's own state is kept as a backup", to)
	if m.Log.State.IsVoter(m.Log.ID) { // a lineage can continue without a learner
		hl.Lineage = m.identity.Lineage
	}
	hl.begin(m.Context, m.Log.State)
	hl.OwnedAlone = map[string]bool{}
	for name, g := range m.Log.State.Groups {
		hl.OwnedAlone[name] = g.Owner == m.Self && m.Log.Alone()
	}

	// The store keeps the old log until the winner's snapshot arrives, so nothing is lost if
	// the winner dies first.
	hl.abandoned = &abandonedLog{log: m.Log, id: m.identity, to: to, at: m.Now, heard: m.heardInLineage, led: m.Active()}
	m.dropLineage()
	m.discovery.sendHello(to)
}

// abandonedLog is a lineage that this node has given up but still has stored.
type abandonedLog struct {
	log   *Log
	id    protocol.Identity
	to    string // the winner
	at    clock.Instant
	heard map[string]clock.Instant // member.heardInLineage
	led   bool                     // this node was its coordinator
}

// resumeAbandoned returns to the lineage that was abandoned, if the winner falls silent before this
// node has joined.
func (hl *healer) resumeAbandoned() {
	m := hl.member
	old := hl.abandoned
	if old == nil || m.writePending() {
		return
	}
	heard := old.at
	if h := m.heard[old.to]; h.Boot > heard.Boot {
		heard = h
	}
	if !m.SurelyElapsed(heard, m.Deadtime()) {
		return
	}

	m.Note(api.LevelWarn, api.NoticeHeal, "", "",
		"lost contact with %s before rejoining: reverting to this node's own state", old.to)
	m.Log = old.log
	m.identity = old.id
	m.heardInLineage = old.heard
	hl.abandoned = nil
	hl.Rejoin = Rejoin{}
	m.unfollow()
	m.election.logResumed()
	m.Invalidate()
	m.observer.Opened()
}
