package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// When a majority is lost for good, no node can decide, and none can tell that from being cut off.
// Only an operator knows. Once every lost voter is confirmed, the best survivor makes itself the only
// voter of a new lineage. That lineage overrules all that come from before, whatever majority they have.

// recovery collects an operator's confirmations while there is no coordinator.
type recovery struct {
	replica   *replica
	hellos    map[string]lastHello // by node; unlike in discovery, the messages of an election do not drop them
	confirmed map[string]confirmation
}

// confirmation is an operator's word that a node is off, or that the store it had is gone.
type confirmation struct {
	at    Instant
	empty bool // the node was heard, with an empty store
}

// confirmationLasts is how long a confirmation waits for the others. The machine may be switched on
// where this node cannot hear it.
const confirmationLasts = 10 * time.Minute

// unseenIDs is more raft ids than a lost majority can have given out. None may be given twice (replacement.go).
const unseenIDs = 10000

func (rc *recovery) noteHello(node string, h lastHello) { rc.hellos[node] = h }

// lonely returns the Hello of a node that has no coordinator either.
func (rc *recovery) lonely(node string) (lastHello, bool) {
	h, ok := rc.hellos[node]
	return h, ok && !h.hello.Lead && rc.replica.now.Longest(h.at) <= rc.replica.deadtime()
}

// isEmpty reports whether a node is up, and has no store.
func (rc *recovery) isEmpty(node string) bool {
	h, ok := rc.lonely(node)
	return ok && h.hello.Empty
}

// survives reports whether a node is up, and has a store.
func (rc *recovery) survives(node string) bool { return rc.replica.hears(node) && !rc.isEmpty(node) }

