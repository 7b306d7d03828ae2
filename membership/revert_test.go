package membership

import (
	"testing"
	"time"
)

// startRevertible starts a node, and returns the channel that gets a signal when it finds that it was reverted.
func (l *lab) startRevertible(name string) (*labNode, chan struct{}) {
	reverted := make(chan struct{}, 1)
	n := l.start(name, func(o *Options) {
		o.OnReverted = func(string) { signal(reverted) }
		if name == "n3" && l.nodes[2].Witness {
			o.Keys = ring(testKey.Witness())
		}
	})
	return n, reverted
}

// sendMany takes n1's sequence so far ahead that a reverted n1 cannot catch up during a test.
func sendMany(t *testing.T, n1, to *labNode) {
	t.Helper()
	n1.transport.sealer.seq.Add(1 << 30)
	until(t, "a frame to arrive", func() bool {
		n1.Send(to.name, []byte("after the snapshot"))
		return len(to.inbox) > 0
	})
}

func awaitRevert(t *testing.T, n *labNode, reverted chan struct{}) {
	t.Helper()
	select {
	case <-reverted:
	case <-time.After(10 * time.Second):
		t.Fatalf("%s has not noticed that it was reverted; log:\n%s", n.name, n.log)
	}
}

func TestRevertedNodeRestartsAndRejoins(t *testing.T) {
	l := newLab(t, 2, 2)
	n1, reverted := l.startRevertible("n1")
	n2, falseAlarm := l.startRevertible("n2")
	sendMany(t, n1, n2)
	n1.transport.sealer.seq.Store(0)
	awaitRevert(t, n1, reverted)

	n1.Close()
	n1, reverted = l.startRevertible("n1")
	n1.Send("n2", []byte("back"))
	until(t, "the new daemon's message", func() bool { return len(n2.inbox) > 0 && <-n2.inbox == "back" })
	if len(reverted)+len(falseAlarm) > 0 {
		t.Error("a daemon that was not reverted was told to restart")
	}
}

// Neither accepts the other's frames.
func TestBothNodesAreReverted(t *testing.T) {
	l := newLab(t, 2, 1)
	n1, reverted1 := l.startRevertible("n1")
	n2, reverted2 := l.startRevertible("n2")
	sendMany(t, n1, n2)
	sendMany(t, n2, n1)
	n1.transport.sealer.seq.Store(0)
	n2.transport.sealer.seq.Store(0)
	awaitRevert(t, n1, reverted1)
	awaitRevert(t, n2, reverted2)
}

func TestWitnessRevealsARevert(t *testing.T) {
	l := newLab(t, 3, 1)
	l.nodes[2].Witness = true
	n1, reverted := l.startRevertible("n1")
	witness, witnessReverted := l.startRevertible("n3")
	sendMany(t, n1, witness)
	sendMany(t, witness, n1)
	n1.transport.sealer.seq.Store(0)
	awaitRevert(t, n1, reverted)
	witness.transport.sealer.seq.Store(0)
	awaitRevert(t, witness, witnessReverted)
}

// The relay has started after the revert, and sees nothing wrong.
func TestRevertIsRevealedThroughARelay(t *testing.T) {
	l := newLab(t, 3, 1)
	n1, reverted := l.startRevertible("n1")
	n2 := l.start("n2", nil)
	sendMany(t, n1, n2)
	l.both("n1", "n2", true, 0)
	n2.waitLink(t, "n1", 0, false)
	n1.transport.sealer.seq.Store(0)
	l.start("n3", nil)
	until(t, "n1 to notice", func() bool {
		n1.Send("n2", []byte("relayed"))
		return len(reverted) > 0
	})
}

// A reverted sender that has caught up with its sequence is still behind with its clock.
func TestRevertedClockIsRevealed(t *testing.T) {
	tr, original := fuzzPair(t)
	reverted := snapshot(original)
	original.started = original.started.Add(-time.Hour)
	meet(tr, original, "n2")
	reverted.seq.Store(1000)

	f, from, _ := tr.authenticate(sealPacket(reverted), tr.roster.Load().peers["n2"].links[0].remote.Addr())
	second := int64(time.Second)
	if tr.senders.frameToReturn(from, &f, tr.now(), 60*second) != nil {
		t.Error("a frame is returned to a sender that has just been heard")
	}
	returned := tr.senders.frameToReturn(from, &f, 100*second, second)
	if !reverted.hasForgotten(returned, "n1") || original.hasForgotten(returned, "n1") {
		t.Errorf("the frame %x does not tell the reverted sender from the original", returned)
	}
	if tr.senders.frameToReturn(from, &f, 100*second, second) != nil {
		t.Error("each replayed frame gets an answer")
	}
}

// What the machine sent between the snapshot and the revert stays a recording.
func TestRevertRevivesNoRecording(t *testing.T) {
	tr, original := fuzzPair(t)
	n2 := tr.roster.Load().peers["n2"]
	meet(tr, original, "n2")
	reverted := snapshot(original)
	var recording [][]byte
	for range 10 {
		recording = append(recording, sealPacket(original))
		tr.receive(0, recording[len(recording)-1], n2.links[0].remote)
	}
	drain(tr.packets)
	heard := n2.lastHeard.Load()

	tr.epoch = tr.epoch.Add(-proofLifetime)
	meet(tr, reverted, "n2")
	for _, b := range recording {
		tr.receive(0, b, n2.links[0].remote)
	}
	meet(tr, reverted, "n2")
	if n2.lastHeard.Load() != heard || len(tr.packets) > 0 {
		t.Errorf("the recording counts as a heartbeat, or is delivered (%d packets)", len(tr.packets))
	}
}

func TestWitnessCannotFakeARevert(t *testing.T) {
	x := newThief(t)
	var revealedBy []string
	x.n1.onReverted = func(peer string) { revealedBy = append(revealedBy, peer) }
	ahead := func(s *sealer) []byte {
		s.seq.Add(1 << 30)
		return s.seal(s.begin(nil, kindProbe), "n3")
	}
	own := x.n1.sealer
	forger := snapshot(own)
	forger.ring = ring(testKey.Witness())
	earlierDaemon := newSealer(ring(testKey), "lab", "n1")

	for _, b := range [][]byte{nil, ahead(forger), ahead(earlierDaemon), own.seal(own.begin(nil, kindProbe), "n3")} {
		x.send(seal(x.n3, kindReturned, b))
	}
	if len(revealedBy) > 0 {
		t.Fatal("the witness has made a node restart")
	}
	x.send(seal(x.n3, kindReturned, ahead(snapshot(own))))
	if len(revealedBy) == 0 || revealedBy[0] != "n3" {
		t.Errorf("a real frame from the future was reported by %q", revealedBy)
	}
}
