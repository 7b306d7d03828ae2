package membership

import (
	"bytes"
	"crypto/subtle"
	"testing"
)

// snapshot returns a copy of a sealer, as a memory snapshot of its machine would hold it.
func snapshot(s *sealer) *sealer {
	c := &sealer{id: s.id, node: s.node, ring: s.ring, started: s.started, names: s.names}
	c.seq.Store(s.seq.Load())
	c.lastMessageID.Store(s.lastMessageID.Load())
	return c
}

// With a repeated keystream, the XOR of two ciphertexts is that of their plaintexts.
func TestRevertedSenderRepeatsNoKeystream(t *testing.T) {
	witness := &peer{name: "w1"}
	witness.witness.Store(true)
	short := func(s *sealer, plain []byte, p *peer) []byte { return s.appendMessage(nil, plain, p) }
	long := func(s *sealer, plain []byte, p *peer) []byte {
		_, packed := s.pack(contentMessage, plain, p)
		return packed
	}
	for _, encrypt := range []func(*sealer, []byte, *peer) []byte{short, long} {
		for _, to := range []*peer{toN1, witness} {
			original := newSealer(ring(testKey), "lab", "n2")
			reverted := snapshot(original)
			plain := make([]byte, 200)
			first := encrypt(original, plain, to)
			plain[100] = 1
			second := encrypt(reverted, plain, to)

			subtle.XORBytes(first, first, second)
			if bytes.Contains(first, make([]byte, 2*messageIDSize)) {
				t.Errorf("two messages to %s share a keystream: their XOR is %x", to.name, first)
			}
		}
	}
}

func TestEqualMessagesLookDifferent(t *testing.T) {
	s := newSealer(ring(testKey), "lab", "n2")
	plain := []byte("a message")
	first := s.appendMessage(nil, plain, toN1)
	second := s.appendMessage(nil, plain, toN1)
	if bytes.Equal(first[messageIDSize:], second[messageIDSize:]) {
		t.Error("the same message has the same ciphertext")
	}
}

// All daemons encrypt with the same keys, so only the associated data ties a message to its sender.
func TestMessageOpensOnlyAsThatOfItsSender(t *testing.T) {
	n2 := newSealer(ring(testKey), "lab", "n2")
	body := n2.appendMessage(nil, []byte("a message"), toN1)
	n3 := newSealer(ring(testKey), "lab", "n3")
	n3.id = n2.id
	restarted := newSealer(ring(testKey), "lab", "n2")
	for s, want := range map[*sealer]bool{n2: true, n3: false, restarted: false} {
		f, err := parseFrame(seal(s, kindMessage, body))
		if err != nil {
			t.Fatal(err)
		}
		from, err := newSenders(ring(testKey), "n1").authenticate(&f)
		if err != nil {
			t.Fatal(err)
		}
		if _, got := from.openMessage(f.body); got != want {
			t.Errorf("opened in a frame of %s, instance %x: %t, want %t", s.node, s.id, got, want)
		}
	}
}
