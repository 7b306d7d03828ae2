package consensus

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// When a majority is lost permanently, no node can decide, and no node can tell the loss from a partition.
// Only an operator knows. Once every lost voter is confirmed, the best survivor makes itself the only
// voter of a new lineage. That lineage overrules all earlier lineages, whatever majority they have.

// recovery collects an operator's confirmations while there is no coordinator.
type recovery struct {
	member    *Member
	hellos    map[string]LastHello // by node; unlike in discovery, the messages of an election do not drop them
	confirmed map[string]confirmation
}

// confirmation is an operator's statement that a node is off, or that the store it had is gone.
type confirmation struct {
	at    clock.Instant
	empty bool // the node was heard, with an empty store
}

// confirmationTimeout is how long a confirmation waits for those of the other lost voters. The machine may be switched
// on where this node cannot hear it.
const confirmationTimeout = 10 * time.Minute

// unseenIDs is more raft ids than a lost majority can have given out. No id may be given twice (rejectPredecessor).
const unseenIDs = 10000

// leaderlessHello returns the Hello of a node that has no coordinator either.
func (rc *recovery) leaderlessHello(node string) (LastHello, bool) {
	h, ok := rc.hellos[node]
	return h, ok && !h.Hello.Lead && rc.member.Now.Longest(h.at) <= rc.member.Deadtime()
}

// isEmpty reports whether a node is up, and has no store. A witness of another lineage counts as empty too: that
// witness has no vote in this lineage, and cannot make this node give up its log.
func (rc *recovery) isEmpty(node string) bool {
	m := rc.member
	h, ok := rc.leaderlessHello(node)
	strayWitness := m.IsWitness(node) && h.Lineage != m.identity.Lineage
	return ok && (h.Hello.Empty || strayWitness)
}

// survives reports whether a node is up, and has a store.
func (rc *recovery) survives(node string) bool { return rc.member.Hears(node) && !rc.isEmpty(node) }

// lostVoters returns the voters that are not heard or have an empty store, if the others are no
// majority. That includes learners that are configured to vote: they may have been promoted since.
func (rc *recovery) lostVoters() (lost []string) {
	m := rc.member
	if !m.Log.HasState() {
		return nil
	}
	s := m.Log.State
	left := 0
	for _, n := range m.Nodes() {
		votes := s.Nodes[n.Name] != nil && s.IsVoter(s.Nodes[n.Name].RaftID)
		switch survives := rc.survives(n.Name); {
		case survives && votes:
			left++
		case !survives && (votes || n.Votes > 0):
			lost = append(lost, n.Name)
		}
	}
	if left > len(s.Voters)/2 {
		return nil
	}
	return lost
}

// AwaitedVoters returns the voters that an operator has to confirm as lost before this node can continue.
// There are none if this is one of two nodes and the other is silent: two_node applies then.
func (m *Member) AwaitedVoters() []string {
	rc := &m.recovery
	if m.isOneOfTwoVoters() && !slices.ContainsFunc(m.Config().Voters(), rc.isEmpty) {
		return nil
	}
	return rc.lostVoters()
}

// isDue reports whether only an operator can help: the majority is lost, this daemon has listened
// long enough to know, and no node that it hears has a coordinator.
func (rc *recovery) isDue() bool {
	m := rc.member
	if !m.SurelyElapsed(m.Started, m.Deadtime()) {
		return false
	}
	if len(rc.lostVoters()) == 0 || m.duplicates.nameMayBeTaken() {
		return false
	}
	for _, n := range m.OtherNodes() {
		if _, leaderless := rc.leaderlessHello(n); m.Hears(n) && !leaderless {
			return false
		}
	}
	return true
}

// bestSurvivor returns the survivor that continues: the one with the newest log, then a voter, then by rank. All
// survivors choose the same one. Only a configured node that is no witness is chosen, so the result may be "".
func (rc *recovery) bestSurvivor() (best string) {
	m := rc.member
	cfg := m.Config()
	var bestEnd api.Position
	bestVotes := -1
	for _, n := range cfg.Nodes {
		nodeEnd := m.Log.end()
		if n.Name != m.Self {
			h, ok := rc.leaderlessHello(n.Name)
			nodeEnd = h.Hello.End()
			if !ok || h.Lineage != m.identity.Lineage || nodeEnd.Index == 0 {
				continue
			}
		}
		better := bestEnd.Before(nodeEnd) || bestEnd == nodeEnd && n.Votes > bestVotes
		if better && !n.Witness {
			best = n.Name
			bestEnd = nodeEnd
			bestVotes = n.Votes
		}
	}
	return best
}

// isConfirmed reports whether the confirmation for a node still holds. A confirmation ends when a node that was off is
// heard.
func (rc *recovery) isConfirmed(node string) bool {
	m := rc.member
	c, ok := rc.confirmed[node]
	if !ok || m.Now.Longest(c.at) >= confirmationTimeout || c.empty != rc.isEmpty(node) {
		return false
	}
	return c.empty || m.heard[node].Boot < c.at.Boot
}

