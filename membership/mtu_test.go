package membership

import (
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"
)

// mtuPath simulates the probing of one link.
type mtuPath struct {
	search mtuSearch
	mtu    int         // of the interface
	most   int         // the largest packet that arrives
	lost   func() bool // whether a probe or its answer is lost, whatever its size
	probes int
}

func (p *mtuPath) round() {
	if !p.search.due() {
		return
	}
	for _, size := range p.search.next(p.mtu) {
		p.probes++
		if !p.lost() && size <= p.most {
			p.search.recordAck(size)
		}
	}
}

// roundsToFind returns how many rounds the search needs for the right result. It gives up after 1000.
func (p *mtuPath) roundsToFind() int {
	rounds := 0
	for p.search.pathMTU() != min(p.mtu, p.most) && rounds < 1000 {
		p.round()
		rounds++
	}
	return rounds
}

// randomLoss loses that share of the packets in each direction.
func randomLoss(share float64) func() bool {
	random := rand.New(rand.NewPCG(1, 2))
	return func() bool { return random.Float64() > (1-share)*(1-share) }
}

// periodicLoss loses the first n of each period of probes.
func periodicLoss(n, period int) func() bool {
	count := 0
	return func() bool {
		count++
		return count%period < n
	}
}

// The search finds the exact path MTU and follows changes, also with packet loss.
func TestMTUSearch(t *testing.T) {
	for loss, limit := range map[float64]int{0: 40, 0.2: 400} {
		for _, mtu := range []int{576, 1000, 1280, 1420, 1500, 9000, 65535} {
			for _, most := range []int{576, 900, 1280, 1350, 1500, 1504, 8999, 9000, 65535} {
				p := mtuPath{mtu: mtu, lost: randomLoss(loss)}
				for _, most := range []int{most, 700, most} {
					p.most = most
					if rounds := p.roundsToFind(); rounds > limit {
						t.Errorf("loss %v, mtu %d, path MTU %d: after %d rounds: %+v", loss, mtu, most, rounds, p.search)
					}
					if got, want := p.search.safeSize(), min(mtu, most, safePacket); got != want {
						t.Errorf("loss %v, mtu %d, path MTU %d: messages would use %d bytes", loss, mtu, most, got)
					}
				}
			}
		}
	}
}

// A day of packet loss never gives a result below the path MTU, and never makes packets smaller.
func TestPacketLossIsNoMTU(t *testing.T) {
	for name, lost := range map[string]func() bool{
		"10 %": randomLoss(0.1), "20 %": randomLoss(0.2), "30 %": randomLoss(0.3), "50 %": randomLoss(0.5),
		"every second": periodicLoss(1, 2), "two of three": periodicLoss(2, 3),
		"short bursts": periodicLoss(5, 20), "outages": periodicLoss(300, 330), "all": periodicLoss(1, 1),
	} {
		for _, mtu := range []int{1500, 9000} {
			p := mtuPath{mtu: mtu, most: 1500, lost: lost}
			for round := range 24 * 60 * 60 {
				p.round()
				got := p.search.pathMTU()
				if got != 0 && got != p.most || p.search.safeSize() != safePacket {
					t.Fatalf("loss of %s, round %d: %+v", name, round, p.search)
				}
			}
		}
	}
}

// Once the result is known, a link needs few probes, also if it has a limit.
func TestMTUSearchAtRest(t *testing.T) {
	for mtu, limit := range map[int]int{1500: 20, 9000: 40} {
		p := mtuPath{mtu: mtu, most: 1500, lost: randomLoss(0)}
		if rounds := p.roundsToFind(); rounds > 13 {
			t.Errorf("mtu %d: %d rounds for the most common case", mtu, rounds)
		}
		p.probes = 0
		for range 100 {
			p.round()
		}
		if p.probes > limit {
			t.Errorf("mtu %d: %d probes in 100 rounds", mtu, p.probes)
		}
	}
}

