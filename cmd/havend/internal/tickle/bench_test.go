package tickle

import (
	"encoding/binary"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strconv"
	"testing"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/tcp"
	"haven/membership/peers"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

const manyConnections = 100_000

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// newOwner returns a Tracker that serves an address on lo, to which there are n real connections. Their clients are
// gone, and the sockets wait in the queues of listeners. So they need no descriptors.
func newOwner(b *testing.B, n int) *Tracker {
	namespace.Need(b)
	lo, err := netlink.LinkByName("lo")
	must(b, err)
	must(b, netlink.LinkSetUp(lo))
	address := [4]byte{127, 0, 0, 1}

	const perListener = 4000 // below the default of net.core.somaxconn
	var server unix.Sockaddr
	for i := range n {
		if i%perListener == 0 {
			listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: address[:]})
			must(b, err)
			b.Cleanup(func() { listener.Close() })
			server = &unix.SockaddrInet4{Addr: address, Port: listener.Addr().(*net.TCPAddr).Port}
		}
		var client unix.SockaddrInet4
		binary.BigEndian.PutUint32(client.Addr[:], 127<<24|1<<16+uint32(i))
		client.Port = 1024 + i*7919%30000
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
		must(b, err)
		must(b, unix.Bind(fd, &client))
		must(b, unix.Connect(fd, server))
		must(b, unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, 1)) // so that the close sends nothing
		must(b, unix.Close(fd))
	}

	t := New(Options{Log: slog.New(slog.DiscardHandler)})
	b.Cleanup(t.kernel.close)
	t.scan(phases{netip.AddrFrom4(address): running})
	if len(t.open) != n {
		b.Fatalf("%d of %d connections are listed", len(t.open), n)
	}
	return t
}

// measure runs the benchmark's loop, and also reports the CPU time of the process, which a busy machine affects less.
func measure(b *testing.B, f func()) {
	cpuTime := func() int64 {
		var ts unix.Timespec
		must(b, unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &ts))
		return ts.Nano()
	}
	b.ReportAllocs()
	began := cpuTime()
	for b.Loop() {
		f()
	}
	b.ReportMetric(float64(cpuTime()-began)/1e6/float64(b.N), "cpu-ms/op")
}

// BenchmarkIdle is what an owner does each second while no connection is opened or closed.
func BenchmarkIdle(b *testing.B) {
	measure(b, func() {
		_, err := tcp.ReadCounters()
		must(b, err)
	})
}

// BenchmarkScan is what an owner does after a change, at most once a second and for 5 % of the time.
func BenchmarkScan(b *testing.B) {
	for _, n := range []int{10, manyConnections} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			t := newOwner(b, n)
			measure(b, func() { t.scan(t.phases) })
			b.ReportMetric(float64(cap(t.listed))*float64(unsafe.Sizeof(key{})), "list-bytes")
		})
	}
}

// BenchmarkUpdate is the work of both nodes when a thousand of the connections have been replaced.
func BenchmarkUpdate(b *testing.B) {
	setOf := func(first int) set {
		var keys []key
		for _, c := range clients(first, manyConnections) {
			keys = append(keys, keyOf(c))
		}
		return newSet(keys)
	}
	sent, listed := setOf(0), setOf(1000)
	standby := New(Options{})
	standby.peers["n1"] = &peer{instance: "n1", listed: sent}
	u := update{From: "n1", To: standby.instance}
	size := 0
	measure(b, func() {
		var added, removed set
		u.Number++
		removed, u.Removed = sent.without(listed).encode(maxUpdateSize)
		added, u.Added = listed.without(sent).encode(maxUpdateSize)
		arg := peers.JSON(u)
		if reply := serve(b.Context(), standby, "n1", arg); reply.Code != 0 {
			b.Fatal(reply.Text)
		}
		sent, listed, size = sent.without(removed).with(added), sent, len(arg)
	})
	b.ReportMetric(float64(size), "update-bytes")
}

// BenchmarkRound sends a tickle ACK for each connection. Its CPU time includes that of the clients' kernel.
func BenchmarkRound(b *testing.B) {
	t := newOwner(b, manyConnections)
	measure(b, func() { must(b, t.tickleOnce(b.Context(), t.open, 0)) })
	b.ReportMetric(float64(manyConnections*b.N)/b.Elapsed().Seconds(), "packets/s")
}

// BenchmarkManyGroups is the work for a status in which one of a thousand groups on this node has changed.
func BenchmarkManyGroups(b *testing.B) {
	var c config.Cluster
	var s api.Status
	for i := range 1000 {
		address, _ := config.ParseWord(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}).String())
		c.Groups = append(c.Groups, config.Group{Name: strconv.Itoa(i), Resources: []config.Resource{address}})
		s.Groups = append(s.Groups, api.GroupStatus{Name: strconv.Itoa(i), Owner: "n1"})
	}
	t := New(Options{Log: slog.New(slog.DiscardHandler)})
	defer t.kernel.close()
	measure(b, func() {
		s.Groups[0].Owner, s.Groups[1].Owner = "", "n1"
		s.Groups[0], s.Groups[1] = s.Groups[1], s.Groups[0]
		t.followGroups(b.Context(), phasesOf("n1", &s, &c))
	})
}
