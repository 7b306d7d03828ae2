package membership

import (
	"log/slog"
	"net/netip"
	"testing"

	"pgregory.net/rapid"
)

// TestWindow compares the bitmap with a set that forgets nothing.
func TestWindow(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var w replayWindow
		seen := make(map[uint64]bool)
		top, base := uint64(0), uint64(rapid.Uint32().Draw(t, "base"))
		for range rapid.IntRange(1, 200).Draw(t, "frames") {
			seq := base + uint64(rapid.OneOf(rapid.IntRange(0, 100), rapid.IntRange(0, 3*windowSize)).Draw(t, "step"))
			if rapid.Bool().Draw(t, "advance") {
				base = seq
			}
			tooOld := top >= seq+windowSize
			if got, want := w.accept(seq), !seen[seq] && !tooOld; got != want {
				t.Fatalf("sequence %d with newest %d: accepted %t, want %t", seq, top, got, want)
			}
			seen[seq] = true
			top = max(top, seq)
		}
	})
}

func TestOldInstancesAreForgottenFirst(t *testing.T) {
	s := newSenders(ring(testKey), "n1")
	var frames [][]byte
	var order []instance // least recently heard first
	accept := func(b []byte) bool {
		f, err := parseFrame(b)
		if err != nil {
			t.Fatal(err)
		}
		from, err := s.authenticate(&f)
		if err != nil {
			t.Fatal(err)
		}
		first, _ := s.recordFrame(from, &f, 0, 1)
		return first
	}
	for range instancesPerNode {
		life := newSealer(ring(testKey), "lab", "n2")
		frames, order = append(frames, seal(life, kindPacket)), append(order, life.id)
		if !accept(frames[len(frames)-1]) {
			t.Fatal("first frame of a new instance refused")
		}
	}
	for _, b := range frames {
		if accept(b) {
			t.Error("duplicate accepted")
		}
	}
	accept(frames[0])
	order = append(order[1:], order[0])
	for range 100 {
		life := newSealer(ring(testKey), "lab", "n2")
		accept(seal(life, kindPacket))
		order = append(order[1:], life.id)
		for _, id := range order {
			if s.known[origin{"n2", id, true}] == nil {
				t.Fatal("an instance was forgotten before an older one")
			}
		}
	}
	if len(s.known) > instancesPerNode {
		t.Errorf("%d instances of one node are remembered", len(s.known))
	}
}

func TestRejectedSendersAreBounded(t *testing.T) {
	s := &rejectionLog{asyncLog: newAsyncLog(slog.New(slog.DiscardHandler))}
	due := 0
	for i := range 3 * maxRejections {
		if s.allow(netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}), reasonKey) {
			due++
		}
	}
	if due != maxRejections || len(s.last) != maxRejections {
		t.Errorf("%d forged addresses logged, %d remembered, want %d", due, len(s.last), maxRejections)
	}
}
