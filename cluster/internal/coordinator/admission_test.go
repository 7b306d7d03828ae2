package coordinator

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

func decideNode(node string) change {
	return func(f *fixture) { f.admission.decideNode(config.Node{Name: node}) }
}

func TestOwnConditionInvalidates(t *testing.T) {
	verify(t, nil, invalidates(decideNode("n1")), []example[bool]{
		{"an unchanged condition keeps the conclusions", false, nil},
		{"a shortage on the coordinator concerns all groups", true, given(func(f *fixture) { f.own.condition.Shortage = true })},
	})
}

func TestMembership(t *testing.T) {
	arms := func(f *fixture) { f.peers["n3"].Watchdog = time.Minute }
	verify(t, nil, proposalsOf(decideNode("n3")), []example[string]{
		{"a restarted daemon joins", "Join", given(restarted("n3"))},
		{"a daemon that has fallen silent does not join", "", given(restarted("n3"), silent("n3"))},
		{"a node that has not answered does not join", "", given(hasLeft("n3"), unknown("n3"))},
		{"an answer from before the fencing is ignored", "", given(fenced("n3"), markedOut("n3"))},
		{"a node that has survived a fencing in an earlier term joins", "Join", given(fenced("n3"))},
		{"a failed fencing does not keep a new daemon out", "Join", given(hasLeft("n3"), restarted("n3"), markedOut("n3"))},
		{"an armed watchdog is recorded", "WatchdogArmed", given(arms)},
		{"the watchdog is not recorded during the probes", "", given(arms, probing("n3"))},
		{"the end of a maintenance is recorded before the watchdog", "Thawed", given(arms, thawing("n3"))},
		{"a node thaws only after storing the end of the maintenance", "", given(thawing("n3"), func(f *fixture) { f.peers["n3"].applied-- })},
		{"a learner with the whole log gets its vote", "ToVoter", given(learner("n3"))},
		{"a learner waits for pending proposals", "", given(learner("n3"), pending(aboutGroup("web")))},
		{"a node without a vote leaves a pair in one step", "Leave", given(learner("n3"), leaving("n3"))},
	})
}

func TestWatchdogInHistory(t *testing.T) {
	isAnnounced := func(f *fixture) bool {
		f.admission.proposeWatchdog("n3", f.peers["n3"])
		return only[*state.WatchdogArmedRecord](f.proposals())[0].Reason != ""
	}
	verify(t, nil, isAnnounced, []example[bool]{
		{"an armed watchdog is announced", true, given(func(f *fixture) { f.peers["n3"].Watchdog = time.Minute })},
		{"a disarmed watchdog is not announced as armed", false, nil},
	})
}

func (f *fixture) join(node string) *state.JoinRecord {
	f.admission.proposeJoin(node, f.state.Nodes[node], f.peers[node])
	return only[*state.JoinRecord](f.proposals())[0]
}

func TestJoinReason(t *testing.T) {
	rule := func(f *fixture) bool { return strings.Contains(f.join("n3").Reason, "restarted") }
	verify(t, nil, rule, []example[bool]{
		{"a new daemon of a joined boot is a restart", true, given(restarted("n3"))},
		{"a start after a clean shutdown is no restart", false, given(restarted("n3"), hasLeft("n3"))},
		{"a second join of the same daemon is no restart", false, nil},
	})
}

func TestOnlySoleVoterBootsAlone(t *testing.T) {
	common := given(withVotes(1, 0, 0), func(f *fixture) { f.state.Nodes["n1"].Boot = "earlier boot" })
	rule := func(f *fixture) bool { return f.consensus.BootedAlone() && !f.join("n3").BootedAlone }
	verify(t, common, rule, []example[bool]{
		{"a node that joins before the sole voter has not booted alone", true, nil},
	})
}

func TestJoinAfterSoleVoter(t *testing.T) {
	bootedAlone := func(f *fixture) { f.state.Nodes["n1"].Boot = "earlier boot" }
	brings := func(node, holder string) change {
		return func(f *fixture) {
			st := state.Storage{StorageID: f.state.Storage[0].StorageID, Newest: state.NewestCopy{Holder: replication.On(holder)}}
			f.peers[node].FormerStorage = []state.Storage{st}
		}
	}
	unused := func(f *fixture) { f.peers["n3"].FormerStorage[0].Name = "unused" }
	waits := func(f *fixture) bool {
		return f.admission.mustJoinAfterSoleVoter("n1", f.peers["n1"]) || f.admission.mustJoinAfterSoleVoter("n3", f.peers["n3"])
	}
	verify(t, given(withVotes(1, 0, 0), withStorage), waits, []example[bool]{
		{"a node that has written alone waits", true, given(bootedAlone, brings("n3", "n3"))},
		{"the sole voter has joined", false, given(brings("n3", "n3"))},
		{"the sole voter does not wait for itself", false, given(bootedAlone, brings("n1", "n1"))},
		{"the node has not written alone", false, given(bootedAlone, brings("n3", "n1"))},
		{"no group has the storage", false, given(bootedAlone, brings("n3", "n3"), unused)},
		{"the node still runs the group", false, given(bootedAlone, brings("n3", "n3"), reports("n3", api.GroupRunning))},
	})
}

