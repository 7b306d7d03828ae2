package consensus

import (
	"testing"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// startFencingPair starts n1, which has the first turn in a fence race against n2.
func startFencingPair(t *testing.T, bootAlone config.BootAlone) *testNode {
	t.Helper()
	s := clusterOf("n1", "n2")
	s.Config.TwoNode = config.TwoNodeFence
	s.Config.BootAlone = bootAlone
	s.Config.Fencing = []config.FenceDevice{{Name: "ipmi", Targets: []string{"n1", "n2"}}}
	return startNode(t, "n1", s)
}

func TestRaceAgainstAPeerThatFallsSilent(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*testNode, *state.State)
		want   reaction
	}{
		{"a member is fenced", func(*testNode, *state.State) {}, fences},
		{"nobody is fenced in a maintenance of the cluster", func(_ *testNode, s *state.State) { s.Maintenance = true }, waits},
		{"a peer in maintenance is not fenced", func(_ *testNode, s *state.State) { s.Nodes["n2"].Maintenance = true }, waits},
		{"a peer with only an unadopted group is not fenced", func(_ *testNode, s *state.State) {
			s.Groups["web"].Adoption.Found = []string{"n2"}
		}, waits},
		{"a peer without a device is not fenced", func(_ *testNode, s *state.State) { s.Config.Fencing = nil }, waits},
		{"a peer that has left needs no fencing", func(_ *testNode, s *state.State) { s.Nodes["n2"].Joined = false }, continues},
		{"a peer that has left may have joined in an uncommitted entry", func(n *testNode, s *state.State) {
			s.Nodes["n2"].Joined = false
			n.appendUncommitted()
		}, fences},
		{"a peer that has never joined may run anything", func(_ *testNode, s *state.State) {
			s.Nodes["n2"].Joined = false
			s.Nodes["n2"].EverJoined = false
		}, fences},
		{"fencing for the log is awaited", func(n *testNode, _ *state.State) { n.observed.attempt = &FenceAttempt{Running: true} }, waits},
		{"fencing for the log counts before this node's turn, even without an intent", func(n *testNode, s *state.State) {
			s.Groups["web"].Owner = "n2"
			s.Config.FenceDelay = testInitdead
			n.observed.attempt = &FenceAttempt{Succeeded: true}
		}, continues},
		{"a node that misses a decision does not fence", func(n *testNode, _ *state.State) { n.Receive(n.helloAhead("n2")) }, waits},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startFencingPair(t, config.BootFence)
			n.Receive(n.hello("n2"))
			tc.change(n, n.Log.State)
			n.expectAfter(pastInitdead, tc.want)
		})
	}
}

func TestStoredFenceIntent(t *testing.T) {
	for _, tc := range []struct {
		name    string
		intent  protocol.FenceIntent
		learner bool
		want    reaction
	}{
		{"is carried out by the next daemon", protocol.FenceIntent{Target: "n2", Boot: testBoot}, false, fences},
		{"is not carried out by a learner", protocol.FenceIntent{Target: "n2", Boot: testBoot}, true, waits},
		{"ends with a reboot", protocol.FenceIntent{Target: "n2", Boot: "earlier"}, false, waits},
		{"does not apply to another peer", protocol.FenceIntent{Target: "n3", Boot: testBoot}, false, waits},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startFencingPair(t, config.BootWait)
			n.fenceRace.intent = tc.intent
			if tc.learner {
				demote(n.Log.State, "n1")
			}
			n.expectAfter(pastInitdead, tc.want)
		})
	}
}

// Each reconciliation asks for the intent again, until the disk has answered.
func TestFenceIntentIsStoredOnce(t *testing.T) {
	n := startFencingPair(t, config.BootWait)
	n.flush()
	for _, targetBoot := range []string{"first", "second"} {
		intent := protocol.FenceIntent{Target: "n2", TargetBoot: targetBoot, Boot: testBoot}
		before := n.disk.storeSeq
		n.StoreFenceIntent(intent)
		n.StoreFenceIntent(intent)
		if writes := n.disk.storeSeq - before; writes != 1 {
			t.Errorf("the intent for the %s boot takes %d writes, want 1", targetBoot, writes)
		}
		n.expect("relies on the intent before the write", n.FenceIntent() == intent, false)
		n.flush()
		n.expect("relies on the intent after the write", n.FenceIntent() == intent, true)
	}
}

