package ipvs_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"haven/agents/ipvs/director/ipvs"
	"haven/config"
	"haven/test/support/machine"
)

// ipvsVariable names the environment variable that turns skips into failures. Set it where the
// kernel is known to have IPVS.
const ipvsVariable = "HAVEN_TEST_IPVS"

// namespace creates a network namespace with lo up and returns its path. IPVS needs real
// root, so a user namespace does not work.
func namespace(t *testing.T) string {
	t.Helper()
	if os.Getenv(ipvsVariable) == "" {
		machine.Require(t, machine.Root)
	}
	type result struct {
		file string
		err  error
	}
	made := make(chan result)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		err := unix.Unshare(unix.CLONE_NEWNET)
		if err == nil {
			if lo, lerr := netlink.LinkByName("lo"); lerr == nil {
				err = netlink.LinkSetUp(lo)
			}
		}
		made <- result{fmt.Sprintf("/proc/self/task/%d/ns/net", unix.Gettid()), err}
		// Keep the namespace until the process exits. The kernel takes seconds to destroy
		// one that has connections, and blocks other tests' calls meanwhile.
		select {}
	}()
	r := <-made
	if r.err != nil {
		skip(t, "make a network namespace: %v", r.err)
	}
	return r.file
}

func skip(t *testing.T, format string, args ...any) {
	t.Helper()
	if os.Getenv(ipvsVariable) != "" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}

// system is the real kernel's table, empty, in a namespace of its own.
func system(t *testing.T) (*ipvs.System, string) {
	t.Helper()
	ns := namespace(t)
	k := ipvs.NewSystem(ipvs.Options{Namespace: ns})
	t.Cleanup(k.Close)
	if list, err := k.List(t.Context()); err != nil {
		skip(t, "%v", err)
	} else if len(list) > 0 {
		t.Fatalf("a new namespace has services: %v", list)
	}
	return k, ns
}

