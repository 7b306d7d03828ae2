package coordinator

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/config"
)

// In a test of its watchdog, a node stops feeding the device, and says in each answer how long ago that was. The last
// answer that reaches the coordinator thus times the reset, to within a keepalive. The node may only have been cut off,
// so the test is passed only when the node has joined with a new boot.

// lastSignOfLife is the newest answer of a node under test. It outlasts the peer, which a quick boot replaces.
type lastSignOfLife struct {
	test  uint64 // the Index of the test
	unfed time.Duration
}

// watchdogTestPatience is how long a test waits for a reset beyond twice its limit.
const watchdogTestPatience = 10 * time.Second

// checkWatchdogTest refuses a test whose reset would affect a group, its data or the quorum, or which no other node could time.
func (c *Coordinator) checkWatchdogTest(req *api.Request) *api.RequestResult {
	if c.presenceOf(req.Node) != Present {
		return state.Refuse(api.CodeUnsatisfied, "%s is not online", req.Node)
	}
	if res := c.log.State.RejectWatchdogTest(req.Node); res != nil {
		return res
	}
	if !c.canWatchReset(req.Node) {
		return state.Refuse(api.CodeUnsatisfied, "the test resets %s, and the cluster cannot do without that node now: "+
			"another node must be online, and have quorum", req.Node)
	}
	if reason := c.whyDataNeeds(req.Node); reason != "" {
		return state.Refuse(api.CodeUnsatisfied, "the test resets %s, and %s", req.Node, reason)
	}
	for _, x := range c.predictor.WhatIf(c.Rules(), req.Node).Changes {
		if x.From != "" && x.What != api.TransitionStay {
			return state.Refuse(api.CodeUnsatisfied, "the test resets %s, and then %s", req.Node, x.Text)
		}
	}
	return nil
}

// whyDataNeeds returns why the data of a group depends on a node that need not own the group, and what to do, or "".
func (c *Coordinator) whyDataNeeds(node string) string {
	s := c.log.State
	for _, g := range s.OrderedGroups() {
		name := g.Spec.Name
		for r, newest := range s.NewestCopies(g) {
			if newest.Holder.Is(node) {
				return fmt.Sprintf("only that node has the newest data of %s/%s: wait until another copy is up to date", name, r.Name)
			}
		}
		if g.Owner == "" || !slices.Contains(g.Spec.Nodes, node) {
			continue
		}
		if c.peers.report(g.Owner, name).CopyState.ThroughPeer {
			return fmt.Sprintf("%s serves %s without a disk of its own: repair that disk first", g.Owner, name)
		}
		if res, ok := g.Spec.Database(); ok && res.Replication != config.Asynchronous && isOnlyReplica(s.DatabaseOf(g).Set, node) {
			return fmt.Sprintf("the commits of %s wait for no other replica: first bring another one in sync, or stop the group", name)
		}
	}
	return ""
}

// isOnlyReplica reports whether a node is the only replica that commits wait for, or the only one that has them all.
func isOnlyReplica(set replication.Set, node string) bool {
	only := []string{node}
	return slices.Equal(set.WaitFor, only) || slices.Equal(set.InSync, only)
}

// canWatchReset reports whether another node could be the coordinator while the given one is being reset.
func (c *Coordinator) canWatchReset(node string) bool {
	canLead := func(other string) bool {
		return other != node && !c.consensus.IsWitness(other) && c.isHealthyVoter(other)
	}
	return c.KeepsQuorumWithout(node) && slices.ContainsFunc(c.consensus.Config().Voters(), canLead)
}

// isUnderTest reports whether a node is about to be reset by a test of its watchdog.
func (c *Coordinator) isUnderTest(node string) bool {
	test := c.log.State.Node(node).WatchdogTest
	p := c.peers[node]
	return test.Outcome.IsOpen() && p != nil && p.boot == test.Boot
}

// whyUnderTest returns the Reason why a node under test gets no group.
func whyUnderTest(node string) api.Reason {
	return api.Reason{Node: node, Code: placement.ReasonResetting, Text: node + " is about to be reset by a test of its watchdog"}
}

// decideWatchdogTest records the progress of the test of a node's watchdog. A coordinator that is itself under test
// resigns, because it could not time its own reset.
func (f *fencer) decideWatchdogTest(node string) {
	c := f.coordinator
	test := c.log.State.Node(node).WatchdogTest
	if !test.Outcome.IsOpen() {
		return
	}
	f.noteSignOfLife(node, test)
	survived := f.timeSurvived(node, test)
	outcome := c.judgeWatchdogTest(node, test, survived)
	if outcome != test.Outcome {
		c.proposeOnce(&state.WatchdogTestRecord{Node: node, Prev: test.Index, Outcome: outcome, Survived: survived})
	} else if node == c.Self && c.canWatchReset(node) {
		c.Note(api.LevelInfo, api.NoticeCoordinator, "", "", "stepping down as coordinator: another node must time the test of this node's watchdog")
		c.consensus.AnnounceCommit()
		c.consensus.SendLeave()
	}
}

// noteSignOfLife remembers the newest answer of a node under test.
func (f *fencer) noteSignOfLife(node string, test state.WatchdogTest) {
	if p := f.coordinator.peers[node]; p != nil && p.WatchdogTest == test.Index {
		if f.tested == nil {
			f.tested = map[string]lastSignOfLife{}
		}
		f.tested[node] = lastSignOfLife{test: test.Index, unfed: p.Unfed}
	}
}

// timeSurvived returns the longest time for which a node is known to have run since the last feed.
func (f *fencer) timeSurvived(node string, test state.WatchdogTest) time.Duration {
	if last := f.tested[node]; last.test == test.Index {
		return max(last.unfed, test.Survived)
	}
	return test.Survived
}

// judgeWatchdogTest returns the phase or the result of an open test.
func (c *Coordinator) judgeWatchdogTest(node string, test state.WatchdogTest, survived time.Duration) api.WatchdogOutcome {
	ns := c.log.State.Node(node)
	rebooted := ns.Boot != test.Boot
	ended := rebooted || c.isSilent(node) || ns.FencedBoot == test.Boot
	late := survived > test.Limit+test.Limit/50 // the margin that each wait has for the clocks
	// No watchdog resets in less than half of its limit, so something else has ended a node that falls silent earlier.
	early := survived == 0 || survived+2*c.consensus.Keepalive() < test.Limit/2
	shutDown := !ns.Joined && ns.FencedBoot == ""
	switch {
	case survived > 2*test.Limit+watchdogTestPatience:
		return api.WatchdogMissing
	case shutDown, !rebooted && ns.RunID != test.RunID, ended && early:
		return api.WatchdogInterrupted
	case ended && late:
		return api.WatchdogLate
	case rebooted:
		return api.WatchdogPassed
	case ended:
		return api.WatchdogSilent
	case c.isNeededDuringTest(node):
		return api.WatchdogInterrupted
	}
	return test.Outcome
}

// isNeededDuringTest reports whether a node under test had better feed its watchdog again, because it has got a group,
// because data now depends on it, or because the cluster has lost another member.
func (c *Coordinator) isNeededDuringTest(node string) bool {
	isAwaited := func(other string) bool { return c.presenceOf(other) == Awaited }
	if slices.ContainsFunc(c.consensus.NodeNames(), isAwaited) {
		return false // a new coordinator has yet to hear the others
	}
	return c.log.State.GroupOn(node) != "" || c.whyDataNeeds(node) != "" || !c.canWatchReset(node)
}
