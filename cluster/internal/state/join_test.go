package state

import (
	"slices"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

func TestJoinOnOtherHardware(t *testing.T) {
	joinedOn := func(uuid string) step {
		return committed(&JoinRecord{Node: "n1", Boot: uuid, Hardware: api.Hardware{UUID: uuid}, Reason: "n1 has joined"})
	}
	withDevice := edited(func(c *config.Cluster) {
		c.Fencing = []config.FenceDevice{{Agent: "fence_ipmilan", Targets: []string{"n1"}}}
	})
	verify(t, steps(formed(2), joinedOn("a")), noticeLevel, []rule[api.NoticeLevel]{
		{"a fence device may control the wrong host", steps(withDevice, joinedOn("b")), api.LevelWarn},
		{"without a fence device the hardware does not matter", joinedOn("b"), api.LevelInfo},
	})
}

func TestLateLeave(t *testing.T) {
	verify(t, steps(idle(2), proposedAs(&LeaveRecord{Node: "n1", Boot: firstBoot})), isApplied, []rule[bool]{
		{"the daemon that has joined can leave", asGiven, true},
		{"a shutdown proves nothing about the next daemon", committed(&JoinRecord{Node: "n1", Boot: firstBoot, RunID: "next"}), false},
		{"a maintenance has ended since, whose groups the node has not probed", func(f *fixture) { f.Nodes["n1"].ThawIndex = f.last }, false},
	})
}

func TestFailbackClearsMove(t *testing.T) {
	failback := groupEdited(func(g *config.Group) {
		g.AutoFailback = true
		g.Preferred = 1
	})
	verify(t, steps(running(3, serviceAddress), failback, movedTo("n2")), moveTarget, []rule[string]{
		{"the preferred node returns from a shutdown without a reboot", steps(shutDown("n1"), joined("n1")), ""},
		{"the return of another node changes nothing", rebooted("n3"), "n2"},
		{"a move to the preferred node stays", steps(movedTo("n1"), rebooted("n1")), "n1"},
	})
}

func TestLateHeal(t *testing.T) {
	heal := proposed(func(f *fixture) Record {
		return &JoinRecord{Node: "n2", Boot: firstBoot, Kept: []KeptGroup{{Group: "web", Node: "n2", Prev: f.web.Index}}}
	})
	healed := func(f *fixture) { f.commit(f.proposal) }
	verify(t, steps(running(3, serviceAddress), heal), func(f *fixture) string { return f.web.Owner }, []rule[string]{
		{"the joining node keeps the group", healed, "n2"},
		{"a newer grant stays", steps(grantedTo("n3"), healed), "n3"},
		{"a deleted group is not kept", steps(deleted, healed), ""},
	})

	dependent := edited(func(c *config.Cluster) {
		c.Groups = append(c.Groups, config.Group{Name: "app", Nodes: []string{"n1"}, After: []string{"web"}})
	})
	given := steps(running(3, serviceAddress), dependent, committed(&GrantRecord{Group: "app", Node: "n1"}), heal)
	verify(t, given, func(f *fixture) bool { return f.Groups["app"].Interrupted != "" }, []rule[bool]{
		{"a dependent restarts if its prerequisite stays on the other side", healed, true},
		{"a heal that keeps nothing restarts no dependent", steps(grantedTo("n3"), healed), false},
	})
}

func TestMoveAfterHeal(t *testing.T) {
	verify(t, asGiven, moveTarget, []rule[string]{
		{"a move to the other copy of the data is cleared", steps(running(2, volume("r0")), movedTo("n1"), keptOn("n2")), ""},
		{"a move to the kept copy stays", steps(running(2, volume("r0")), movedTo("n2"), keptOn("n2")), "n2"},
		{"the move of a group without data stays", steps(running(2, serviceAddress), movedTo("n1"), keptOn("n2")), "n1"},
	})
}

func TestBlocksOfJoiningNode(t *testing.T) {
	brings := func(node, resource string) step {
		block := GroupBlock{Group: "web", Block: api.BlockingFailure{Node: node, Resource: resource}}
		return committed(&JoinRecord{Node: node, Boot: firstBoot, Blocks: []GroupBlock{block}})
	}
	replaced := blocked(api.BlockingFailure{Node: "n1", Boot: firstBoot, Replaced: true})
	verify(t, idle(2, service("a"), service("b")), func(f *fixture) int { return len(f.web.Blocks) }, []rule[int]{
		{"a known block is not repeated", steps(brings("n1", "a"), brings("n1", "a")), 1},
		{"each node has its own block", steps(brings("n1", "a"), brings("n2", "a")), 2},
		{"each resource has its own block", steps(brings("n1", "a"), brings("n1", "b")), 2},
		{"a deleted group gets no block", steps(deleted, brings("n1", "a")), 0},
		{"the return of a replaced host ends its block", steps(replaced, joined("n1")), 0},
		{"another node with the same boot id does not end that block", steps(replaced, joined("n2")), 1},
	})
}

func TestDroppedRequests(t *testing.T) {
	isReported := func(f *fixture) bool {
		f.commit(&JoinRecord{Node: "n2", Boot: firstBoot, Dropped: []api.Notice{f.notice}})
		return slices.ContainsFunc(f.History, func(n api.Notice) bool { return n.Kind == api.NoticeDropped })
	}
	verify(t, steps(running(2, serviceAddress), movedTo("n2")), isReported, []rule[bool]{
		{"a request that both logs have is not lost", asGiven, false},
		{"a request that this log lacks is reported", func(f *fixture) { f.History = nil }, true},
	})
}
