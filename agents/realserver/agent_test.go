package realserver

import (
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"haven/agents"
	"haven/agents/address"
	"haven/agents/internal/agentstest"
	"haven/agents/internal/realserver"
	"haven/config"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) { os.Exit(namespace.Main(m)) }

func TestAddresses(t *testing.T) {
	args := func(words ...string) config.Resource { return config.Resource{Agent: "realserver", Args: words} }
	ip := func(v string) config.Resource {
		return config.Resource{Agent: "realserver", Params: map[string]string{"ip": v}}
	}
	for _, c := range []struct {
		r           config.Resource
		want, wrong string
	}{
		{r: args("172.16.3.76"), want: "172.16.3.76"},
		{r: args("10.0.0.2", "10.0.0.1/32"), want: "10.0.0.1 10.0.0.2"},
		{r: args("2001:db8", "100"), want: "2001:db8::100"}, // cut at its "::"
		{r: args("10.0.0.1", "2001:db8", "100", "2001:db8", "1:2", "10.0.0.2"), want: "10.0.0.1 10.0.0.2 2001:db8::100 2001:db8::1:2"},
		{r: args("2001:db8", ""), want: "2001:db8::"},
		{r: ip("10.0.0.1, 10.0.0.2 2001:db8::1"), want: "10.0.0.1 10.0.0.2 2001:db8::1"},
		{r: args(), wrong: "write realserver::10.0.0.100"},
		{r: ip(" "), wrong: "no address is given"},
		{r: args("10.0.0.1", "10.0.0.1"), wrong: "given twice"},
		{r: args("10.0.0.1/24"), wrong: "write 10.0.0.1"},
		{r: args("eth0"), wrong: "is not an IP address"},
		{r: args("10.0.0.1", "start"), wrong: `"start" is not an IP address`},
		{r: config.Resource{Args: []string{"10.0.0.1"}, Params: map[string]string{"ip": "10.0.0.2"}}, wrong: "given twice, in the line"},
		{r: config.Resource{Params: map[string]string{"nic": "eth0"}}, wrong: `unknown parameter "nic"`},
		{r: args(slices.Collect(func(yield func(string) bool) {
			for i := range config.MaxLoopbackAddresses + 1 {
				if !yield(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}).String()) {
					return
				}
			}
		})...), wrong: "more than 256"},
	} {
		addrs, err := config.LoopbackAddresses(c.r)
		var words []string
		for _, a := range addrs {
			words = append(words, a.String())
		}
		got := strings.Join(words, " ")
		switch {
		case c.wrong == "" && (err != nil || got != c.want):
			t.Errorf("%v: got %s, %v; want %s", c.r, got, err, c.want)
		case c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)):
			t.Errorf("%v: got %s, %v; want an error with %q", c.r, got, err, c.wrong)
		}
	}
}

func FuzzAddresses(f *testing.F) {
	for _, s := range []string{"172.16.3.76", "2001:db8::100", "10.0.0.1::2001:db8::100::10.0.0.2", "::::", "::1", "10.0.0.1/32::"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, line string) {
		addrs, err := config.LoopbackAddresses(config.Resource{Args: strings.Split(line, "::")})
		if err != nil {
			return
		}
		var words []string
		for _, a := range addrs {
			words = append(words, strings.Split(a.String(), "::")...)
		}
		if again, err := config.LoopbackAddresses(config.Resource{Args: words}); err != nil || !slices.Equal(again, addrs) {
			t.Errorf("%q is %v, written %q, read back as %v, %v", line, addrs, words, again, err)
		}
	})
}

