package membership

import (
	"bytes"
	"compress/flate"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/config/key"
)

// thief has stolen the witness n3, and attacks n1. n2 is a node.
type thief struct {
	n1     *transport
	n2, n3 *sealer
	got    []Message
}

func newThief(t *testing.T) *thief {
	x := &thief{n3: newSealer(ring(testKey.Witness()), "lab", "n3")}
	x.n1, x.n2 = fuzzPair(t)
	x.n1.deliver = func(m Message) { x.got = append(x.got, m) }
	x.n1.roster.Load().peers["n3"].witness.Store(true)
	meet(x.n1, x.n3, "n3")
	return x
}

// send sends a frame to n1 from the witness's address, both as it is and as a relay would.
func (x *thief) send(b []byte) {
	source := x.n1.roster.Load().peers["n3"].links[0].remote
	x.n1.receive(0, b, source)
	x.n1.receive(0, seal(x.n3, kindForwarded, b), source)
}

func sealMessage(s *sealer, to, text string) []byte {
	return s.seal(s.appendMessage(s.begin(nil, kindMessage), []byte(text), &peer{name: to}), to)
}

func TestWitnessCannotPoseAsANode(t *testing.T) {
	x := newThief(t)
	n2 := x.n1.roster.Load().peers["n2"]
	// Under n2's name and under its own, with a new instance and with n2's, and with sequences far ahead.
	for _, name := range []string{"n2", "n3"} {
		for _, id := range []instance{{9}, x.n2.id} {
			forger := newSealer(ring(testKey.Witness()), "lab", name)
			forger.id = id
			forger.seq.Store(1 << 40)
			meet(x.n1, forger, name)
			x.send(sealMessage(forger, "n1", "forged"))
		}
	}
	for _, m := range x.got {
		if m.From != "n3" || m.Trusted {
			t.Errorf("delivered %+v", m)
		}
	}
	if n2.lastHeard.Load() != 0 {
		t.Error("the witness has made n2 look alive")
	}
	x.got = nil
	meet(x.n1, x.n2, "n2")
	x.send(sealMessage(x.n2, "n1", "real"))
	if len(x.got) != 1 || x.got[0].From != "n2" || !x.got[0].Trusted {
		t.Errorf("the forgeries have kept n2 out: %+v", x.got)
	}
}

// What n2 has told the witness or another node is authentic, but not for n1.
func TestWitnessCannotRedirect(t *testing.T) {
	x := newThief(t)
	meet(x.n1, x.n2, "n2")
	witness := &peer{name: "n3"}
	witness.witness.Store(true)
	x.send(x.n2.seal(x.n2.appendMessage(x.n2.begin(nil, kindMessage), []byte("for the witness"), witness), "n3"))
	x.send(sealMessage(x.n2, "n4", "for another node"))
	if len(x.got) != 0 {
		t.Errorf("delivered %+v", x.got)
	}
}

func TestWitnessCannotReplay(t *testing.T) {
	x := newThief(t)
	x.send(sealMessage(newSealer(ring(testKey), "lab", "n2"), "n1", "of an earlier daemon"))
	x.send(sealMessage(x.n2, "n1", "to an earlier daemon"))
	x.n2.started = x.n2.started.Add(-2 * maxFrameAge * time.Second)
	x.send(sealMessage(x.n2, "n1", "new"))
	if len(x.got) != 0 {
		t.Fatalf("delivered before n2 has answered: %+v", x.got)
	}
	x.send(seal(x.n2, kindResponse, x.n1.roster.Load().peers["n2"].links[0].newestProbe(x.n1.now()).append(nil)))
	if len(x.got) != 1 || string(x.got[0].Payload) != "new" {
		t.Errorf("delivered %+v", x.got)
	}
	// Nor does n1 vouch for a recording that the witness passes off as its own.
	x.n3 = newSealer(ring(testKey.Witness()), "lab", "n3")
	x.n3.id = x.n2.id
	meet(x.n1, x.n3, "n3")
	if x.send(seal(x.n3, kindRelay, []byte("\x02n2"), sealMessage(x.n2, "n2", "recorded"))); x.n1.counts.relayed.Load() != 0 {
		t.Error("a node's frame was relayed for the witness")
	}
}

func TestWitnessCannotRead(t *testing.T) {
	_, n2 := fuzzPair(t)
	id, packed := n2.pack(contentMessage, []byte("a secret"), toN1)
	f, _ := parseFrame(sealMessage(n2, "n1", "a secret"))
	from, err := newSenders(ring(testKey.Witness()), "n1").authenticate(&f) // it may call itself n1
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = from.unpack(id, packed)
	if _, ok := from.openMessage(f.body); ok || err == nil || bytes.Contains(f.signed, []byte("secret")) {
		t.Error("the witness key opens a message between nodes")
	}
}

// startWithWitness starts n1, n2 and the witness n3.
func startWithWitness(l *lab, witnessKey key.Key) []*labNode {
	l.nodes[2].Witness = true
	return []*labNode{l.start("n1", nil), l.start("n2", nil), l.start("n3", func(o *Options) { o.Keys = ring(witnessKey) })}
}

