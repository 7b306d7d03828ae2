package state

import (
	"slices"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

// demoted makes a voter a learner.
func demoted(node string) step {
	return func(f *fixture) {
		f.last++
		f.ApplyVoterChange(f.last, VoterChange{ID: f.Node(node).RaftID, Node: node, Learner: true})
	}
}

var fencingAtBoot = edited(func(c *config.Cluster) {
	c.TwoNode = config.TwoNodeFence
	c.BootAlone = config.BootFence
})

func TestVoterChange(t *testing.T) {
	verify(t, steps(idle(4), demoted("n4")), func(f *fixture) bool { return f.PairIndex > 0 }, []rule[bool]{
		{"three voters are no pair", asGiven, false},
		{"the reduction to two voters is recorded", demoted("n3"), true},
	})

	verify(t, idle(3), func(f *fixture) int { return len(f.Nodes) }, []rule[int]{
		{"a change without a name adds no node", func(f *fixture) { f.ApplyVoterChange(f.last+1, VoterChange{ID: 3}) }, 3},
	})
}

func TestUnknownNodesAndIDs(t *testing.T) {
	s := New(*clusterOf(), "digest", "lineage")
	if node := s.NodeByID(0); node != "" {
		t.Errorf("the raft id 0 means no node, but belongs to %s", node)
	}
	if s.IsLosingVote("unknown") || len(s.DevicesOf("unknown")) > 0 {
		t.Error("an unknown node has a vote to lose, or a fence device")
	}
}

func TestBorrowedVote(t *testing.T) {
	verify(t, steps(idle(3), withoutVote("n3")), func(f *fixture) bool { return f.HasBorrowedVote("n3") }, []rule[bool]{
		{"a voter that is configured without a vote has borrowed it", asGiven, true},
		{"a learner has no vote to return", demoted("n3"), false},
	})
}

func TestAbsentVoters(t *testing.T) {
	given := steps(idle(4), withoutVote("n4"), demoted("n4"))
	verify(t, given, func(f *fixture) []string { return f.AbsentVoters("n1") }, []rule[[]string]{
		{"a silent voter is absent", silent("n3"), []string{"n3"}},
		{"a node without a vote is no absent voter", steps(silent("n3"), shutDown("n4")), []string{"n3"}},
		{"a node that has joined is not absent while it awaits its vote", demoted("n3"), nil},
		{"the owner does not count itself", silent("n1"), nil},
	})
}

func TestMayKeepWithoutQuorum(t *testing.T) {
	returned := committed(&OfflineRecord{Node: "n3"})
	given := steps(running(4, serviceAddress), silent("n3"))
	verify(t, given, func(f *fixture) bool { return f.MayKeepWithoutQuorum(f.web, "n1") }, []rule[bool]{
		{"no majority exists without a voter while another is absent", asGiven, false},
		{"an owner without a vote may be cut off from a majority", steps(withoutVote("n1"), demoted("n1")), true},
		{"an owner may have missed the return of a voter", returned, true},
		{"an owner keeps its groups while its daemon restarts", requested(api.Request{Verb: api.RequestRenew, Node: "n1"}), true},
		{"a group that has only one node is kept", groupEdited(func(g *config.Group) { g.Nodes = []string{"n1"} }), true},
		{"an owner that has shut down keeps nothing", steps(shutDown("n1"), returned), false},
		{"a group that requires quorum stops anyway", steps(returned, requiring(config.RequiresQuorum)), false},
		{"an asynchronous database stops anyway", steps(returned, asynchronous), false},
		{"a group that runs once stops anyway", steps(withResources(service("worker")), returned), false},
		{"a node that its watchdog fences stops anyway", steps(returned, fencedByWatchdog("n1")), false},
	})
}

func TestAwaitedAfterBoot(t *testing.T) {
	given := steps(idle(3, serviceAddress), bootedAlone("n1"))
	verify(t, given, func(f *fixture) []string { return f.AwaitedAfterBoot(f.web) }, []rule[[]string]{
		{"a group that requires nothing does not wait", withoutVote("n3"), nil},
		{"every group waits in a pair that fences at boot", steps(withoutVote("n3"), fencingAtBoot), []string{"n2", "n3"}},
		{"three voters do not fence at boot", fencingAtBoot, nil},
	})
}

func TestWhomAJoinConfirms(t *testing.T) {
	secondVoter := func(f *fixture) { f.ApplyVoterChange(f.last, VoterChange{ID: 2, Node: "n2", Voter: true}) }
	daemonRestarted := committed(&JoinRecord{Node: "n1", Boot: secondBoot, RunID: "next"})
	given := steps(idle(3), withoutVote("n3"), bootedAlone("n1"))
	verify(t, given, func(f *fixture) []string { return f.UnconfirmedNodes() }, []rule[[]string]{
		{"the sole voter confirms no node by joining again", daemonRestarted, []string{"n2", "n3"}},
		{"a node that got its vote before its join confirms all nodes", steps(secondVoter, joined("n2")), nil},
		{"a peer that fences at boot confirms all nodes", steps(fencingAtBoot, joined("n2")), nil},
		{"another member does not confirm such a peer", steps(fencingAtBoot, joined("n3")), []string{"n2"}},
	})
}

func TestAddedIDIsSortedIn(t *testing.T) {
	if got, want := withID([]uint64{1, 3}, 2, true), []uint64{1, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
