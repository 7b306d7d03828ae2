package membership

import (
	"math/rand/v2"
	"testing"
	"time"
)

// lossyLink drives the probes of a link, one round at a time.
type lossyLink struct {
	peerLink
	random *rand.Rand
	now    int64
}

func newLossyLink(seed uint64) *lossyLink {
	l := &lossyLink{random: rand.New(rand.NewPCG(seed, 0))}
	l.up.Store(true)
	return l
}

// run plays rounds in which each probe is lost with that probability. It returns how often the path has changed.
func (l *lossyLink) run(rounds int, loss float64) (changes int) {
	for range rounds {
		before, worked := l.path("n2")
		l.now += int64(time.Second)
		l.lastMessage.Store(l.now)
		if !l.skipRound(l.now - 1) {
			p := l.nextProbe(l.now, true)
			for range l.roundSize() {
				if l.random.Float64() >= loss {
					l.recordEcho(p, time.Duration(l.random.Int64N(int64(1400*time.Microsecond))))
				}
			}
		}
		if after, works := l.path("n2"); after != before || works != worked {
			changes++
		}
	}
	return changes
}

func TestLossMeter(t *testing.T) {
	for seed := range uint64(20) {
		l := newLossyLink(seed)
		if changes := l.run(100, 0); changes > 0 {
			t.Errorf("seed %d: a healthy link has changed %d times", seed, changes)
		}

		l.run(20, 0.36) // 20 % in each direction
		changes := 0
		for second := range 600 {
			changes += l.run(1, 0.36)
			if path, works := l.path("n2"); !works || path.Loss < 20 || path.Loss > 55 {
				t.Fatalf("seed %d, after %d s: %+v, works: %t", seed, second, path, works)
			}
		}
		if changes > 15 {
			t.Errorf("seed %d: %d changes in ten minutes", seed, changes)
		}

		if l.run(4, 0); l.meter.loss != 0 {
			t.Errorf("seed %d: %d %% loss after the repair", seed, l.meter.loss)
		}
	}
}

func TestOutageIsNoPacketLoss(t *testing.T) {
	for length := 1; length < 20; length++ {
		l := newLossyLink(0)
		l.run(10, 0)
		for range 5 {
			l.run(length, 1)
			if _, works := l.path("n2"); works && length > busyRounds+2 {
				t.Errorf("the path works after %d s without an answer", length)
			}
			l.run(2, 0)
			if path, works := l.path("n2"); !works || path.Loss != 0 {
				t.Errorf("after an outage of %d s: %+v, works: %t", length, path, works)
			}
		}
	}
}

// A policer that passes the probes of an idle link, but not much more, shows as packet loss until it is removed.
func TestPolicerOnAnIdleLink(t *testing.T) {
	l := newLossyLink(0)
	run := func(rounds, passing int) (sent int) {
		for range rounds {
			l.now += int64(time.Second)
			l.skipRound(l.now - 1)
			p := l.nextProbe(l.now, true)
			sent += l.roundSize()
			for range min(l.roundSize(), passing) {
				l.recordEcho(p, time.Millisecond)
			}
		}
		return sent
	}

	if sent := run(100, burstSize); sent > 200 || l.meter.loss != 0 {
		t.Errorf("a healthy link has got %d probes in 100 rounds, and shows %d %% loss", sent, l.meter.loss)
	}
	if run(loadTestRounds+minLossyRounds+1, 8); l.meter.loss < 50 {
		t.Errorf("%d %% loss behind a policer", l.meter.loss)
	}
	run(3, 0) // the answers to the peer's bursts have used the policer up
	if run(2, 8); l.meter.loss < 50 {
		t.Errorf("%d %% loss after rounds without any answer", l.meter.loss)
	}
	if run(4, burstSize); l.meter.loss != 0 {
		t.Errorf("%d %% loss after the policer was removed", l.meter.loss)
	}
}

// A peer that runs only every third second answers every probe, most of them late.
func TestSlowPeerGetsNoBursts(t *testing.T) {
	l := newLossyLink(0)
	var waiting []probe
	sent := 0
	for round := range 103 {
		l.now += int64(time.Second)
		l.skipRound(l.now - 1)
		p := l.nextProbe(l.now, true)
		for range l.roundSize() {
			waiting = append(waiting, p)
		}
		if round >= 3 { // before the first late answer, nothing tells a slow peer from a lossy link
			sent += l.roundSize()
		}
		if round%3 == 2 {
			for _, p := range waiting {
				l.recordEcho(p, time.Duration(l.now-p.sent))
			}
			waiting = nil
		}
	}
	if sent != 100 || l.meter.loss != 0 {
		t.Errorf("a slow peer has got %d probes in 100 rounds, and shows %d %% loss", sent, l.meter.loss)
	}

	if l.run(slowRounds+10, 0.36); l.meter.loss < 20 {
		t.Errorf("%d %% loss when the link then loses packets", l.meter.loss)
	}
}