func TestVerify(t *testing.T) {
	here := config.Resource{Name: "realserver", Agent: "realserver", Args: []string{"10.0.0.100"}}
	ip := config.Resource{Name: "ip", Agent: "IPaddr2", Args: []string{"10.0.0.100/24"}, Address: true}
	lvs := ip
	lvs.Params = map[string]string{"lvs_support": "true"}
	for _, c := range []struct {
		list []config.Resource
		want string
	}{
		{[]config.Resource{here, ip}, ""},
		{[]config.Resource{here}, "add IPaddr::10.0.0.100 after it"},
		{[]config.Resource{ip, here}, "write realserver::10.0.0.100 before it"},
		{[]config.Resource{here, lvs}, "use only one"},
	} {
		i := slices.IndexFunc(c.list, func(r config.Resource) bool { return r.Agent == "realserver" })
		got := strings.Join(agentstest.Warnings(t, &Agent{}, nil, &config.Group{Resources: c.list}, i), "\n")
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%v: got %q, want %q", c.list, got, c.want)
		}
	}

	table := config.Cluster{
		Directors: []config.Director{{Name: "www", Virtual: []config.Virtual{{Address: netip.MustParseAddrPort("10.0.0.100:80"), Protocol: "tcp"}}}},
	}
	for _, everywhere := range []bool{false, true} {
		table.Directors[0].Everywhere = everywhere
		for _, doubts := range [][]string{
			agentstest.Warnings(t, &Agent{}, &table, &config.Group{Resources: []config.Resource{here, ip}}, 0),
			agentstest.Warnings(t, address.New(), &table, &config.Group{Resources: []config.Resource{lvs}}, 0),
		} {
			if got := strings.Join(doubts, "\n"); strings.Contains(got, "[ipvs.www] has everywhere = true") != everywhere {
				t.Errorf("everywhere = %v: %q", everywhere, got)
			}
		}
		if got := agentstest.Warnings(t, address.New(), &table, &config.Group{Resources: []config.Resource{ip}}, 0); len(got) > 0 {
			t.Errorf("an address that is not on lo: %q", got)
		}
	}
}

// node is a network namespace with the two agents of a director's line.
type node struct {
	t     *testing.T
	self  *Agent
	ip    *address.Agent
	other *namespace.Host
}

var vip = netip.MustParseAddr("10.9.0.100")

func newNode(t *testing.T) *node {
	t.Helper()
	namespace.Need(t)
	n := &node{t: t, other: namespace.NewHost(t)}
	namespace.Connect(t, "v0", []string{"10.9.0.1/24"}, n.other, "v1", []string{"10.9.0.2/24"})
	namespace.Configure(t, "lo", nil)
	n.restart(filepath.Join(t.TempDir(), "run"))
	t.Cleanup(func() { // the next test has the same namespace
		if _, err := n.self.Host.Release(n.call().Key()); err != nil {
			t.Error(err)
		}
		n.wantPlaces()
		n.wantIgnore("0")
	})
	return n
}

// restart gives the node new agents, as a new daemon has them.
func (n *node) restart(dir string) {
	n.self = &Agent{Host: &realserver.Host{Dir: dir}}
	n.ip = address.New()
	n.ip.Loopback = n.self.Host
}

func (n *node) call() *agents.Call {
	return &agents.Call{
		Group: "lvs", Resource: config.Resource{Name: "realserver", Agent: "realserver", Args: []string{vip.String()}},
		Log: slog.New(slog.DiscardHandler),
	}
}

func (n *node) address(params ...string) *agents.Call {
	c := &agents.Call{Group: "lvs", Resource: config.Resource{Name: "IPaddr", Agent: "IPaddr", Params: map[string]string{"ip": vip.String()}},
		Uncontested: true, Log: slog.New(slog.DiscardHandler), Lifetime: func() (time.Duration, error) { return time.Minute, nil }}
	for i := 0; i < len(params); i += 2 {
		c.Resource.Params[params[i]] = params[i+1]
	}
	return c
}

func (n *node) want(state agents.Outcome, r agents.Report, reason string) {
	n.t.Helper()
	if r.Outcome != state || !strings.Contains(r.Reason, reason) {
		n.t.Fatalf("got %s (%s), want %s (%s)", r.Outcome, r.Reason, state, reason)
	}
}

func (n *node) wantPlaces(places ...string) {
	n.t.Helper()
	if got, err := realserver.Interfaces(vip); err != nil || !slices.Equal(got, places) {
		n.t.Fatalf("%s is on %v, want %v (%v)", vip, got, places, err)
	}
}

func (n *node) wantIgnore(value string) {
	n.t.Helper()
	b, err := os.ReadFile("/proc/sys/net/ipv4/conf/all/arp_ignore")
	if got := strings.TrimSpace(string(b)); err != nil || got != value {
		n.t.Errorf("arp_ignore is %q, want %q (%v)", got, value, err)
	}
}

