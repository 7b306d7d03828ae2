package membership

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"haven/config/key"
)

// A flood returns its nth datagram and that datagram's source.
type flood func(n int) ([]byte, netip.AddrPort)

// floods returns what an attacker without the key can send to n1, who has recorded n2 and an earlier daemon of n2.
func floods(n2 *sealer) map[string]flood {
	peerAddress := netip.MustParseAddrPort("127.0.1.2:694")
	recorded := sealPacket(n2)
	ofEarlierDaemon := sealPacket(newSealer(ring(testKey), "lab", "n2"))
	otherKey := sealPacket(newSealer(ring(key.FromSecret([key.Size]byte{8})), "lab", "stranger"))
	changeAt := func(datagram []byte, offset, n int) []byte {
		forged := slices.Clone(datagram)
		binary.BigEndian.PutUint32(forged[offset:], binary.BigEndian.Uint32(forged[offset:])+uint32(n)+1)
		return forged
	}
	const instanceOffset = 4
	return map[string]flood{
		"new instances at the peer's address": func(n int) ([]byte, netip.AddrPort) {
			return changeAt(recorded, instanceOffset, n), peerAddress
		},
		"strangers at forged addresses": func(n int) ([]byte, netip.AddrPort) {
			source := netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)})
			return changeAt(otherKey, instanceOffset, n), netip.AddrPortFrom(source, 694)
		},
		"the peer's header with another body": func(n int) ([]byte, netip.AddrPort) {
			return changeAt(recorded, len(recorded)-trailerSize-4, n), peerAddress
		},
		"replays of an earlier daemon": func(int) ([]byte, netip.AddrPort) {
			return slices.Clone(ofEarlierDaemon), peerAddress
		},
	}
}

func (f flood) sendTo(tr *transport, n int) {
	datagram, source := f(n)
	tr.receive(0, datagram, source)
}

// Allocations stand for work here: a key derivation makes dozens.
func TestForgedPacketCostsNoMoreThanARealOne(t *testing.T) {
	tr, n2 := fuzzPair(t)
	meet(tr, n2, "n2")
	const runs = 100
	var heartbeats [][]byte
	for range runs + 1 { // AllocsPerRun warms up once
		heartbeats = append(heartbeats, sealMessage(n2, "n1", "heartbeat"))
	}
	cost := func(f flood) float64 {
		n := 0
		return testing.AllocsPerRun(runs, func() {
			f.sendTo(tr, n)
			n++
		})
	}
	limit := cost(func(n int) ([]byte, netip.AddrPort) {
		return slices.Clone(heartbeats[n]), netip.MustParseAddrPort("127.0.1.2:694")
	})
	for name, f := range floods(n2) {
		if got := cost(f); got > limit {
			t.Errorf("%s: %v allocations for each packet; a heartbeat has %v", name, got, limit)
		}
	}
}

// A rate limit for unknown senders would fail this: nothing but its tag tells a new daemon from the flood.
func TestPeerRestartsDuringAFlood(t *testing.T) {
	tr, n2 := fuzzPair(t)
	meet(tr, n2, "n2")
	var delivered []string
	tr.deliver = func(m Message) { delivered = append(delivered, string(m.Payload)) }
	address := tr.roster.Load().peers["n2"].links[0].remote

	for name, f := range floods(n2) {
		for n := range 2 * maxRejections {
			f.sendTo(tr, n)
		}
		delivered = nil
		restarted := newSealer(ring(testKey), "lab", "n2")
		meet(tr, restarted, "n2")
		tr.receive(0, sealMessage(restarted, "n1", "heartbeat"), address)
		if !slices.Equal(delivered, []string{"heartbeat"}) {
			t.Errorf("%s: got %q, want the new daemon's heartbeat", name, delivered)
		}
	}
}

func BenchmarkFlood(b *testing.B) {
	tr, n2 := fuzzPair(b)
	for name, f := range floods(n2) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for n := 0; b.Loop(); n++ {
				f.sendTo(tr, n)
			}
		})
	}
	// Each probe that is replayed to a peer comes back as an echo.
	b.Run("echoes while replays are queued", func(b *testing.B) {
		replays := floods(n2)["replays of an earlier daemon"]
		for n := range maxPendingBytes / 100 {
			replays.sendTo(tr, n)
		}
		for b.Loop() {
			meet(tr, n2, "n2")
		}
	})
}