func TestRaceAfterBootingAlone(t *testing.T) {
	t.Run("a peer that had left is fenced, since it may have returned", func(t *testing.T) {
		n := startFencingPair(t, config.BootFence)
		n.Log.State.Nodes["n2"].Joined = false
		n.expectAfter(pastInitdead, fences)
	})
	t.Run("a peer in another lineage is fenced only when it is silent", func(t *testing.T) {
		n := startFencingPair(t, config.BootFence)
		n.pass(pastInitdead)
		n.Receive(n.foreignHello("n2"))
		n.expectAfter(testDeadtime/2, waits)
		n.expectAfter(testDeadtime, fences)
	})
	t.Run("a sole voter has no race against a peer that it hears", func(t *testing.T) {
		n := startFencingPair(t, config.BootFence)
		demote(n.Log.State, "n2")
		n.Log.State.Nodes["n2"].Unconfirmed = true
		n.expect("is content with a silent peer", n.continuesWithout("n2"), false)
		n.Receive(n.foreignHello("n2"))
		n.expect("is content with a peer that it hears", n.continuesWithout("n2"), true)
	})
}

// An attempt as soon as the disk works again could coincide with the peer's turn, and both nodes would be off.
func TestTurnMissedWithAFullDisk(t *testing.T) {
	n := startFencingPair(t, config.BootWait)
	unit := n.Log.State.RaceUnit()
	n.Receive(n.hello("n2"))
	n.DiskChanged(protocol.DiskState{Fault: "full"})
	n.expectAfter(testDeadtime+unit, waits)
	n.DiskChanged(protocol.DiskState{})
	n.expectAfter(2*unit, waits)
	n.expectAfter(2*unit, fences)
}

func TestWaitAfterPause(t *testing.T) {
	for _, tc := range []struct {
		name                 string
		heard, paused, waits bool
	}{
		{name: "a pause during the silence postpones the turn", heard: true, paused: true, waits: true},
		{name: "a race that begins late for another reason is not postponed", heard: true},
		{name: "a peer that was never heard has no known turn", paused: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := startFencingPair(t, config.BootFence)
			n.Log.State.Config.FenceDelay = testInitdead
			if tc.heard {
				n.Receive(n.hello("n2"))
			}
			n.pass(testInitdead)
			if tc.paused {
				n.fenceRace.discountPause()
			}
			n.expect("waits", n.fenceRace.waitAfterPause() > 0, tc.waits)
		})
	}
}

func TestFirstContactEndsTheAbsence(t *testing.T) {
	n := startFencingPair(t, config.BootWait)
	n.fenceRace.absence = absenceOngoing
	n.Receive(n.hello("n2"))
	n.expect("gives up the first turn", n.fenceRace.ownDelay("n2", n.Now.Add(-testDeadtime)) > 0, true)
}

func TestResultOfTheRace(t *testing.T) {
	startFencing := func(t *testing.T) *testNode {
		n := startFencingPair(t, config.BootWait)
		n.Receive(n.hello("n2"))
		n.expectAfter(2*testDeadtime, fences)
		return n
	}
	succeed := func(n *testNode) {
		n.HandleFenceResult(protocol.FenceResult{ID: n.fenceRace.op, Off: true})
		n.flush()
	}
	t.Run("a success counts although the fencing was cancelled", func(t *testing.T) {
		n := startFencing(t)
		n.Follow.Echoed(n.Now)
		n.SeekQuorum()
		n.expect("has cancelled", n.fenceRace.cancelled, true)
		succeed(n)
		n.expect("continues alone", n.leftLineage(), true)
	})
	t.Run("a success after an operator's confirmation causes no second fork", func(t *testing.T) {
		n := startFencing(t)
		n.confirmFenced("n2")
		succeed(n)
		n.expect("has forked once", n.Log.State.Forks == 1, true)
	})
	t.Run("a node that has given up its log does not fork", func(t *testing.T) {
		n := startFencing(t)
		n.healer.abandon("n2")
		succeed(n)
		n.expect("has a log", n.Log != nil, false)
	})
	t.Run("no result belongs to a race that has not begun", func(t *testing.T) {
		n := startFencingPair(t, config.BootWait)
		n.expect("takes the result", n.HandleFenceResult(protocol.FenceResult{Off: true}), false)
	})
}

func TestEmptyPeerMustBeOutOfTheLineageForDeadtime(t *testing.T) {
	n := startFencingPair(t, config.BootWait)
	n.pass(pastDeadtime)
	n.Receive(n.hello("n2"))
	n.pass(testDeadtime / 2)
	n.Receive(n.emptyHello("n2"))
	n.expectAfter(testDeadtime/4, waits)
	n.expectAfter(testDeadtime/2, continues)
}