// TestLine goes through a node's life with the line
// realserver::VIP IPaddr::VIP.
func TestLine(t *testing.T) {
	n := newNode(t)
	ctx := t.Context()
	probe := n.call()
	probe.Purpose = agents.Probe
	n.want(agents.Undetectable, n.self.Monitor(ctx, probe), "") // after a boot
	if err := n.self.Standby(ctx, n.call()); err != nil {
		t.Fatal(err)
	}
	n.wantPlaces("lo")
	n.wantIgnore("1")
	n.want(agents.Undetectable, n.self.Monitor(ctx, n.call()), "")
	n.want(agents.Stopped, n.ip.Monitor(ctx, n.address()), "")

	n.want(agents.Running, n.self.Start(ctx, n.call()), "") // the director
	n.wantPlaces()
	n.want(agents.Running, n.ip.Start(ctx, n.address()), "")
	n.wantPlaces("v0")
	n.want(agents.Running, n.self.Start(ctx, n.call()), "")
	n.want(agents.Running, n.self.Monitor(ctx, n.call()), "")

	n.restart(n.self.Host.Dir) // a new daemon
	n.want(agents.Running, n.self.Monitor(ctx, probe), "")
	namespace.Configure(t, "lo", []string{"10.9.0.100/32"})
	n.want(agents.Failed, n.self.Monitor(ctx, n.call()), "10.9.0.100 is back on lo")
	n.want(agents.Running, n.self.Start(ctx, n.call()), "")
	n.wantPlaces("v0")

	n.want(agents.Stopped, n.ip.Stop(ctx, n.address()), "") // a real server again
	n.want(agents.Stopped, n.self.Stop(ctx, n.call()), "")
	n.want(agents.Stopped, n.self.Stop(ctx, n.call()), "")
	n.wantPlaces("lo")
	n.want(agents.Undetectable, n.self.Monitor(ctx, probe), "")

	if err := n.self.Retire(ctx, n.call()); err != nil {
		t.Fatal(err)
	}
	n.wantPlaces()
	n.wantIgnore("0")
}

// TestSupport does the same with one resource, an address with lvs_support.
func TestSupport(t *testing.T) {
	n := newNode(t)
	ctx := t.Context()
	c := n.address("lvs_support", "true")
	if n.ip.HasStandby(n.address().Resource) || !n.ip.HasStandby(c.Resource) {
		t.Fatal("only an address with lvs_support does something where it does not run")
	}
	n.want(agents.Stopped, n.ip.Monitor(ctx, c), "")
	for range 2 {
		if err := n.ip.Standby(ctx, c); err != nil {
			t.Fatal(err)
		}
		n.wantPlaces("lo")
	}
	n.want(agents.Stopped, n.ip.Monitor(ctx, c), "")
	n.want(agents.Running, n.ip.Start(ctx, c), "")
	n.wantPlaces("v0")
	n.want(agents.Running, n.ip.Start(ctx, c), "")
	n.want(agents.Running, n.ip.Monitor(ctx, c), "")
	for _, armed := range n.ip.Arm(ctx, []config.Resource{c.Resource}, c.Lifetime, true) {
		if armed.Err != nil || armed.Fixed != "" {
			t.Errorf("armed: %+v", armed)
		}
	}
	n.wantPlaces("v0")
	n.want(agents.Stopped, n.ip.Stop(ctx, c), "")
	n.wantPlaces("lo")
	n.want(agents.Stopped, n.ip.Stop(ctx, c), "")
	if err := n.ip.Retire(ctx, c); err != nil {
		t.Fatal(err)
	}
	n.wantPlaces()
	n.wantIgnore("0")
}

// TestSupportIPv6: the same with an IPv6 address, which needs no settings, asked
// by the neighbour's kernel.
func TestSupportIPv6(t *testing.T) {
	n := newNode(t)
	ctx := t.Context()
	namespace.Configure(t, "v0", []string{"2001:db8::1/64"})
	namespace.Await(t, "v0")
	n.other.Do(func() { namespace.Configure(t, "v1", []string{"2001:db8::2/64"}); namespace.Await(t, "v1") })
	six := netip.MustParseAddr("2001:db8::100")
	c := n.address("lvs_support", "yes")
	c.Resource.Params["ip"] = six.String()
	places := func(want ...string) {
		t.Helper()
		if got, err := realserver.Interfaces(six); err != nil || !slices.Equal(got, want) {
			t.Fatalf("it is on %v, want %v (%v)", got, want, err)
		}
	}
	reached := func(within time.Duration) (err error) {
		l, err := net.Listen("tcp", "[2001:db8::100]:0")
		if err != nil {
			return err
		}
		defer l.Close()
		n.other.Do(func() {
			var conn net.Conn
			if conn, err = net.DialTimeout("tcp", l.Addr().String(), within); err == nil {
				conn.Close()
			}
		})
		return err
	}
	if err := n.ip.Standby(ctx, c); err != nil {
		t.Fatal(err)
	}
	places("lo")
	n.wantIgnore("0")
	if err := reached(time.Second); err == nil {
		t.Error("a real server answers for it")
	}
	for range 2 { // there and back
		c.Uncontested = false
		n.want(agents.Running, n.ip.Start(ctx, c), "")
		places("v0")
		// While the cable is new a packet is lost now and then, and TCP sends it
		// again only after a second.
		if err := reached(10 * time.Second); err != nil {
			t.Error(err)
		}
		n.want(agents.Stopped, n.ip.Stop(ctx, c), "")
		places("lo")
	}
	if err := n.ip.Retire(ctx, c); err != nil {
		t.Fatal(err)
	}
	places()
}