// Every option of a service and its servers reaches the kernel unchanged. A second Apply
// changes nothing.
func TestRealEverything(t *testing.T) {
	k, _ := system(t)
	var want []ipvs.Service
	var mine []config.Virtual
	port := 1000
	add := func(s ipvs.Service) {
		want = append(want, s)
		mine = append(mine, s.Virtual)
	}
	six := func(s ipvs.Service) ipvs.Service {
		s.Virtual.Address = netip.AddrPortFrom(netip.MustParseAddr("2001:db8::100"), s.Virtual.Address.Port())
		s.Servers = nil
		for i, f := range []config.Forward{config.ForwardRoute, config.ForwardNAT, config.ForwardTunnel} {
			a := netip.AddrPortFrom(netip.MustParseAddr("2001:db8::21").Next(), uint16(8080+i))
			for range i {
				a = netip.AddrPortFrom(a.Addr().Next(), a.Port())
			}
			s.Servers = append(s.Servers, ipvs.Server{Address: a, Forward: f, Weight: i})
		}
		return s
	}
	for _, scheduler := range []string{"rr", "wrr", "lc", "wlc", "lblc", "lblcr", "dh", "sh", "mh", "sed", "nq", "fo", "ovf"} {
		for _, protocol := range []string{"tcp", "udp", "sctp"} {
			port++
			s := service(fmt.Sprintf("10.0.0.100:%d", port), scheduler, "10.0.0.21:0", "10.0.0.22:0 0", "10.0.0.23:0 9")
			s.Protocol = protocol
			s.Servers[1].Forward, s.Servers[2].Forward = config.ForwardNAT, config.ForwardTunnel
			s.Servers[0].Weight, s.Servers[0].Upper, s.Servers[0].Lower = 65535, 1<<31-1, 1
			s.OnePacket = protocol == "udp"
			if scheduler == "sh" || scheduler == "mh" {
				s.Flags = [][]string{{"fallback"}, {"port"}, {"fallback", "flag-3", "port"}}[port%3]
			}
			add(s)
			add(six(s))
		}
	}
	for i, bits := range []int{0, 1, 8, 24, 31, 32} {
		port++
		add(with(service(fmt.Sprintf("10.0.0.100:%d", port), "rr"), func(s *ipvs.Service) { s.Persistence, s.Bits = uint32(i+1)*100, bits }))
		add(with(six(service(fmt.Sprintf("10.0.0.100:%d", port), "rr")), func(s *ipvs.Service) { s.Persistence, s.Bits = 360, 4*bits }))
	}
	add(with(service("10.0.0.100:0", "rr", "10.0.0.21:0"), func(s *ipvs.Service) { s.Persistence = 50 }))
	for _, v6 := range []bool{false, true} {
		a := "10.0.0.21:0"
		if v6 {
			a = "[2001:db8::21]:0"
		}
		add(ipvs.Service{Mark: 4_000_000_000, IPv6: v6, Scheduler: "wlc", Servers: []ipvs.Server{
			{Address: netip.MustParseAddrPort(a), Forward: config.ForwardRoute, Weight: 1}}})
	}

	table := ipvs.New(k)
	done, err := table.Apply(t.Context(), want, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d services, %d changes", len(want), len(done))
	list, err := table.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got := byVirtual(list)
	for _, s := range want {
		n := s.Normalize()
		if d := cmp.Diff(n, got[n.Virtual], comparers); d != "" {
			t.Errorf("%s is not as wanted:\n%s", s.Virtual, d)
		}
	}
	if done, err := table.Apply(t.Context(), want, mine); err != nil || len(done) > 0 {
		t.Errorf("second Apply: %v\n%s", err, done)
	}
	if done, err := table.Apply(t.Context(), nil, mine); err != nil || len(done) != len(want) {
		t.Errorf("deleting all services: %d changes, %v", len(done), err)
	}
	if list, err := table.List(t.Context()); err != nil || len(list) > 0 {
		t.Errorf("left: %v, %v", list, err)
	}
}

// Apply takes the real kernel from any table to any other, and keeps foreign services.
func TestRealAnything(t *testing.T) {
	k, _ := system(t)
	table := ipvs.New(k)
	var all []config.Virtual
	clear := func() {
		list, err := k.List(context.Background())
		for _, s := range list {
			err = errors.Join(err, k.DeleteService(context.Background(), s.Virtual))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		clear()
		have, want := drawTable(t, "have"), drawTable(t, "want")
		if _, err := table.Apply(context.Background(), have, all); err != nil {
			t.Fatal(err)
		}
		var mine []config.Virtual
		foreign := map[config.Virtual]ipvs.Service{}
		for _, s := range have {
			s = s.Normalize()
			if rapid.Bool().Draw(t, "mine") {
				mine = append(mine, s.Virtual)
			} else {
				foreign[s.Virtual] = s
			}
		}
		if _, err := table.Apply(context.Background(), want, mine); err != nil {
			t.Fatal(err)
		}
		list, err := k.List(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range want {
			foreign[s.Normalize().Virtual] = s.Normalize()
		}
		if d := cmp.Diff(foreign, byVirtual(list), comparers); d != "" {
			t.Fatalf("the table is not as wanted:\n%s", d)
		}
	})
}

// The real kernel returns the same errors as ipvstest.Kernel.
func TestRealAnswers(t *testing.T) {
	k, ns := system(t)
	ctx := t.Context()
	web := service("10.0.0.100:80", "rr")
	server := ipvs.Server{Address: netip.MustParseAddrPort("10.0.0.21:80"), Forward: config.ForwardNAT, Weight: 1}
	wantIs := func(what string, err, target error) {
		t.Helper()
		if target == nil && err != nil || !errors.Is(err, target) {
			t.Errorf("%s: got %v, want %v", what, err, target)
		}
	}
	wantIs("update no service", k.UpdateService(ctx, web), ipvs.ErrMissing)
	wantIs("delete no service", k.DeleteService(ctx, web.Virtual), ipvs.ErrMissing)
	wantIs("add a server to no service", k.AddServer(ctx, web.Virtual, server), ipvs.ErrMissing)
	wantIs("add", k.AddService(ctx, web), nil)
	wantIs("add twice", k.AddService(ctx, web), ipvs.ErrExists)
	wantIs("update no server", k.UpdateServer(ctx, web.Virtual, server), ipvs.ErrMissing)
	wantIs("delete no server", k.DeleteServer(ctx, web.Virtual, server.Address), ipvs.ErrMissing)
	wantIs("add server", k.AddServer(ctx, web.Virtual, server), nil)
	wantIs("add server twice", k.AddServer(ctx, web.Virtual, server), ipvs.ErrExists)
	wantIs("a lower threshold above", k.UpdateServer(ctx, web.Virtual, altered(server, func(r *ipvs.Server) { r.Lower = 1 })), unix.ERANGE)
	wantIs("a negative weight", k.UpdateServer(ctx, web.Virtual, altered(server, func(r *ipvs.Server) { r.Weight = -1 })), unix.ERANGE)
	// Direct routing cannot change the port, but the kernel accepts a different one.
	odd := ipvs.Server{Address: netip.MustParseAddrPort("10.0.0.22:8080"), Forward: config.ForwardRoute, Weight: 1}
	wantIs("direct routing with a port of its own", k.AddServer(ctx, web.Virtual, odd), nil)
	list, err := k.List(ctx)
	if err != nil || len(list) != 1 || !slices.ContainsFunc(list[0].Servers, func(r ipvs.Server) bool { return r.Address == odd.Address }) {
		t.Errorf("listed: %v, %v", list, err)
	}
	// Apply can replace such a server.
	if _, err := ipvs.New(k).Apply(ctx, []ipvs.Service{service("10.0.0.100:80", "wlc", "10.0.0.22:0")}, nil); err != nil {
		t.Error(err)
	}
	err = k.AddService(ctx, service("10.0.0.100:81", "none-such"))
	var missing *ipvs.MissingError
	if !errors.As(err, &missing) || missing.Module != "ip_vs_none-such" {
		t.Errorf("a scheduler that is not there: got %v", err)
	}
	err = k.UpdateService(ctx, service("10.0.0.100:80", "none-such"))
	if !errors.As(err, &missing) || missing.Module != "ip_vs_none-such" {
		t.Errorf("a scheduler that is not there: got %v", err)
	}
	// Another namespace has a table of its own.
	other := ipvs.NewSystem(ipvs.Options{Namespace: namespace(t)})
	defer other.Close()
	if list, err := other.List(ctx); err != nil || len(list) > 0 {
		t.Errorf("another namespace has %v, %v", list, err)
	}
	again := ipvs.NewSystem(ipvs.Options{Namespace: ns})
	defer again.Close()
	if list, err := again.List(ctx); err != nil || len(list) != 1 {
		t.Errorf("another handle lists %v, %v", list, err)
	}
}

func altered(r ipvs.Server, f func(*ipvs.Server)) ipvs.Server {
	f(&r)
	return r
}

// An open connection stays with its server while the service is reconfigured.
func TestRealTraffic(t *testing.T) {
	k, ns := system(t)
	// Clients, director and servers all use the namespace's lo, with NAT forwarding.
	inside(t, ns, func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		for _, a := range []string{"10.9.9.100/32", "10.9.9.21/32", "10.9.9.22/32"} {
			addr, err := netlink.ParseAddr(a)
			if err != nil {
				return err
			}
			if err := netlink.AddrAdd(lo, addr); err != nil {
				return err
			}
		}
		return nil
	})
	for _, a := range []string{"10.9.9.21:8080", "10.9.9.22:8080"} {
		var l net.Listener
		inside(t, ns, func() (err error) { l, err = net.Listen("tcp", a); return err })
		t.Cleanup(func() { l.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go func() { // reply to each byte with the server's address
					defer c.Close()
					b := make([]byte, 1)
					for {
						if _, err := c.Read(b); err != nil {
							return
						}
						if _, err := c.Write([]byte(a + "\n")); err != nil {
							return
						}
					}
				}()
			}
		}()
	}
	table := ipvs.New(k)
	apply := func(s ipvs.Service) {
		t.Helper()
		if _, err := table.Apply(t.Context(), []ipvs.Service{s}, nil); err != nil {
			t.Fatal(err)
		}
	}
	base := nat(service("10.9.9.100:80", "rr", "10.9.9.21:8080", "10.9.9.22:8080"))
	apply(base)
	dial := func() net.Conn {
		t.Helper()
		var c net.Conn
		inside(t, ns, func() (err error) { c, err = net.Dial("tcp", "10.9.9.100:80"); return err })
		t.Cleanup(func() { c.Close() })
		return c
	}
	ask := func(c net.Conn) string {
		t.Helper()
		if _, err := c.Write([]byte("?")); err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 64)
		n, err := c.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(b[:n]))
	}
	count := map[string]int{}
	for range 20 {
		count[ask(dial())]++
	}
	if count["10.9.9.21:8080"] != 10 || count["10.9.9.22:8080"] != 10 {
		t.Errorf("rr gave %v, want 10 each", count)
	}
	held := dial()
	first := ask(held)
	for _, change := range []func(*ipvs.Service){
		func(s *ipvs.Service) { s.Scheduler = "wlc" },
		func(s *ipvs.Service) { s.Persistence, s.Bits = 300, 24 },
		func(s *ipvs.Service) { s.Scheduler, s.Flags = "mh", []string{"port"} },
		func(s *ipvs.Service) {
			s.Servers = slices.Clone(s.Servers)
			s.Servers[0].Weight, s.Servers[1].Weight = 0, 0
		},
		func(s *ipvs.Service) {
			s.Servers = slices.Clone(s.Servers)
			s.Servers[0].Upper, s.Servers[1].Weight = 1000, 7
		},
		func(*ipvs.Service) {},
	} {
		s := base
		change(&s)
		apply(s)
		if got := ask(held); got != first {
			t.Errorf("the held connection went from %s to %s", first, got)
		}
	}
	quiet := base
	quiet.Servers = slices.Clone(base.Servers)
	quiet.Servers[0].Weight = 0
	apply(quiet)
	for range 10 {
		if got := ask(dial()); got != "10.9.9.22:8080" {
			t.Errorf("a new connection went to %s, whose weight is 0", got)
		}
	}
	// The kernel updates the counters every two seconds.
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		list, err := table.List(t.Context())
		if err != nil || len(list) != 1 {
			t.Fatalf("listed: %v, %v", list, err)
		}
		if s := list[0]; s.Stats.Connections == 31 && s.Stats.BytesIn > 0 && s.Servers[1].Active >= 10 && s.Servers[1].Stats.Connections >= 20 {
			return
		} else if time.Now().After(end) {
			t.Fatalf("counted: %+v %+v", s.Stats, s.Servers)
		}
	}
}