func TestJoinReservesKeptGroups(t *testing.T) {
	common := given(released, rejoining("n3"), reports("n3", api.GroupRunning))
	isReserved := func(f *fixture) bool {
		decideNode("n3")(f)
		return f.isProposed(aboutGroup("web"))
	}
	verify(t, common, isReserved, []example[bool]{
		{"a group that a joining node keeps gets no other decision", true, nil},
		{"a join that has to wait reserves nothing", false, given(pending(aboutNode("n3")))},
	})
}

func TestVoteNeededForStop(t *testing.T) {
	common := given(leaving("n2"), hasWatchdog("n2"), leaving("n3"), unwanted)
	rule := func(f *fixture) bool { return f.VoteNeeded("n3") }
	verify(t, common, rule, []example[bool]{
		{"a voter may go if the stopping node completes the quorum", false, nil},
		{"a voter stays while a node with a watchdog needs quorum to stop", true, given(leaving("n1"))},
		{"a group that is still starting has yet to stop", true, given(leaving("n1"), reports("n2", api.GroupStarting))},
		{"a voter does not count as staying for its own stop", true, given(leaving("n1"), hasWatchdog("n3"), reports("n3", api.GroupStopping))},
		{"one of two voters gives up its vote instead of staying", false, given(learner("n1"))},
	})
}

func TestVoteNeededForStart(t *testing.T) {
	rule := func(f *fixture) bool { return f.VoteNeeded("n1") }
	verify(t, nil, rule, []example[bool]{
		{"a voter stays until a group has started", true, given(released, leaving("n1"), leaving("n2"))},
		{"nodes without a vote do not replace a voter", true, given(withVotes(1, 1, 1, 0), released, leaving("n1"), leaving("n2"))},
		{
			"a node without a vote need not stay", false,
			given(withVotes(1, 1, 1, 1), learner("n1"), released, leaving("n1"), leaving("n2"), leaving("n4")),
		},
		{"a sole voter does not wait for starts", false, given(withVotes(1, 0, 0), released, leaving("n1"))},
	})
}

func TestLeaveWaitsForStart(t *testing.T) {
	common := given(released, leaving("n2"), leaving("n3"))
	rule := func(f *fixture) bool { return f.VoteNeeded("n3") }
	verify(t, common, rule, []example[bool]{
		{"the wait lasts for the timeouts of the group", true, given(decideNode("n3"), after(time.Second))},
		{"the wait ends after the timeouts of the group", false, given(decideNode("n3"), after(time.Hour))},
		{"nothing is overdue before the wait has begun", true, given(after(time.Hour))},
		{"a blocked group is not awaited", false, given(failedToStop("n2"))},
		{"a group in maintenance is not awaited", false, given(frozen)},
	})
}

// demoted makes the coordinator a learner, by an entry that no other node has applied.
func demoted(f *fixture) {
	learner("n1")(f)
	f.admission.demotionIndex = f.log.Applied + 1
}

func TestMayAppendEntries(t *testing.T) {
	rule := func(f *fixture) bool { return f.admission.mayAppendEntries() }
	verify(t, nil, rule, []example[bool]{
		{"one of two voters appends nothing while giving up its vote", false, given(learner("n3"), leaving("n1"), pending(aboutVoters))},
		{"one of three voters keeps deciding during its shutdown", true, given(leaving("n1"), pending(aboutVoters))},
		{"a voter that has not answered has not applied the demotion", false, given(demoted, unknown("n2"))},
	})
}

func welcomed(id uint64, runID string) change {
	return func(f *fixture) { f.admission.welcomed["n3"] = welcome{id: id, runID: runID} }
}