// The path MTU is below the interface MTU. Every message still arrives, directly or
// relayed, and the path MTU is found and logged.
func TestReducedPathMTU(t *testing.T) {
	l := newLab(t, 3, 2)
	l.carry(1500, 1500)
	// A late answer counts as loss, which brings bursts of probes. At the lab's usual rate, those of twelve
	// links are 4,800 packets per second, and a busy machine with the race detector never catches up.
	slower := func(o *Options) { o.Keepalive, o.probeInterval = 200*time.Millisecond, 400*time.Millisecond }
	n1, n2, n3 := l.start("n1", slower), l.start("n2", slower), l.start("n3", slower)
	messages := func(way string) {
		t.Helper()
		for _, size := range []int{1, 1100, 1200, 1300, 1472, 1500, 4000, 50_000} {
			text := (way + noise(size))[:size]
			n1.Send("n2", []byte(text))
			n2.expect(t, text)
		}
	}
	messages("direct")
	n1.log.waitFor(t, "carries packets of 1500 bytes, but this node sends up to 65535")
	until(t, "the path MTU of this link", func() bool { return n1.Links()[0].PathMTU != 0 }) // the line may be of another
	if s := n1.waitLink(t, "n2", 0, true); s.PathMTU != 1500 || s.MTU != 65535 {
		t.Errorf("%+v", s)
	}
	n3.waitLink(t, "n1", 0, true)
	n3.waitLink(t, "n2", 0, true)
	l.both("n1", "n2", true, 0, 1)
	n1.waitLink(t, "n2", 0, false)
	n1.waitLink(t, "n2", 1, false)
	n2.waitLink(t, "n1", 0, false)
	n2.waitLink(t, "n1", 1, false)
	text := noise(100_000)
	n1.Send("n2", []byte(text))
	n2.expect(t, text)

	l.both("n1", "n2", false, 0, 1)
	l.carry(0, 0)
	n1.log.waitFor(t, "carries packets of 65535 bytes")
	messages("again")
}

// One link is a tunnel with an MTU below the IPv6 minimum. It carries the messages alone
// when the other link fails.
func TestTunnel(t *testing.T) {
	l := newLab(t, 2, 2)
	l.carry(700)
	all := l.startAll()
	until(t, "the sizes to be known", func() bool {
		links := all[0].Links()
		return links[0].PathMTU == 700 && links[1].PathMTU == links[1].MTU
	})
	l.both("n1", "n2", true, 1)
	text := noise(100_000)
	all[0].Send("n2", []byte(text))
	all[1].expect(t, text)
}

// A large frame is sent in parts that fit a safe packet.
func TestLargeFramesAreSplit(t *testing.T) {
	tr, _ := fuzzPair(t)
	socket, err := listenUDP(t.Context(), netip.MustParseAddrPort("127.0.0.1:0"))
	if err != nil {
		t.Fatal(err)
	}
	defer socket.conn.Close()
	tr.sockets[0].Store(socket)
	var sizes []int
	tr.dropPacket = func(d direction, _ int, _ string, size int) bool {
		if d == outbound {
			sizes = append(sizes, size)
		}
		return d == outbound
	}
	tr.sendAll(make([]byte, 3000), tr.roster.Load().peers["n2"])
	if len(sizes) != 3 {
		t.Errorf("sent %v, want 3 parts", sizes)
	}
	for _, size := range sizes {
		if size+ipUDPHeaderSize > safePacket {
			t.Errorf("a part has %d bytes", size)
		}
	}
}

// Parts may be reordered, interleaved with those of other frames, or lost.
func TestAssembly(t *testing.T) {
	var a defragmenter
	part := func(seq, number, count byte, text string) string {
		return string(a.add(&frame{body: append([]byte{0, 0, 0, 0, 0, 0, 0, seq, number, count}, text...)}))
	}
	for _, c := range []struct {
		seq, number, count byte
		text, whole        string
	}{
		{1, 1, 2, "b", ""}, {2, 0, 2, "x", ""}, {1, 1, 2, "b", ""}, {1, 0, 2, "a", "ab"},
		{2, 5, 9, "?", ""}, {2, 1, 2, "", "x"}, {3, 0, 1, "whole", "whole"}, {4, 0, 0, "?", ""},
	} {
		if got := part(c.seq, c.number, c.count, c.text); got != c.whole {
			t.Errorf("%+v: %q", c, got)
		}
	}
	if part(5, 0, 2, "a") != "" {
		t.Error("an incomplete frame was returned")
	}
	for seq := range byte(100) {
		part(100+seq, 0, 2, "never whole")
	}
	if len(a.partial) != maxPartial {
		t.Errorf("%d frames are kept", len(a.partial))
	}
	if got := part(5, 1, 2, "b"); got != "" {
		t.Errorf("an evicted frame was completed: %q", got)
	}
}