// fork makes this node the only voter of a new lineage, in one transaction, and then calls done. Like
// Member.fork, it treats its whole log as committed.
func (rc *recovery) fork(by string, done func(api.RequestResult)) error {
	m := rc.member
	l := m.Log
	s, err := l.StateAtEnd(func(*state.State) bool { return true })
	if err != nil {
		return err
	}
	lost := strings.Join(rc.lostVoters(), ", ")
	s.Recover(state.Recovery{
		Node:         m.Self,
		Index:        l.Last() + 1,
		Timestamp:    m.Now.Wall,
		SkipIDs:      unseenIDs,
		Survives:     rc.survives,
		Boot:         rc.currentBoot,
		ConfirmedOff: func(name string) bool { return rc.isConfirmed(name) && !rc.isEmpty(name) },
		FoundStopped: rc.foundStopped(s),
	})
	text := fmt.Sprintf("%s forced quorum without %s, which %s confirmed to be lost; changes that %[1]s had not received are discarded",
		m.Self, lost, by)
	notice := m.forkNotice(text)
	m.Emit(protocol.Note{Note: notice})
	s.AppendHistory(notice)

	clear(rc.confirmed)
	began := m.Now
	m.beginAlone(s, func() {
		// The write can take any time, for example on a full disk. If the lost nodes have regained quorum meanwhile,
		// they run the groups, and the new lineage would start those a second time.
		if coordinator := rc.coordinatorHeardAfter(began); coordinator != "" {
			m.Note(api.LevelWarn, api.NoticeRejoin, "", "",
				"forced quorum canceled, because %s has become coordinator: moving this node's state to a backup and rejoining", coordinator)
			m.restartEmpty(coordinator)
			done(*state.Refuse(api.CodeUnsafe, "%s has returned before %s could store the confirmation", coordinator, m.Self))
			return
		}
		done(api.RequestResult{Recovered: true, Text: fmt.Sprintf(
			"confirmed: %s forced quorum without %s; start a lost node again only if it can reach %[1]s, or with an empty state directory",
			m.Self, lost)})
	})
	return nil
}

// coordinatorHeardAfter returns a node that has been heard as a coordinator after the given time, or "".
func (rc *recovery) coordinatorHeardAfter(after clock.Instant) string {
	for _, node := range rc.member.OtherNodes() {
		if last := rc.hellos[node]; last.Hello.Lead && last.at.After(after) {
			return node
		}
	}
	return ""
}

// foundStopped returns state.Recovery.FoundStopped.
func (rc *recovery) foundStopped(s *state.State) (groups []string) {
	m := rc.member
	if s.Node(m.Self).RunID == m.Options.RunID {
		return nil // the log in memory has every entry that this daemon has acted on
	}
	for _, g := range s.OrderedGroups() {
		if g.Owner == m.Self && m.observer.IsStopped(g.Spec.Name) {
			groups = append(groups, g.Spec.Name)
		}
	}
	return groups
}

// currentBoot returns the boot id of a surviving node.
func (rc *recovery) currentBoot(node string) string {
	m := rc.member
	if node == m.Self {
		return m.Options.Boot
	}
	return m.lastMessage[node].boot
}

// resolveMeeting handles a Hello of another lineage if only one of the two lineages comes from the newest recovery, and
// reports whether it has handled the Hello. Neither votes nor the length of a log count then.
func (rc *recovery) resolveMeeting(msg *protocol.Message) bool {
	m := rc.member
	if !m.Log.HasState() || msg.Lineage == "" || msg.Lineage == m.identity.Lineage {
		return false
	}
	request := m.Log.State.CompareRecovery(msg.Hello.Origin, msg.Hello.Recovered)
	if request > 0 { // a witness cannot cause this: filterWitnessMessage drops both fields
		m.healer.abandon(msg.From)
		m.healer.Overruled = m.Log == nil // abandon does nothing while a write is pending
	} else if request < 0 {
		m.discovery.sendHello(msg.From)
	}
	return request != 0
}

// ConfirmLost handles confirm-fenced when the majority is lost. It returns the survivor that has to get the
// request instead, or "". reply is not called while the request has to wait.
func (m *Member) ConfirmLost(req *api.Request, reply func(api.RequestResult)) (forwardTo string) {
	rc := &m.recovery
	if m.writePending() || !rc.isDue() {
		return ""
	}
	switch best := rc.bestSurvivor(); {
	case rc.survives(req.Node):
		reply(*state.Refuse(api.CodeUnsafe, "%s is reachable, so it is not powered off", req.Node))
	case best == "":
		reply(*state.Refuse(api.CodeUnsatisfied, "%s is not in the active configuration, so it cannot force quorum, "+
			"and none of the nodes that it can reach has the cluster state: start a node that has the state, and run this command on that node", m.Self))
	case best != m.Self:
		return best
	default:
		rc.confirmed[req.Node] = confirmation{at: m.Now, empty: rc.isEmpty(req.Node)}
		missing := slices.DeleteFunc(rc.lostVoters(), rc.isConfirmed)
		if len(missing) > 0 {
			reply(api.RequestResult{Code: api.CodeAgain, Missing: missing, Text: fmt.Sprintf(
				"%s is marked as lost, but that is not enough for quorum; if these nodes are lost too, "+
					"run within ten minutes: haven node confirm-fenced %s",
				req.Node, strings.Join(missing, " "))})
		} else if err := rc.fork(req.By, reply); err != nil {
			reply(*state.Refuse(api.CodeError, "%s cannot force quorum: %v", m.Self, err))
		}
	}
	return ""
}
