package membership

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
)

func TestSendWorksFromTheFirstMoment(t *testing.T) {
	l := newLab(t, 2, 1)
	n2 := l.start("n2", func(o *Options) { o.Keepalive = time.Hour })
	n1 := l.start("n1", nil)
	// Send without waiting for memberlist to join.
	n1.Send("n2", []byte("hello"))
	n2.expect(t, "hello")
	n2.Send("n1", []byte("answer"))
	n1.expect(t, "answer")
	n1.Send("n1", []byte("self"))
	n1.expect(t, "self")
	n1.Send("nobody", []byte("into the void"))
}

func TestEveryMessageArrivesOnceOverTwoLinks(t *testing.T) {
	l := newLab(t, 2, 2)
	all := l.startAll()
	n1, n2 := all[0], all[1]
	const count = 500
	got := make(map[string]int)
	for i := range count {
		n1.Send("n2", fmt.Appendf(nil, "m%d", i))
		select { // one at a time: this tests duplicates, not bursts
		case text := <-n2.inbox:
			got[text]++
		case <-time.After(5 * time.Second):
			t.Fatalf("message %d lost", i)
		}
	}
	n1.Send("n2", []byte("end"))
	n2.expect(t, "end")
	for text, n := range got {
		if n != 1 {
			t.Errorf("%s arrived %d times", text, n)
		}
	}
	if len(got) != count {
		t.Errorf("%d different messages arrived, want %d", len(got), count)
	}
	// The other link's reader may still be behind.
	until(t, "the duplicate of each message to be dropped", func() bool { return n2.transport.counts.duplicates.Load() >= count })
}

func TestOneLinkCutLosesNothing(t *testing.T) {
	for link := range 2 {
		l := newLab(t, 2, 2)
		all := l.startAll()
		l.both("n1", "n2", true, link)
		for i := range 50 {
			text := fmt.Sprint("m", i)
			all[0].Send("n2", []byte(text))
			all[1].expect(t, text)
		}
	}
}

func TestLongMessages(t *testing.T) {
	l := newLab(t, 2, 2)
	all := l.startAll()
	for _, size := range []int{maxShortMessage, maxShortMessage + 1, compressAbove, compressAbove + 1, 1 << 20} {
		text := noise(size)
		all[0].Send("n2", []byte(text))
		all[1].expect(t, text)
	}
	l.both("n1", "n2", true, 0) // the second link carries it alone
	text := strings.Repeat("y", 1<<20)
	all[0].Send("n2", []byte(text))
	all[1].expect(t, text)
}

func TestBurstDoesNotStall(t *testing.T) {
	l := newLab(t, 2, 1)
	all := l.startAll()
	const count = 1000
	for i := range count {
		all[0].Send("n2", fmt.Appendf(nil, "%04d %s", i, strings.Repeat("z", 100)))
	}
	seen := make(map[string]bool)
	timeout := time.After(5 * time.Second)
	for len(seen) < count {
		select {
		case text := <-all[1].inbox:
			seen[text] = true
		case <-timeout:
			// The kernel may drop packets if its buffer is small; memberlist queues 1024.
			if len(seen) < count*9/10 {
				t.Fatalf("%d of %d messages of a burst arrived: %+v", len(seen), count, all[1].counts())
			}
			return
		}
	}
}

func TestRelayThroughThirdNode(t *testing.T) {
	l := newLab(t, 3, 2)
	all := l.startAll()
	n1, n2, n3 := all[0], all[1], all[2]
	for _, p := range []string{"n1", "n2"} {
		n3.waitLink(t, p, 0, true)
	}
	n1.waitLink(t, "n3", 0, true)
	n2.waitLink(t, "n3", 0, true)
	// A link that has not come up yet would pass for a cut one, and an echo from before the cut could still bring it up.
	for link := range 2 {
		n1.waitLink(t, "n2", link, true)
		n2.waitLink(t, "n1", link, true)
	}
	l.both("n1", "n2", true, 0, 1)
	n1.waitLink(t, "n2", 0, false) // silent by now for longer than 1.25 keepalives
	n1.waitLink(t, "n2", 1, false)
	n2.waitLink(t, "n1", 0, false)
	n2.waitLink(t, "n1", 1, false)
	for i := range 20 {
		text := fmt.Sprint("relayed ", i)
		n1.Send("n2", []byte(text))
		n2.expect(t, text)
		n2.Send("n1", []byte(text))
		n1.expect(t, text)
	}
	if n3.transport.counts.relayed.Load() == 0 {
		t.Error("n3 relayed nothing, yet messages arrived")
	}
	for _, s := range n2.Links() {
		if s.Peer == "n1" && s.Up {
			t.Errorf("relayed messages keep link %d up", s.Link)
		}
	}
	// A message that arrives both directly and through n3 is delivered once.
	l.both("n1", "n2", false, 1)
	n1.Send("n2", []byte("twice"))
	n2.expect(t, "twice")
	n3.Send("n2", []byte("after"))
	n2.expect(t, "after")
}