// inside runs f in the namespace.
func inside(t *testing.T, ns string, f func() error) {
	t.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked
		fd, err := unix.Open(ns, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == nil {
			err = unix.Setns(fd, unix.CLONE_NEWNET)
			unix.Close(fd)
		}
		if err == nil {
			err = f()
		}
		done <- err
	}()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func TestRealSync(t *testing.T) {
	k, ns := system(t)
	inside(t, ns, func() error {
		v := netlink.NewVeth(netlink.LinkAttrs{Name: "v0"})
		v.PeerName = "v1"
		if err := netlink.LinkAdd(v); err != nil {
			return err
		}
		for i, name := range []string{"v0", "v1"} {
			l, err := netlink.LinkByName(name)
			if err != nil {
				return err
			}
			a, err := netlink.ParseAddr(fmt.Sprintf("10.8.8.%d/24", i+1))
			if err != nil {
				return err
			}
			if err := errors.Join(netlink.AddrAdd(l, a), netlink.LinkSetUp(l)); err != nil {
				return err
			}
		}
		return nil
	})
	table := ipvs.New(k)
	v0, v1, other := &ipvs.Daemon{Interface: "v0", ID: 1}, &ipvs.Daemon{Interface: "v1", ID: 1}, &ipvs.Daemon{Interface: "v0", ID: 255}
	for _, want := range []ipvs.Sync{{Backup: v0}, {Backup: v0}, {Master: v0}, {Master: v0, Backup: v0}, {Master: v1, Backup: v0}, {Master: other}, {}} {
		if err := table.SetSync(t.Context(), want); err != nil {
			t.Fatalf("%s: %v", want, err)
		}
		if got, err := k.Daemons(t.Context()); err != nil || got.String() != want.String() {
			t.Fatalf("got %s, %v, want %s", got, err, want)
		}
	}
	if err := k.StopDaemon(t.Context(), ipvs.Master); !errors.Is(err, ipvs.ErrMissing) {
		t.Errorf("stop of a daemon that is not running: got %v", err)
	}
	if err := k.StartDaemon(t.Context(), ipvs.Master, *v0); err != nil {
		t.Fatal(err)
	}
	if err := k.StartDaemon(t.Context(), ipvs.Master, *v1); !errors.Is(err, ipvs.ErrExists) {
		t.Errorf("start a second one: got %v", err)
	}
	if err := ipvs.New(k).SetSync(t.Context(), ipvs.Sync{}); err != nil {
		t.Error(err)
	}
	if got, err := k.Daemons(t.Context()); err != nil || got.Master == nil {
		t.Errorf("a foreign sync daemon was stopped: %s, %v", got, err)
	}
	if err := k.StopDaemon(t.Context(), ipvs.Master); err != nil {
		t.Error(err)
	}
	// The kernel does not acknowledge the stop of a sync daemon that has not run yet.
	for range 50 {
		if err := errors.Join(k.StartDaemon(t.Context(), ipvs.Master, *v0), k.StopDaemon(t.Context(), ipvs.Master)); err != nil {
			t.Fatal(err)
		}
	}
	err := k.StartDaemon(t.Context(), ipvs.Backup, ipvs.Daemon{Interface: "v9", ID: 1})
	if err == nil || !strings.Contains(err.Error(), "no interface v9") {
		t.Errorf("an interface that is not there: got %v", err)
	}
}

// List correctly reads a table that ipvsadm created (test/scenarios/ipvs-table.txt).
func TestRealForeign(t *testing.T) {
	k := ipvs.NewSystem(ipvs.Options{})
	defer k.Close()
	list, err := k.List(t.Context())
	if err != nil {
		skip(t, "%v", err)
	}
	if len(list) == 0 {
		t.Skip("nothing is in the table of this namespace: see test/scenarios/ipvs-table.txt")
	}
	want := []ipvs.Service{{
		Virtual: virtual("tcp", "10.77.1.100:80"), Scheduler: "mh", Flags: []string{"port"}, Persistence: 300, Bits: 24,
		Servers: []ipvs.Server{{Address: netip.MustParseAddrPort("10.77.1.21:80"), Forward: config.ForwardRoute, Weight: 3, Upper: 100, Lower: 50}},
	}}
	if d := cmp.Diff(want, list, comparers); d != "" {
		t.Errorf("List differs (-want +got):\n%s", d)
	}
}

// If ip_vs is reloaded under a running daemon, moby/ipvs keeps the old netlink family ID.
// Calls must then fail with a clear error. The test affects the whole machine, so it runs
// only on request.
func TestRealReload(t *testing.T) {
	if os.Getenv(ipvsVariable) != "reload" {
		t.Skipf("unloads the kernel's IPVS: only with %s=reload", ipvsVariable)
	}
	command := func(words ...string) error {
		out, err := exec.Command(words[0], words[1:]...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%v: %w: %s", words, err, out)
		}
		return nil
	}
	k := ipvs.NewSystem(ipvs.Options{})
	defer k.Close()
	if _, err := k.List(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := command("sh", "-c", "ipvsadm -C; rmmod $(lsmod | grep -o '^ip_vs_[a-z]*') 2>/dev/null; rmmod ip_vs"); err != nil {
		t.Fatal(err)
	}
	// The kernel reloads the module on the next IPVS request.
	if list, err := k.List(t.Context()); err == nil || !strings.Contains(err.Error(), "restart havend") {
		t.Errorf("loaded again: got %v, %v", list, err)
	}
	if err := k.AddService(t.Context(), service("10.0.0.100:80", "rr")); err == nil || !strings.Contains(err.Error(), "restart havend") {
		t.Errorf("loaded again: got %v", err)
	}
}
