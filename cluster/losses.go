package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// Voters shrink with the losses. Of three nodes and more that are configured to vote only
// two may be left that do, or one that has gone on without the other. Then the rules of two
// nodes hold for these two (alone.go, fence_race.go).

// ruling is the configuration by whose votes is decided: the one in force, or that of the
// two that are left, as if only they had votes.
func (s *state) ruling() *config.Cluster {
	if s.ruled == nil {
		s.ruled = &s.Config
		if left := s.remainingVoters(); len(left) == 2 && len(s.Voters) <= 2 && len(s.Config.Voters()) > 2 {
			if p := s.pair(left); p.why == "" {
				s.ruled = p.as
			}
		}
	}
	return s.ruled
}

// remainingVoters are the configured nodes that vote, and whom the last one has gone on without.
func (s *state) remainingVoters() []string {
	return slices.DeleteFunc(s.Config.Voters(), func(n string) bool {
		return !s.isVoter(s.node(n).RaftID) && (len(s.Voters) != 1 || n != s.Peer)
	})
}

// pair is what the configuration would be for two nodes alone.
type pair struct {
	as  *config.Cluster
	why string // neither of them may go on alone; empty: each may
}

// pair says whether two of more may become a cluster of two: only where their file would be
// accepted. What requires quorum or fencing is as safe as it is with two nodes.
func (s *state) pair(nodes []string) pair {
	key := strings.Join(nodes, " ")
	p, known := s.pairs[key]
	if !known {
		p.as, p.why = s.Config.Pair(nodes[0], nodes[1])
		if s.Config.TwoNode == config.StopAlone {
			p.why = `two_node = "stop"`
		}
		if s.pairs == nil {
			s.pairs = map[string]pair{}
		}
		s.pairs[key] = p
	}
	return p
}

// ruling is the same for this node; its own file until there is a cluster.
func (r *replica) ruling() *config.Cluster {
	if r.log != nil && len(r.log.state.Config.Nodes) > 0 {
		return r.log.state.ruling()
	}
	return &r.file
}

// bootAlone says what this node does that boots and does not hear its one peer. It stands in
// its own file, so that an operator can choose while nobody answers. One of the last two of
// more waits: the other may have a majority with a third by now.
func (r *replica) bootAlone() config.BootAlone {
	if len(r.file.Voters()) > 2 || len(r.conf().Voters()) > 2 {
		return config.BootWait
	}
	return r.file.BootAlone
}

// lostFor is how long a node has to be away before it may lose its vote.
const lostFor = time.Minute

// decideLosses takes the vote of a node that has been away for a while, where those that
// are left could not lose another one. It votes again like any learner: when it is back and
// has everything.
func (c *coordinator) decideLosses() {
	s := c.log.state
	if node := c.demoting; node != "" && !c.changing() {
		c.demoting = ""
		if left := s.remainingVoters(); !slices.Contains(left, node) {
			// Of two that are left each has to know it, and does when it has stored something
			// behind the change (Pair).
			why := fmt.Sprintf("%s has been away for %v and has no vote until it is back", node, lostFor)
			if len(left) == 2 {
				why += fmt.Sprintf("; %s go on as two nodes do", strings.Join(left, " and "))
			}
			c.proposeOnce(aboutNode(node), record{Kind: recordLost, Node: node, Why: why})
		}
	}
	here, lost := c.countVoters()
	if lost == "" || here != len(s.Voters)/2+1 || len(c.proposed) > 0 || s.Pending != nil {
		return
	}
	others := slices.DeleteFunc(s.remainingVoters(), func(n string) bool { return n == lost })
	if len(s.Voters) < 3 || len(s.Voters) == 3 && (len(others) != 2 || s.pair(others).why != "") {
		return
	}
	if c.proposeVoters(toLearner, s.node(lost).RaftID, lost, "it has been away for "+lostFor.String()) {
		c.demoting = lost
	}
}

// countVoters returns how many voters are present, and the first that has been away for lostFor.
func (c *coordinator) countVoters() (here int, lost string) {
	s := c.log.state
	for _, id := range s.Voters {
		node := s.nodeByID(id)
		switch see := c.presenceOf(node); {
		case see == present:
			here++
			delete(c.timers.away, node)
		case see == awaited:
			delete(c.timers.away, node)
		case c.timers.away[node].IsZero():
			c.timers.away.set(node, c.now)
		}
		if since := c.timers.away[node]; !since.IsZero() && c.surelyElapsed(since, lostFor) && lost == "" && s.node(node).Gone == nil {
			lost = node
		}
	}
	return here, lost
}

// partsPair says why the last two of more could no longer go on without each other under
// another configuration; empty: they could, or there are others. The one that stays would
// have no majority, whoever came back.
func (c *coordinator) partsPair(next *config.Cluster) string {
	s := c.log.state
	if len(next.Voters()) < 3 || s.ruling() == &s.Config {
		return ""
	}
	two := state{Config: *next}
	return two.pair(s.remainingVoters()).why
}

// mayCount reports whether a node that has everything may have a vote. While this one
// decides alone and the other of two may do the same, a third makes a majority here only
// where there can be none over there: where nobody else is missed.
func (c *coordinator) mayCount(node string) bool {
	peer := c.log.mayBeAloneToo(c.node)
	return peer == "" || peer == node || !slices.ContainsFunc(c.replica.conf().Voters(), func(n string) bool { return n != peer && c.presenceOf(n) != present })
}

// tolerableLosses is how many of those that vote can be lost at once while the rest still decides.
func (c *coordinator) tolerableLosses() int {
	s, here := c.log.state, 0
	for _, id := range s.Voters {
		if c.dependable(s.nodeByID(id)) {
			here++
		}
	}
	if two := c.replica.ruling(); len(two.Voters()) == 2 && two.TwoNode != config.StopAlone && here == 2 {
		return 1
	}
	return max(here-len(s.Voters)/2-1, 0)
}