// n1 still hears n2, so it relays only because n2 says that it does not hear n1.
func TestOneWayCutIsRelayed(t *testing.T) {
	l := newLab(t, 3, 1)
	n1 := l.start("n1", func(o *Options) { o.Keepalive = time.Minute }) // n2 never counts as silent
	n2 := l.start("n2", nil)
	l.start("n3", nil)
	n1.waitLink(t, "n3", 0, true)
	n1.waitLink(t, "n2", 0, true)
	n2.waitLink(t, "n1", 0, true)
	l.set("n1", "n2", true, 0)
	n2.waitLink(t, "n1", 0, false)
	n2.Send("n1", []byte("this way works"))
	n1.expect(t, "this way works")
	until(t, "n1 to learn of the cut", func() bool { return n1.transport.needsRelay(n1.transport.roster.Load().peers["n2"]) })
	n1.Send("n2", []byte("by n3"))
	n2.expect(t, "by n3")
}

func TestNoRelayWhileHeard(t *testing.T) {
	l := newLab(t, 3, 1)
	slow := func(o *Options) { o.Keepalive = time.Hour }
	n1, n2, n3 := l.start("n1", slow), l.start("n2", slow), l.start("n3", slow)
	for _, pair := range [][2]*labNode{{n1, n2}, {n1, n2}, {n1, n3}, {n2, n3}} { // until each knows that it is heard
		converse(t, pair[0], pair[1], "direct")
	}
	before := n3.transport.counts.relayed.Load()
	for range 20 {
		n1.Send("n2", []byte("direct"))
		n2.expect(t, "direct")
	}
	if r := n3.transport.counts.relayed.Load() - before; r != 0 {
		t.Errorf("n3 relayed %d messages for nodes that hear each other", r)
	}
}

func TestLinksUpDownAndRoundTripTime(t *testing.T) {
	l := newLab(t, 2, 2)
	all := l.startAll()
	n1 := all[0]
	s := n1.waitLink(t, "n2", 0, true)
	if s.Local != "127.0.1.1" || s.Remote != "127.0.1.2" {
		t.Errorf("link 0 is %s to %s", s.Local, s.Remote)
	}
	n1.waitLink(t, "n2", 1, true)
	until(t, "round-trip times", func() bool {
		return !slices.ContainsFunc(n1.Links(), func(s LinkStatus) bool { return s.RTT <= 0 || s.RTT > time.Second })
	})
	l.both("n1", "n2", true, 1)
	n1.linkReport(t, "n2", 1, false)
	s = n1.waitLink(t, "n2", 1, false)
	if silent := time.Since(s.LastHeard); silent < 300*time.Millisecond {
		t.Errorf("down after %s of silence, want 3 probes", silent)
	}
	n1.waitLink(t, "n2", 0, true)
	links := n1.Links()
	if links[1].Up {
		t.Errorf("after a cut of link 1: %+v", links)
	}
	if links[1].Lost == 0 || links[1].Lost > links[1].Sent {
		t.Errorf("link 1: %d of %d probes lost", links[1].Lost, links[1].Sent)
	}
	l.both("n1", "n2", false, 1)
	n1.linkReport(t, "n2", 1, true)
}

func TestLinkNeverHeardIsReportedDown(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	s := n1.linkReport(t, "n2", 0, false)
	if !s.LastHeard.IsZero() || s.Up {
		t.Errorf("%+v", s)
	}
}