// lostVoters returns the voters that are not heard or have an empty store, if the others are no
// majority. That includes those whose vote was taken: they may have got it back since.
func (rc *recovery) lostVoters() (lost []string) {
	r := rc.replica
	if !r.log.hasState() {
		return nil
	}
	s, left := r.log.state, 0
	for _, n := range r.roster.nodes() {
		votes := s.Nodes[n.Name] != nil && s.isVoter(s.Nodes[n.Name].RaftID)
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

// awaited is lostVoters, unless this is one of two nodes and the other is silent: that is the case of alone.go.
func (rc *recovery) awaited() []string {
	r := rc.replica
	if two := r.quorumConfig().Voters(); len(two) == 2 && slices.Contains(two, r.node) && !slices.ContainsFunc(two, rc.isEmpty) {
		return nil
	}
	return rc.lostVoters()
}

// isDue reports whether only an operator can help: the majority is lost, this daemon has listened
// long enough to know, and no node that it hears has a coordinator.
func (rc *recovery) isDue() bool {
	r := rc.replica
	return r.surelyElapsed(r.started, r.deadtime()) && len(rc.lostVoters()) > 0 && !r.twins.mayBeDisplaced() &&
		!slices.ContainsFunc(r.roster.others(), func(n string) bool { _, ok := rc.lonely(n); return r.hears(n) && !ok })
}

// best returns the survivor that goes on: the one with the newest log, then a voter, then by rank. All
// survivors choose the same one. A witness is never chosen, so the result may be "".
func (rc *recovery) best() (best string) {
	r := rc.replica
	cfg := r.conf()
	var end Position
	votes := -1
	for _, n := range cfg.Nodes {
		own := r.log.end()
		if n.Name != r.node {
			h, ok := rc.lonely(n.Name)
			if own = h.hello.end(); !ok || h.lineage != r.id.Lineage || own.Index == 0 {
				continue
			}
		}
		if !n.Witness && (end.before(own) || end == own && n.Votes > votes) {
			best, end, votes = n.Name, own, n.Votes
		}
	}
	return best
}

// confirm takes the operator's word for a node, and returns the lost voters for which it is missing.
func (rc *recovery) confirm(node string) (missing []string) {
	rc.confirmed[node] = confirmation{at: rc.replica.now, empty: rc.isEmpty(node)}
	return slices.DeleteFunc(rc.lostVoters(), rc.isConfirmed)
}

// isConfirmed reports whether the word for a node still holds. It ends when a node that was off is heard.
func (rc *recovery) isConfirmed(node string) bool {
	r := rc.replica
	c, ok := rc.confirmed[node]
	heard, ever := r.heard[node]
	return ok && r.now.Longest(c.at) < confirmationLasts && c.empty == rc.isEmpty(node) && (c.empty || !ever || heard.Boot < c.at.Boot)
}

// goOn makes this node the only voter of a new lineage, in one transaction, and then calls done. Like
// fork, it takes its whole log as committed.
func (rc *recovery) goOn(by string, done func(OrderResult)) error {
	r := rc.replica
	l := r.log
	s, err := l.stateAtEnd(func(*state) bool { return true })
	if err != nil {
		return err
	}
	index, lost := l.last()+1, strings.Join(rc.lostVoters(), ", ")
	for _, g := range s.Groups {
		rc.doubtGroup(s, g, index)
	}
	for name, ns := range s.Nodes {
		if ns.RaftID = 0; name == r.node {
			continue
		}
		// The lost majority may have taken any node in. Each joins again, and reports what it runs.
		ns.In, ns.Start = ns.In || ns.EverJoined, ""
		if rc.isConfirmed(name) && !rc.isEmpty(name) {
			s.markOff(name, ns)
		}
	}
	s.NextID += unseenIDs
	s.Recovered = max(r.now.Wall, s.Recovered+1)
	text := fmt.Sprintf("%s goes on without %s, which %s has confirmed to be lost; what was decided without %[1]s is dropped", r.node, lost, by)
	r.noteFork(s, text)
	clear(rc.confirmed)
	r.beginAlone(s, "", func() {
		done(OrderResult{Recovered: true, Text: fmt.Sprintf(
			"confirmed: %s goes on without %s; start a lost machine again only where it can hear %[1]s, or with an empty disk", r.node, lost)})
	})
	return nil
}

// doubtGroup allows for the decisions about a group that no survivor has seen: it may have been given
// to any node, and a node that is gone may have written its data.
func (rc *recovery) doubtGroup(s *state, g *groupState, index uint64) {
	r := rc.replica
	g.Unproven = g.Owner != ""
	if g.Owner != "" && rc.survives(g.Owner) {
		boot := r.lastMessage[g.Owner].boot
		if g.Owner == r.node {
			boot = r.opts.Boot
		}
		if boot == s.node(g.Owner).Boot && (s.frozen(g) || g.survivesLapse(s.quorumConfig(), g.Owner)) {
			return // it has kept running there
		}
		g.Last, g.Owner, g.Index = g.Owner, "", index
	}
	gone := slices.DeleteFunc(slices.Clone(g.Group.Nodes), rc.survives)
	if len(gone) == 0 {
		return
	}
	for _, n := range gone {
		g.doubtDatabase(n)
	}
	for _, res := range g.Group.Resources {
		if known := g.newestOf(res.Name); reportsCopies(res) && (known == nil || rc.survives(known.Node)) {
			g.setNewest(index, res.Name, cmp.Or(g.Owner, gone[0]))
			g.newestOf(res.Name).Presumed = true
		}
	}
}

// recoveredAfter compares a lineage of the same cluster with that of s. The result is positive if that
// one has the later recovery, and negative if s has. s may be nil.
func (s *state) recoveredAfter(origin string, recovered int64) int {
	if s == nil || origin == "" || origin != s.origin() {
		return 0
	}
	return cmp.Compare(recovered, s.Recovered)
}

// settles handles a Hello of another lineage if only one of the two comes from the newest recovery, and
// reports whether it does. Neither votes nor the length of a log count then.
func (rc *recovery) settles(m *Message) bool {
	r := rc.replica
	if !r.log.hasState() || m.Lineage == "" {
		return false
	}
	order := r.log.state.recoveredAfter(m.Hello.Origin, m.Hello.Recovered)
	if order > 0 { // never by a witness's word: fromWitness drops both fields
		r.heal.overruledBy(m.From)
	} else if order < 0 {
		r.discovery.sendHello(m.From)
	}
	return order != 0
}

// confirmLost handles confirm-fenced when the majority is lost. It returns the survivor that has to get the
// order instead, or "". reply is not called while the order has to wait.
func (rc *recovery) confirmLost(o *Order, reply func(OrderResult)) (passTo string) {
	r := rc.replica
	if r.disk.busy() || r.log == nil || r.log.ready != nil || !rc.isDue() {
		return ""
	}
	switch best := rc.best(); {
	case rc.survives(o.Node):
		reply(*refuse(CodeUnsafe, "%s answers: it is not off", o.Node))
	case best == "":
		reply(*refuse(CodeUnsatisfied, "only a witness has the cluster's log, and it cannot go on: "+
			"stop it, empty its state directory, and start all nodes; they form the cluster from their files"))
	case best != r.node:
		return best
	default:
		if missing := rc.confirm(o.Node); len(missing) > 0 {
			reply(OrderResult{Code: CodeAgain, Missing: missing, Text: fmt.Sprintf(
				"%s counts as lost, but that is not enough to go on; within ten minutes, if it is true: haven node confirm-fenced %s",
				o.Node, strings.Join(missing, " "))})
		} else if err := rc.goOn(o.By, reply); err != nil {
			reply(*refuse(CodeError, "%s cannot go on: %v", r.node, err))
		}
	}
	return ""
}

// decideBorrowedVote takes the vote from a survivor that is configured without one, once all voters are back.
func (ad *admission) decideBorrowedVote() {
	c := ad.coordinator
	s := c.log.state
	for _, id := range s.Voters {
		if node := s.nodeByID(id); node != c.node && s.hasBorrowedVote(node) && len(c.proposed) == 0 && ad.leavesTwoInContact(id) {
			ad.proposeVoters(toLearner, id, node, "it is configured without a vote")
		}
	}
}

// hasBorrowedVote reports whether a node votes besides all that are configured to.
func (s *state) hasBorrowedVote(node string) bool {
	n, configured := s.Config.Node(node)
	return configured && n.Votes == 0 && s.isVoter(s.node(node).RaftID) && len(s.remainingVoters()) == len(s.Config.Voters())
}