// The nodes have never heard each other directly.
func TestWitnessRelays(t *testing.T) {
	l := newLab(t, 3, 1)
	l.both("n1", "n2", true, 0)
	all := startWithWitness(l, testKey.Witness())
	for _, n := range all[:2] {
		n.waitLink(t, "n3", 0, true)
		all[2].waitLink(t, n.name, 0, true)
	}
	for _, text := range []string{noise(20_000), "short"} {
		for _, way := range [][2]int{{0, 1}, {1, 0}, {0, 2}, {2, 0}} {
			all[way[0]].Send(all[way[1]].name, []byte(text))
			all[way[1]].expect(t, text)
		}
	}
}

func TestNodeWithAWitnessKeyIsNamedAndKeptOut(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	l.start("n2", func(o *Options) { o.Keys = ring(testKey.Witness()) }).Send("n1", []byte("let me in"))
	n1.log.waitFor(t, "that is not authenticated with the node key")
	n1.waitDownReason(t, DownUnproved)
	expectSilence(t, n1)
}

// The witness begins with the node key, and is left with a witness key.
func TestKeysChangeWithoutLoss(t *testing.T) {
	all := startWithWitness(newLab(t, 3, 1), testKey)
	fresh := key.New()
	for _, keys := range []key.Keys{{testKey, fresh}, {fresh, testKey}, {fresh}} {
		for i, changed := range all {
			if i == 2 {
				changed.options.Keys.Set(keys.Witness())
			} else {
				changed.options.Keys.Set(keys)
			}
			for _, way := range [][2]int{{2, 0}, {2, 1}, {0, 1}, {1, 0}, {0, 2}, {1, 2}} {
				text := noise(maxShortMessage + 1)
				all[way[0]].Send(all[way[1]].name, []byte(text))
				all[way[1]].expect(t, text)
			}
		}
	}
	for _, n := range all {
		if log := n.log.String(); strings.Contains(log, "not authenticated with the node key") {
			t.Errorf("%s: %s", n.name, log)
		}
	}
}

func TestDelayedFrameDoesNotRestoreTheProofOfAWitness(t *testing.T) {
	var proof newestProof
	proof.record(&frame{seq: 2, proved: false})
	proof.record(&frame{seq: 1, proved: true})
	if proof.isValid() {
		t.Error("the witness counts as having the node key, which it has given up")
	}
	proof.record(&frame{instance: instance{1}, seq: 1, proved: true})
	if !proof.isValid() {
		t.Error("the proof of a later daemon does not count")
	}
}

// Each level would keep a copy of all that is inside it: some megabytes would fill the memory.
func TestWitnessCannotNestParts(t *testing.T) {
	x := newThief(t)
	onlyPart := func(whole []byte) []byte { return seal(x.n3, kindFragment, make([]byte, 8), []byte{0, 1}, whole) }
	x.send(onlyPart(sealMessage(x.n3, "n1", "once")))
	x.send(onlyPart(onlyPart(sealMessage(x.n3, "n1", "twice"))))
	x.send(onlyPart(sealMessage(x.n3, "n1", noise(safePacket))))
	if len(x.got) != 1 {
		t.Errorf("%d messages are delivered, want the first", len(x.got))
	}
}

// sender returns the witness as n1 knows it.
func (x *thief) sender(t *testing.T) *sender {
	f, _ := parseFrame(sealPacket(x.n3))
	from, err := x.n1.senders.authenticate(&f)
	if err != nil {
		t.Fatal(err)
	}
	return from
}

func TestWitnessCannotCompress(t *testing.T) {
	x, zeros := newThief(t), make([]byte, 1<<20)
	id, packed := x.n3.pack(contentMessage, zeros, toN1)
	if _, got, err := x.sender(t).unpack(id, packed); err != nil || len(got) != len(zeros) {
		t.Errorf("from an honest witness: %d bytes, %v", len(got), err)
	}
	bomb := bytes.NewBuffer([]byte{byte(contentMessage | flagCompressed)})
	w, _ := flate.NewWriter(bomb, flate.BestSpeed)
	w.Write(zeros)
	w.Close()
	if _, got, err := x.sender(t).unpack(1, x.n3.encrypt(nil, 1, bomb.Bytes(), toN1)); err == nil {
		t.Errorf("%d bytes have become %d", bomb.Len(), len(got))
	}
}

// A full inbox would drop what the nodes tell each other, and the witness could then give both a majority.
func TestWitnessCannotFillTheInbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newThief(t)
		for range inboxSize {
			x.send(sealMessage(x.n3, "n1", "flood"))
		}
		flood := len(x.got)
		time.Sleep(time.Second)
		if x.send(sealMessage(x.n3, "n1", "later")); flood > inboxSize/4 || len(x.got) != flood+1 {
			t.Errorf("%d messages of a flood are delivered, and %d after it", flood, len(x.got)-flood)
		}
	})
}