func TestPeersJoinLeaveAndReturn(t *testing.T) {
	l := newLab(t, 3, 1)
	all := l.startAll()
	n1, n2, n3 := all[0], all[1], all[2]
	for _, n := range []string{"n2", "n3"} {
		p := n1.waitPeer(t, alive(n))
		if p.Version == "" || p.Witness {
			t.Errorf("%+v", p)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := n2.Goodbye(ctx); err != nil {
		t.Error(err)
	}
	n1.waitPeer(t, gone("n2"))
	n3.Close()
	n1.waitPeer(t, gone("n3")) // detected by probing
	// n2 restarts with the same name and address.
	again := l.start("n2", nil)
	n1.waitPeer(t, func(p protocol.Member) bool { return p.Name == "n2" && p.Alive && p.Version == again.options.Version })
}

func TestFastRestartIsSeen(t *testing.T) {
	l := newLab(t, 2, 1)
	all := l.startAll()
	n1, n2 := all[0], all[1]
	n1.waitPeer(t, alive("n2"))
	n2.Close()
	again := l.start("n2", nil) // before n1 can detect the failure
	n1.Send("n2", []byte("new life"))
	again.expect(t, "new life")
	again.Send("n1", []byte("yes"))
	n1.expect(t, "yes")
	n1.peerReport(t, func(p protocol.Member) bool { return p.Name == "n2" && p.Alive && p.Version == again.options.Version })
}

func TestHealedPartitionIsNoticed(t *testing.T) {
	l := newLab(t, 2, 2)
	all := l.startAll()
	n1, n2 := all[0], all[1]
	n1.waitPeer(t, alive("n2"))
	n2.waitPeer(t, alive("n1"))
	l.both("n1", "n2", true, 0, 1)
	n1.peerReport(t, gone("n2"))
	n2.peerReport(t, gone("n1"))
	l.both("n1", "n2", false, 0, 1)
	n1.peerReport(t, alive("n2"))
	n2.peerReport(t, alive("n1"))
}

func TestOneCutLinkIsNoFailure(t *testing.T) {
	l := newLab(t, 2, 2)
	all := l.startAll()
	n1 := all[0]
	n1.waitPeer(t, alive("n2"))
	l.both("n1", "n2", true, 0)
	n1.waitLink(t, "n2", 0, false)
	enough := time.After(3 * time.Second) // longer than memberlist's detection, 1.4 s here
	for {
		select {
		case p := <-n1.peers:
			if !p.Alive {
				t.Fatalf("with one of two links cut: %+v", p)
			}
		case <-enough:
			return
		}
	}
}

func TestWrongKeyIsNamedAndKeptOut(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	n2 := l.start("n2", func(o *Options) { o.Keys = ring(key.New()) })
	n1.log.waitFor(t, "node at 127.0.1.2, which uses a different key: compare /etc/haven/key")
	n2.log.waitFor(t, "node at 127.0.1.1, which uses a different key: compare /etc/haven/key")
	n1.waitDownReason(t, DownKey)
	n2.waitDownReason(t, DownKey)
	n2.Send("n1", []byte("let me in"))
	n2.Send("n1", []byte(strings.Repeat("large ", 10000)))
	until(t, "second rejected packet", func() bool { return n1.transport.counts.rejected.Load() >= 2 })
	expectSilence(t, n1)
	if n := strings.Count(n1.log.String(), "uses a different key"); n != 1 {
		t.Errorf("logged %d times within a minute", n)
	}
	for _, p := range n1.members() {
		if p.Alive {
			t.Errorf("%s is a member", p.Name)
		}
	}
	for _, s := range n1.Links() {
		if s.Up {
			t.Errorf("packets with the wrong key keep link %d up", s.Link)
		}
	}
}

// waitDownReason waits until the first link reports the given reason.
func (m *labNode) waitDownReason(t *testing.T, want DownReason) {
	t.Helper()
	until(t, "link trouble "+string(want), func() bool { return m.Links()[0].DownReason == want })
}

// A link reports DownRefused while the peer's port is closed.
func TestDownReasons(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	n1.waitDownReason(t, DownRefused)
	n2 := l.start("n2", nil)
	n1.waitDownReason(t, "")
	until(t, "a link that is up", func() bool { return n1.Links()[0].Up })
	n2.Close()
	n1.waitDownReason(t, DownRefused)
}

func TestOldKeyIsRefusedAfterRotation(t *testing.T) {
	l := newLab(t, 2, 1)
	old, fresh := testKey, key.New()
	n1 := l.start("n1", func(o *Options) { o.Keys = ring(old, fresh) })
	n2 := l.start("n2", func(o *Options) { o.Keys = ring(old) })
	n2.Send("n1", []byte("before"))
	n1.expect(t, "before")
	n1.Close()
	n1 = l.start("n1", func(o *Options) { o.Keys = ring(fresh) })
	n2.Send("n1", []byte("after"))
	n1.Send("n2", []byte("a secret"))
	for _, n := range []*labNode{n1, n2} {
		n.log.waitFor(t, "uses a different key")
		expectSilence(t, n)
	}
}

func TestOldAndNewKeyDuringRotation(t *testing.T) {
	l := newLab(t, 2, 1)
	old, fresh := testKey, key.New()
	n1 := l.start("n1", func(o *Options) { o.Keys = ring(old, fresh) })
	n2 := l.start("n2", func(o *Options) { o.Keys = ring(fresh, old) })
	n1.Send("n2", []byte("under the old key"))
	n2.expect(t, "under the old key")
	n2.Send("n1", []byte("under the new key"))
	n1.expect(t, "under the new key")
	n1.waitPeer(t, alive("n2"))
}

func TestWrongClusterIsNamedAndKeptOut(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	n2 := l.start("n2", func(o *Options) { o.Cluster = "elsewhere" })
	n1.log.waitFor(t, `node at 127.0.1.2, which belongs to another cluster (\"elsewhere\", not \"lab\")`)
	n2.Send("n1", []byte("let me in"))
	expectSilence(t, n1)
}

func expectSilence(t *testing.T, n *labNode) {
	t.Helper()
	select {
	case got := <-n.inbox:
		t.Errorf("%s delivered %.40q", n.name, got)
	case <-time.After(200 * time.Millisecond):
	}
}

func TestUnknownNodeIsKeptOut(t *testing.T) {
	l := newLab(t, 3, 1)
	two := l.nodes[:2]
	n1 := l.start("n1", func(o *Options) { o.Nodes = two })
	n3 := l.start("n3", nil)
	n3.Send("n1", []byte("let me in"))
	n1.log.waitFor(t, `node \"n3\" at 127.0.1.3, which is not in this node's [nodes]`)
	expectSilence(t, n1)
}

func TestConflictingNamesAreLoggedAndCounted(t *testing.T) {
	l := newLab(t, 3, 1)
	n1 := l.start("n1", nil)
	// A machine at n3's address claims to be n2.
	confused := []config.Node{l.nodes[0], {Name: "n2", Addresses: l.nodes[2].Addresses}}
	wrong := l.start("n2", func(o *Options) { o.Nodes = confused })
	wrong.Send("n1", []byte("hello"))
	n1.log.waitFor(t, "two machines have the same name")
	if n1.transport.counts.conflicts.Load() == 0 {
		t.Error("the name conflict was not counted")
	}
	// Another machine claims to be n1.
	l.start("n1", func(o *Options) {
		o.Nodes = []config.Node{{Name: "n1", Addresses: l.nodes[1].Addresses}, {Name: "n3", Addresses: l.nodes[0].Addresses}}
	})
	n1.log.waitFor(t, "claims this node's name, n1")
}

func TestNewerProtocolIsNamed(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	l.start("n2", func(o *Options) { o.protocol = protocolVersion + 1 })
	n1.log.waitFor(t, "node n2 uses protocol version 2, but this node supports 1")
	n1.waitPeer(t, alive("n2"))
}

// record returns the packet in which n1 sends text to n2, which must not run yet.
func (l *lab) record(n1 *labNode, text string) []byte {
	l.t.Helper()
	there, err := net.ListenPacket("udp", fmt.Sprintf("127.0.1.2:%d", l.port))
	if err != nil {
		l.t.Fatal(err)
	}
	defer there.Close()
	there.SetReadDeadline(time.Now().Add(10 * time.Second))
	n1.Send("n2", []byte(text))
	b := make([]byte, 1<<16)
	for {
		n, _, err := there.ReadFrom(b)
		if err != nil {
			l.t.Fatal(err)
		}
		if f, err := parseFrame(b[:n]); err == nil && f.kind == kindMessage {
			return b[:n]
		}
	}
}

func TestGarbageReplayTruncationAndHugePackets(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	recorded := l.record(n1, "once")
	n2 := l.start("n2", nil)
	n2.waitLink(t, "n1", 0, true)
	outside, err := net.Dial("udp", fmt.Sprintf("127.0.1.2:%d", l.port))
	if err != nil {
		t.Fatal(err)
	}
	defer outside.Close()

	// Build authentic packets with n1's sealer.
	s := n1.transport.sealer
	make := func(kind frameKind, body []byte) []byte { return s.seal(append(s.begin(nil, kind), body...), "n2") }
	good := make(kindProbe, probe{link: 0, seq: 1}.append(nil))
	attempts := [][]byte{{}, {'H'}, []byte("Hv"), []byte(strings.Repeat("garbage", 9000)), append([]byte("Hv\x03\x01"), strings.Repeat("\xff", 60000)...)}
	for i := range good {
		attempts = append(attempts, good[:i])
		flipped := slices.Clone(good)
		flipped[i] ^= 0x40
		attempts = append(attempts, flipped)
	}
	attempts = append(attempts, append(slices.Clone(good), 0))
	kept := n2.transport.counts.rejected.Load()
	for _, a := range attempts {
		if _, err := outside.Write(a); err != nil {
			t.Fatal(err)
		}
	}
	until(t, "the attempts to be counted", func() bool { return n2.transport.counts.rejected.Load() >= kept+uint64(len(attempts)) })

	// Authentic frames with invalid bodies do no harm.
	for _, body := range [][]byte{nil, {0}, {255}, []byte("\x02n1x"), []byte("\x02n2Hv\x03\x01"), make(kindRelay, nil)} {
		for kind := range kindReturned + 2 {
			outside.Write(make(kind, body))
		}
	}
	// A message is delivered once, however often its packet arrives.
	outside.Write(recorded)
	n2.expect(t, "once")
	duplicates := n2.transport.counts.duplicates.Load()
	for range 5 {
		outside.Write(recorded)
	}
	until(t, "replays to be counted", func() bool { return n2.transport.counts.duplicates.Load() >= duplicates+5 })
	n1.Send("n2", []byte("still well"))
	n2.expect(t, "still well")
}

func TestReplaysDoNotKeepALinkUp(t *testing.T) {
	l := newLab(t, 2, 1)
	all := l.startAll()
	n1, n2 := all[0], all[1]
	n2.waitLink(t, "n1", 0, true)
	s := n1.transport.sealer
	old := s.seal(probe{link: 0, seq: 1}.append(s.begin(nil, kindProbe)), "n2")
	n1.Close()
	replay, err := net.Dial("udp", fmt.Sprintf("127.0.1.2:%d", l.port))
	if err != nil {
		t.Fatal(err)
	}
	defer replay.Close()
	replay.Write(old) // only the first copy counts
	stop := time.NewTicker(10 * time.Millisecond)
	defer stop.Stop()
	deadline := time.After(5 * time.Second)
	for {
		select {
		case <-stop.C:
			replay.Write(old)
		case s := <-n2.links:
			if !s.Up {
				return
			}
		case <-deadline:
			t.Fatal("a replayed probe keeps the link up")
		}
	}
}

func TestCloseLeavesNothingBehind(t *testing.T) {
	before := runtime.NumGoroutine()
	l := newLab(t, 3, 2)
	all := l.startAll()
	all[0].waitPeer(t, alive("n2"))
	all[0].Send("n3", []byte(strings.Repeat("large", 10000)))
	_ = all[1].Goodbye(context.Background())
	for _, n := range all {
		n.Close()
		n.Close() // harmless
		n.Send("n1", []byte("after the end"))
		n.Send("n2", []byte(strings.Repeat("after the end", 10000)))
		if err := n.Goodbye(context.Background()); err != nil {
			t.Errorf("goodbye after close: %v", err)
		}
	}
	ended := time.Now().Add(20 * time.Second)
	for runtime.NumGoroutine() > before && time.Now().Before(ended) {
		<-time.After(5 * time.Millisecond)
	}
	if now := runtime.NumGoroutine(); now > before {
		stacks := make([]byte, 1<<20)
		t.Fatalf("%d goroutines, %d before:\n%s", now, before, stacks[:runtime.Stack(stacks, true)])
	}
	// Every address is free again at once.
	for _, n := range l.nodes {
		for _, a := range n.Addresses {
			c, err := net.ListenPacket("udp", net.JoinHostPort(a, fmt.Sprint(l.port)))
			if err != nil {
				t.Error(err)
				continue
			}
			c.Close()
		}
	}
}

func TestCloseIsQuickWhilePeersAreUnreachable(t *testing.T) {
	l := newLab(t, 3, 2)
	n1 := l.start("n1", nil)
	n1.waitLink(t, "n2", 0, false)
	begin := time.Now()
	n1.Close()
	if d := time.Since(begin); d > 3*time.Second {
		t.Errorf("closing took %s", d)
	}
}

func TestOptionsAreChecked(t *testing.T) {
	l := newLab(t, 2, 2)
	for want, change := range map[string]func(*Options){
		"n9 is not among":    func(o *Options) { o.Node = "n9" },
		"no cluster key":     func(o *Options) { o.Keys = nil },
		"port 0":             func(o *Options) { o.Port = 0 },
		"keepalive 0s":       func(o *Options) { o.Keepalive = 0 },
		"the cluster name":   func(o *Options) { o.Cluster = "" },
		"unable to parse IP": func(o *Options) { o.Nodes = []config.Node{l.nodes[0], {Name: "n2", Addresses: []string{"x", "y"}}} },
		"fe80::1%lo cannot be": func(o *Options) {
			o.Nodes = []config.Node{l.nodes[0], {Name: "n2", Addresses: []string{"fe80::1%lo", "::2"}}}
		},
		"version has 600 bytes": func(o *Options) { o.Version = strings.Repeat("b", 600) },
	} {
		o, _ := l.options("n1", change)
		m, err := Start(o)
		if err == nil {
			m.Close()
			t.Errorf("%s: started", want)
		} else if !strings.Contains(err.Error(), want) {
			t.Errorf("error %q, want %q in it", err, want)
		}
	}
}

func TestDropQueued(t *testing.T) {
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	handling, proceed := make(chan string), make(chan struct{})
	got := make(chan string, 1000)
	n2 := l.startTaken("n2", func(b []byte) {
		if string(b) == "stuck" {
			handling <- "stuck"
			<-proceed
			return
		}
		got <- string(b)
	})
	n1.Send("n2", []byte("stuck"))
	<-handling
	for range 100 {
		n1.Send("n2", []byte("old"))
	}
	until(t, "the messages to queue", func() bool { return len(n2.Membership.inbox) == 100 })
	n2.DropQueued()
	close(proceed)
	n1.Send("n2", []byte("new"))
	select {
	case text := <-got:
		if text != "new" {
			t.Errorf("delivered %q", text)
		}
	case <-time.After(5 * time.Second):
		t.Error("nothing is delivered any more")
	}
}

// The daemon after a killed one opens its links at once.
func TestRestartAfterKill(t *testing.T) {
	if port, err := strconv.Atoi(os.Getenv("HAVEN_TEST_VICTIM")); err == nil {
		l := newLab(t, 2, 1)
		l.port = port
		n2 := l.start("n2", nil)
		n2.waitPeer(t, alive("n1"))
		n2.Send("n1", []byte(strings.Repeat("long", 10000)))
		<-t.Context().Done() // wait to be killed
		return
	}
	l := newLab(t, 2, 1)
	n1 := l.start("n1", nil)
	victim := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestRestartAfterKill$", "-test.timeout=60s")
	victim.Env = append(os.Environ(), fmt.Sprintf("HAVEN_TEST_VICTIM=%d", l.port))
	if err := victim.Start(); err != nil {
		t.Fatal(err)
	}
	n1.expect(t, strings.Repeat("long", 10000))
	victim.Process.Kill()
	victim.Wait()
	begin := time.Now()
	n2 := l.start("n2", nil)
	n2.Send("n1", []byte("back"))
	n1.expect(t, "back")
	if d := time.Since(begin); d > 3*time.Second {
		t.Errorf("back after %s", d)
	}
	if log := n2.log.String(); strings.Contains(log, "cannot open link") {
		t.Error(log)
	}
	n1.peerReport(t, func(p protocol.Member) bool { return p.Name == "n2" && p.Version == n2.options.Version })
}