// TestDaemonDies: the kernel takes the address from the interface; nothing is on
// lo until the next daemon has found it stopped.
func TestDaemonDies(t *testing.T) {
	n := newNode(t)
	ctx := t.Context()
	c := n.address("lvs_support", "true")
	c.Lifetime = func() (time.Duration, error) { return time.Second, nil }
	n.want(agents.Running, n.ip.Start(ctx, c), "")
	n.restart(n.self.Host.Dir)
	for end := time.Now().Add(5 * time.Second); n.ip.Monitor(ctx, c).Outcome != agents.Stopped; <-time.After(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the address does not expire")
		}
	}
	n.wantPlaces()
	if err := n.ip.Standby(ctx, c); err != nil {
		t.Fatal(err)
	}
	n.wantPlaces("lo")
	if err := n.ip.Retire(ctx, c); err != nil {
		t.Fatal(err)
	}
}

// TestContested: the probe for a duplicate hears the other director with the
// settings as they are, and the address stays on lo.
func TestContested(t *testing.T) {
	n := newNode(t)
	n.other.Do(func() { namespace.Configure(t, "v1", []string{"10.9.0.100/32"}) })
	c := n.address("lvs_support", "true", "cidr_netmask", "24", "nic", "v0")
	c.Uncontested = false
	if err := n.ip.Standby(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	// The answer has ten milliseconds to come: a busy machine may miss them.
	r := n.ip.Start(t.Context(), c)
	for tries := 1; r.Outcome == agents.Running && tries < 20; tries++ {
		n.want(agents.Stopped, n.ip.Stop(t.Context(), c), "")
		r = n.ip.Start(t.Context(), c)
	}
	n.want(agents.Contested, r, "duplicate address, in use by")
	n.wantPlaces("lo")
	if err := n.ip.Retire(t.Context(), c); err != nil {
		t.Fatal(err)
	}
}

// TestAnnounced: the neighbour accepts the announcement of a director whose
// settings are those of a real server, and reaches it.
func TestAnnounced(t *testing.T) {
	n := newNode(t)
	c := n.address("lvs_support", "true")
	if err := n.ip.Standby(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	n.other.Do(func() {
		l, err := netlink.LinkByName("v1")
		if err != nil {
			t.Error(err)
			return
		}
		wrong, _ := net.ParseMAC("02:00:00:00:00:01")
		if err := netlink.NeighSet(&netlink.Neigh{LinkIndex: l.Attrs().Index, IP: vip.AsSlice(), HardwareAddr: wrong, State: netlink.NUD_STALE}); err != nil {
			t.Error(err)
		}
	})
	n.want(agents.Running, n.ip.Start(t.Context(), c), "")
	l, err := net.Listen("tcp", "10.9.0.100:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	n.other.Do(func() {
		conn, err := net.DialTimeout("tcp", l.Addr().String(), 3*time.Second)
		if err != nil {
			t.Error(err)
			return
		}
		conn.Close()
	})
	n.want(agents.Stopped, n.ip.Stop(t.Context(), c), "")
	if err := n.ip.Retire(t.Context(), c); err != nil {
		t.Fatal(err)
	}
}

// TestStopWithoutLoopback: this node is no director any more, whatever becomes of
// lo, and a stop that failed would have it fenced.
func TestStopWithoutLoopback(t *testing.T) {
	n := newNode(t)
	n.want(agents.Running, n.self.Start(t.Context(), n.call()), "")
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	if err := netlink.LinkSetDown(lo); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = netlink.LinkSetUp(lo) }()
	r := n.self.Stop(t.Context(), n.call())
	n.want(agents.Stopped, r, "interface lo is down: ip link set lo up")
}