func TestAssignRaftID(t *testing.T) {
	rule := proposalsOf(func(f *fixture) { f.admission.assignRaftID("n3") })
	neverJoined := func(f *fixture) { f.state.Nodes["n3"].EverJoined = false }
	joinedOnce := func(f *fixture) { f.state.Nodes["n3"].EverJoined = true }
	electedSince := func(f *fixture) {
		f.Now = f.Now.Add(time.Millisecond)
		f.lead.ElectedAt = f.Now
	}
	verify(t, given(saysHello("n3", "")), rule, []example[string]{
		{"a founder that may be storing the first state keeps its vote", "", given(neverJoined, electedSince)},
		{"a founder that has missed the first state loses its vote", "ToRemoved", given(neverJoined)},
		{"a voter that has lost its store need not repeat its Hello", "ToRemoved", given(joinedOnce, electedSince)},
		{"a new node need not repeat its Hello", "ToLearner", given(hasRaftID("n3", 0), neverJoined, electedSince)},
		{"a node with an empty store gets a new id", "ToLearner", given(hasRaftID("n3", 0))},
		{
			"a node that is being removed gets no id", "",
			given(hasRaftID("n3", 0), func(f *fixture) { f.state.Nodes["n3"].Retired = &config.Node{} }),
		},
		{"an unused id stays with its daemon", "", given(hasRaftID("n3", 9), welcomed(9, firstRun))},
		{"an id that this coordinator has not assigned is revoked", "ToRemoved", given(hasRaftID("n3", 9), welcomed(8, firstRun))},
		{"the id of an earlier daemon is revoked", "ToRemoved", given(hasRaftID("n3", 9), welcomed(9, "0"))},
		{"an id under which entries were acknowledged is revoked", "ToRemoved", given(welcomed(3, firstRun))},
	})
}

func TestWelcomeRate(t *testing.T) {
	send := func(f *fixture) { f.admission.sendWelcome("n3", f.admission.welcomed["n3"], consensus.LastHello{}) }
	rule := func(f *fixture) int { return len(only[protocol.Send](f.Effects)) }
	verify(t, nil, rule, []example[int]{
		{"the first welcome is sent at once", 1, given(justBooted, send)},
		{"a welcome is not repeated at once", 1, given(send, send)},
	})
}

func TestAppliedByPeers(t *testing.T) {
	rule := func(f *fixture) bool { return f.AppliedByPeers(f.log.Applied) }
	verify(t, nil, rule, []example[bool]{
		{"a node in contact must have applied the entry", false, given(func(f *fixture) { f.peers["n3"].applied-- })},
		{"a node that has never answered is not awaited", true, given(unheard("n3"))},
	})
}

func coldStart(nodes ...string) change {
	return func(f *fixture) {
		for _, node := range nodes {
			f.admission.noteColdStart(node, f.state.Nodes[node], f.peers[node])
		}
	}
}

func decideOutage(f *fixture) { f.admission.decideOutage() }

func TestOutage(t *testing.T) {
	allStart := coldStart("n1", "n2", "n3")
	verify(t, given(released), proposalsOf(decideOutage), []example[string]{
		{"a cold start of all nodes is an outage", "Outage", given(allStart)},
		{"a new node does not hide the outage", "Outage", given(func(f *fixture) { f.state.Nodes["n3"].EverJoined = false }, allStart)},
		{"a node that returns from a partition was not down", "", given(rejoining("n3"), allStart)},
		{"the coordinator must have joined", "", given(hasLeft("n1"), coldStart("n2", "n3"), surelyAfter(deadtime))},
		{"a node that has yet to join is awaited", "", given(restarted("n3"), coldStart("n1", "n2"))},
		{"the wait ends after deadtime", "Outage", given(restarted("n3"), coldStart("n1", "n2"), surelyAfter(deadtime))},
	})
}

func TestPlannedOutage(t *testing.T) {
	stopped := func(f *fixture) { f.state.Stop = &state.ClusterStop{} }
	lastNodeJoins := func(f *fixture) {
		f.state.Nodes["n3"].Joined = true
		f.state.Stop = nil
	}
	common := given(released, coldStart("n1", "n2", "n3"))
	isPlanned := func(f *fixture) bool {
		decideOutage(f)
		return only[*state.OutageRecord](f.proposals())[0].Planned
	}
	verify(t, common, isPlanned, []example[bool]{
		{"an outage without a request is unplanned", false, nil},
		{
			"a stop of the cluster is planned, even after the last join has ended the stop", true,
			given(stopped, hasLeft("n3"), decideOutage, lastNodeJoins),
		},
	})
}

func TestOutageDuration(t *testing.T) {
	common := given(released, coldStart("n1", "n2", "n3"))
	hasDuration := func(f *fixture) bool {
		decideOutage(f)
		return strings.Contains(only[*state.OutageRecord](f.proposals())[0].Reason, "for up to")
	}
	verify(t, common, hasDuration, []example[bool]{
		{"the duration counts from the last sign of life", true, given(func(f *fixture) { f.Options.LastAlive = f.Started.Wall - 1000 })},
		{"without a sign of life the duration is unknown", false, nil},
		{"after the clock was set back the duration is unknown", false, given(func(f *fixture) { f.Options.LastAlive = f.Now.Wall + 1000 })},
	})
}
