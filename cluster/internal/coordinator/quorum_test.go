package coordinator

import (
	"fmt"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

func TestOffline(t *testing.T) {
	rule := proposalsOf(func(f *fixture) { f.admission.decideOffline("n3") })
	verify(t, nil, rule, []example[string]{
		{"a voter that answers is not offline", "", given(after(time.Hour))},
		{"data that may diverge delays the record", "", given(withStorage, silent("n3"), after(10*time.Second))},
		{
			"data that quorum protects causes no delay", "Offline",
			given(withStorage, requires(config.RequiresQuorum), silent("n3"), after(10*time.Second)),
		},
		{"a voter that shuts down before joining is offline at once", "Offline", given(hasLeft("n3"), leaving("n3"))},
	})
}

func TestOnline(t *testing.T) {
	common := given(func(f *fixture) { f.state.Nodes["n3"].Offline = true })
	endsAbsence := func(f *fixture) bool {
		f.admission.decideOnline("n3")
		return len(f.proposals()) > 0
	}
	verify(t, common, endsAbsence, []example[bool]{
		{"a voter that answers is back", true, nil},
		{"a node that cannot vote yet stays absent", false, given(learner("n3"))},
		{"a node that is shutting down stays absent", false, given(leaving("n3"))},
		{"an answer from before a fencing does not count", false, given(fenced("n3"), markedOut("n3"))},
		{
			"an answer after a fencing counts", true,
			given(fenced("n3"), markedOut("n3"), func(f *fixture) { f.peers["n3"].survivedFencing = true }),
		},
	})
}

// borrowsVote makes n3 a voter that is configured without a vote.
func borrowsVote(f *fixture) { f.state.Config.Nodes[2].Votes = 0 }

func TestSpareVoters(t *testing.T) {
	rule := func(f *fixture) int { return f.admission.spareVoters() }
	verify(t, nil, rule, []example[int]{
		{"one node of a pair may fail", 1, given(withVotes(1, 1, 0))},
		{"two of three configured voters are no pair", 0, given(learner("n3"))},
		{"a pair that still has a third voter needs a majority", 1, given(borrowsVote)},
		{"a voter that is about to be reset does not count", 0, given(func(f *fixture) { f.state.Nodes["n3"].ResetBoot = firstBoot })},
	})
}

func TestBorrowedVote(t *testing.T) {
	rule := proposalsOf(func(f *fixture) { f.admission.decideBorrowedVote() })
	verify(t, given(borrowsVote), rule, []example[string]{
		{"the vote is returned when the configured voters are back", "ToLearner", nil},
		{"pending proposals come first", "", given(pending(aboutGroup("web")))},
		{"both remaining voters must be present", "", given(silent("n2"))},
	})
}

// chain gives each of the nodes a direct path to its neighbors in the list, and to no other node.
func chain(nodes ...string) change {
	return func(f *fixture) {
		for i, node := range nodes {
			member := protocol.Member{Name: node, Alive: true}
			if i > 0 {
				member.Paths = []api.Path{{Peer: nodes[i-1]}}
			}
			f.Gossip.Members = append(f.Gossip.Members, member)
		}
	}
}

// leaderWithout returns a rule whose result names the coordinator after a loss, and the nodes that are cut off.
func leaderWithout(lost string) func(*fixture) string {
	return func(f *fixture) string {
		leader, cutOff := f.cutOffWithout(lost)
		return fmt.Sprintf("%s %v", leader, cutOff)
	}
}

func TestSuccessorOfLostCoordinator(t *testing.T) {
	witness := func(f *fixture) {
		f.state.Config.Nodes[1].Witness = true
		f.log.Applied++ // the members are cached until the next entry
	}
	verify(t, nil, leaderWithout("n1"), []example[string]{
		{"the first voter that reaches all survivors leads", "n2 []", given(chain("n2", "n3"))},
		{"a learner cannot lead", "n3 []", given(chain("n2", "n3"), learner("n2"))},
		{"a witness cannot lead", "n3 []", given(chain("n2", "n3"), witness)},
		{"a silent node cannot lead", "n3 []", given(chain("n2", "n3"), silent("n2"))},
		{
			"a voter that reaches all nodes is preferred to one with a mere majority", "n3 []",
			given(withVotes(1, 1, 1, 0, 0), chain("n2", "n3", "n4", "n5")),
		},
	})
}

func TestCoordinatorAfterLostRelay(t *testing.T) {
	verify(t, given(withVotes(1, 1, 1, 1, 1)), leaderWithout("n3"), []example[string]{
		{"a coordinator that keeps a majority stays", "n1 [n5]", given(chain("n1", "n2", "n4", "n5"))},
		{"a node that is silent already is not cut off by the loss", "n1 []", given(chain("n1", "n2", "n4", "n5"), silent("n5"))},
		{"a coordinator without a majority is replaced", "n2 [n1]", given(chain("n1", "n3", "n2", "n4", "n5"))},
	})
}
