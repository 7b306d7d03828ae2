package ipvs_test

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"haven/agents/ipvs/director/ipvs"
	"haven/agents/ipvs/director/ipvs/ipvstest"
	"haven/config"
)

var comparers = cmp.Options{
	cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b }),
	cmp.Comparer(func(a, b []string) bool { return slices.Equal(a, b) }),
	cmp.Comparer(func(a, b []ipvs.Server) bool { return slices.Equal(a, b) }),
}

func drawTable(t *rapid.T, label string) []ipvs.Service {
	return rapid.SliceOfNDistinct(rapid.Custom(func(t *rapid.T) ipvs.Service { return ipvs.DrawService(t, label) }), 0, 4,
		func(s ipvs.Service) config.Virtual { return s.Normalize().Virtual }).Draw(t, label)
}

func byVirtual(list []ipvs.Service) map[config.Virtual]ipvs.Service {
	m := map[config.Virtual]ipvs.Service{}
	for _, s := range list {
		m[s.Normalize().Virtual] = s
	}
	return m
}

func serves(s ipvs.Service) bool {
	return slices.ContainsFunc(s.Servers, func(r ipvs.Server) bool { return r.Weight > 0 })
}

// From any table, Apply reaches any wanted table without touching foreign services. A
// service that has a usable server before and after has one at every step. Entries that
// stay are updated in place.
func TestApplyAnything(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		have, want := drawTable(t, "have"), drawTable(t, "want")
		for i := range have { // ipvsadm also fills in the ports
			have[i] = have[i].Normalize()
		}
		var mine []config.Virtual
		for _, s := range have {
			if rapid.Bool().Draw(t, "mine") {
				mine = append(mine, s.Virtual)
			}
		}
		k := &ipvstest.Kernel{}
		k.Set(have...)
		wanted, before := byVirtual(want), byVirtual(have)
		k.After = func(call string, v config.Virtual, server netip.AddrPort) {
			w, isWanted := wanted[v]
			if !isWanted && (call != "delete service" || !slices.Contains(mine, v)) {
				t.Fatalf("%s %s: the service is foreign", call, v)
			}
			if isWanted && call == "delete service" {
				t.Fatalf("%s %s: it is wanted", call, v)
			}
			stays := func(s ipvs.Service) bool {
				return slices.ContainsFunc(s.Servers, func(r ipvs.Server) bool { return r.Address == server })
			}
			if call == "delete server" && stays(w.Normalize()) {
				t.Fatalf("%s %s %s: it is wanted", call, v, server)
			}
			if old, ok := before[v]; ok && serves(old) && serves(w) && !serves(byVirtual(k.Services())[v]) {
				t.Fatalf("%s %s %s: no usable server is left", call, v, server)
			}
		}
		table := ipvs.New(k)
		if _, err := table.Apply(context.Background(), want, mine); err != nil {
			t.Fatal(err)
		}
		end := byVirtual(k.Services())
		for v, s := range wanted {
			if d := cmp.Diff(s.Normalize(), end[v].Normalize(), comparers); d != "" {
				t.Fatalf("%s is not as wanted:\n%s", v, d)
			}
		}
		for v, s := range before {
			if _, isWanted := wanted[v]; isWanted {
				continue
			}
			left, there := end[v]
			if own := slices.Contains(mine, v); own == there {
				t.Fatalf("%s: own service %v, still present %v", v, own, there)
			} else if !own {
				if d := cmp.Diff(s, left, comparers); d != "" {
					t.Fatalf("%s is foreign and was changed:\n%s", v, d)
				}
			}
		}
		k.Calls()
		if done, err := table.Apply(context.Background(), want, mine); err != nil || len(done) > 0 || len(k.Calls()) > 0 {
			t.Fatalf("second Apply: %v, %v", done, err)
		}
	})
}

// A service that has a usable server, and should keep one, does so whichever call fails.
// Once calls succeed again, Apply reaches the wanted table.
func TestApplyWithFailures(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		have, want := drawTable(t, "have"), drawTable(t, "want")
		for i := range have {
			have[i] = have[i].Normalize()
		}
		k := &ipvstest.Kernel{}
		k.Set(have...)
		wanted, before := byVirtual(want), byVirtual(have)
		failing := true
		broken := errors.New("the kernel is out of memory")
		k.Before = func(call string, v config.Virtual, server netip.AddrPort) error {
			if failing && rapid.IntRange(0, 2).Draw(t, "fails") == 0 {
				return broken
			}
			return nil
		}
		k.After = func(call string, v config.Virtual, server netip.AddrPort) {
			if old, ok := before[v]; ok && serves(old) && serves(wanted[v]) && !serves(byVirtual(k.Services())[v]) {
				t.Fatalf("%s %s %s: no usable server is left", call, v, server)
			}
		}
		table := ipvs.New(k)
		if _, err := table.Apply(context.Background(), want, nil); err != nil && !errors.Is(err, broken) {
			t.Fatal(err)
		}
		failing = false
		if _, err := table.Apply(context.Background(), want, nil); err != nil {
			t.Fatal(err)
		}
		if left := ipvs.Diff(k.Services(), want); len(left) > 0 {
			t.Fatalf("the table is not as wanted: %v", left)
		}
	})
}

// After a failed call, a service keeps its last usable server, unless the wanted service
// has none.
func TestApplyAfterAFailure(t *testing.T) {
	for _, c := range []struct {
		name       string
		have, want []ipvs.Service
		fails      string
		calls      string // of the first pass
	}{
		{"adding the new server fails", []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80", "10.0.0.22:80")},
			[]ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.23:80")}, "add server",
			"delete server tcp 10.0.0.100:80 10.0.0.21:80"},
		{"raising a weight from 0 fails", []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80", "10.0.0.22:80 0")},
			[]ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80 0", "10.0.0.22:80")}, "update server", ""},
		{"no usable server is wanted", []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80")},
			[]ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.22:80 0")}, "add server",
			"delete server tcp 10.0.0.100:80 10.0.0.21:80"},
		{"no service, no servers", nil, []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80")}, "add service", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := &ipvstest.Kernel{}
			k.Set(c.have...)
			broken := errors.New("out of memory")
			tried := map[string]bool{}
			k.Before = func(call string, v config.Virtual, server netip.AddrPort) error {
				tried[call] = true
				if call == c.fails {
					return broken
				}
				return nil
			}
			if _, err := ipvs.New(k).Apply(t.Context(), c.want, nil); !errors.Is(err, broken) {
				t.Errorf("got %v", err)
			}
			wantLines(t, "calls", k.Calls(), c.calls)
			if c.fails == "add service" && tried["add server"] {
				t.Error("a server was added to a service that is not there")
			}
		})
	}
}

func TestApplyWithOutsideChanges(t *testing.T) {
	web := service("10.0.0.100:80", "rr", "10.0.0.21:80")
	k := &ipvstest.Kernel{}
	k.After = func(call string, v config.Virtual, server netip.AddrPort) { k.Set() } // ipvsadm -C
	_, err := ipvs.New(k).Apply(t.Context(), []ipvs.Service{web}, nil)
	if err == nil {
		t.Fatal("Apply succeeded although the table is cleared after each call")
	}
	// Apply corrects a single outside change.
	k = &ipvstest.Kernel{}
	once := false
	k.After = func(call string, v config.Virtual, server netip.AddrPort) {
		if call == "add server" && !once {
			once = true
			k.Set(with(web, func(s *ipvs.Service) { s.Scheduler = "wlc" }))
		}
	}
	done, err := ipvs.New(k).Apply(t.Context(), []ipvs.Service{web}, nil)
	if err != nil {
		t.Fatal(err)
	}
	wantLines(t, "done", strings.Split(done.String(), "\n"), `tcp 10.0.0.100:80 is missing
		tcp 10.0.0.100:80: server 10.0.0.21:80 is missing
		tcp 10.0.0.100:80 has scheduler wlc instead of rr`)
}

// Apply tolerates entries that appear or disappear between its listing and its change.
func TestApplyRaces(t *testing.T) {
	web := service("10.0.0.100:80", "rr", "10.0.0.21:80 2", "10.0.0.22:80")
	for _, c := range []struct {
		name   string
		before []ipvs.Service
		at     string
		then   []ipvs.Service
	}{
		{"the service is there by now", nil, "add service", []ipvs.Service{service("10.0.0.100:80", "wlc")}},
		{"the server is there by now", []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80")}, "add server",
			[]ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80", "10.0.0.22:80 0")}},
		{"the server is gone by now", []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80 0", "10.0.0.22:80")}, "update server",
			[]ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.22:80")}},
		{"the surplus is gone by now", []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80 2", "10.0.0.22:80", "10.0.0.23:80")}, "delete server",
			[]ipvs.Service{web}},
		{"all is gone by now", []ipvs.Service{service("10.0.0.100:80", "wlc", "10.0.0.21:80 2")}, "update service", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := &ipvstest.Kernel{}
			k.Set(c.before...)
			happened := false
			k.Before = func(call string, v config.Virtual, server netip.AddrPort) error {
				if call == c.at && !happened {
					happened = true
					k.Set(c.then...)
				}
				return nil
			}
			if _, err := ipvs.New(k).Apply(t.Context(), []ipvs.Service{web}, nil); err != nil {
				t.Fatal(err)
			}
			if !happened {
				t.Fatalf("%s was never called", c.at)
			}
			if left := ipvs.Diff(k.Services(), []ipvs.Service{web}); len(left) > 0 {
				t.Errorf("the table is not as wanted: %v", left)
			}
		})
	}
}

func TestApplyRefuses(t *testing.T) {
	good := func() ipvs.Service { return service("10.0.0.100:80", "rr", "10.0.0.21:80") }
	for _, c := range []struct {
		want string
		list []ipvs.Service
	}{
		{"tcp 10.0.0.100:80 is defined twice", []ipvs.Service{good(), good()}},
		{`the protocol has to be tcp, udp or sctp, not "icmp"`, []ipvs.Service{with(good(), func(s *ipvs.Service) { s.Protocol = "icmp" })}},
		{"without an address and without a mark", []ipvs.Service{{Scheduler: "rr"}}},
		{`"" is not a scheduler name`, []ipvs.Service{with(good(), func(s *ipvs.Service) { s.Scheduler = "" })}},
		{"prefix of 33 bits", []ipvs.Service{with(good(), func(s *ipvs.Service) { s.Persistence, s.Bits = 1, 33 })}},
		{"server [2001:db8::1]:80 is of the other address family", []ipvs.Service{service("10.0.0.100:80", "rr", "[2001:db8::1]:80")}},
		{"weight 65536 is not between 0 and 65535", []ipvs.Service{with(good(), func(s *ipvs.Service) { s.Servers[0].Weight = 65536 })}},
		{"the upper threshold 2147483648 is above 2147483647", []ipvs.Service{with(good(), func(s *ipvs.Service) { s.Servers[0].Upper = 1 << 31 })}},
		{"the lower threshold 2 is above the upper one 1",
			[]ipvs.Service{with(good(), func(s *ipvs.Service) { s.Servers[0].Upper, s.Servers[0].Lower = 1, 2 })}},
		{"server 10.0.0.21:80 is listed twice", []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80", "10.0.0.21:8080")}},
		{`forward has to be dr, nat or tun, not "local"`, []ipvs.Service{with(good(), func(s *ipvs.Service) { s.Servers[0].Forward = "local" })}},
	} {
		k := &ipvstest.Kernel{}
		mail := service("10.0.0.100:25", "rr")
		done, err := ipvs.New(k).Apply(t.Context(), append(c.list, mail), nil)
		if err == nil || !strings.Contains(err.Error(), c.want) || len(done) != 1 {
			t.Errorf("got %v, %v, want an error with %q", done, err, c.want)
		}
		wantLines(t, "calls", k.Calls(), "add service tcp 10.0.0.100:25")
	}
}

func TestApplyWithoutIPVS(t *testing.T) {
	k := &ipvstest.Kernel{}
	k.Unload(&ipvs.MissingError{Module: "ip_vs", Reason: errors.New("Module ip_vs not found")})
	_, err := ipvs.New(k).Apply(t.Context(), []ipvs.Service{service("10.0.0.100:80", "rr")}, nil)
	var missing *ipvs.MissingError
	if !errors.As(err, &missing) || missing.Module != "ip_vs" {
		t.Fatalf("got %v", err)
	}
	for _, part := range []string{"no IPVS", "Module ip_vs not found", "package"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q is not in: %v", part, err)
		}
	}
}

// The message appears in the first line of haven status, once per node without IPVS.
func TestMissingIsShort(t *testing.T) {
	const remedy = "; it comes with the distribution's kernel package; in a container, load it on the host"
	for _, c := range []struct {
		missing ipvs.MissingError
		want    string
	}{
		{ipvs.MissingError{Module: "ip_vs", Reason: errors.New("modprobe: FATAL: Module ip_vs not found in directory /lib/modules/6.1")},
			"this node's kernel has no IPVS: Module ip_vs not found in directory /lib/modules/6.1" + remedy},
		{ipvs.MissingError{Module: "ip_vs_mh"},
			"this node's kernel has no IPVS scheduler \"mh\": module ip_vs_mh: the module was loaded, but IPVS is not responding" + remedy},
	} {
		if got := c.missing.Error(); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

// A missing scheduler fails only the service that uses it.
func TestApplyWithoutScheduler(t *testing.T) {
	k := &ipvstest.Kernel{Schedulers: []string{"rr"}}
	web, mail := service("10.0.0.100:80", "mh", "10.0.0.21:80"), service("10.0.0.100:25", "rr", "10.0.0.21:25")
	_, err := ipvs.New(k).Apply(t.Context(), []ipvs.Service{web, mail}, nil)
	var missing *ipvs.MissingError
	if !errors.As(err, &missing) || missing.Module != "ip_vs_mh" || !strings.Contains(err.Error(), "tcp 10.0.0.100:80") {
		t.Fatalf("got %v", err)
	}
	var failed ipvs.ServiceErrors
	if !errors.As(err, &failed) || len(failed) != 1 || failed[web.Virtual] == nil {
		t.Errorf("failed services: %v, want only web", failed)
	}
	if left := ipvs.Diff(k.Services(), []ipvs.Service{mail}); len(left) > 0 {
		t.Errorf("mail is not as wanted: %v", left)
	}
}

// Apply waits for a concurrent Apply only until its own deadline.
func TestApplyWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &ipvstest.Kernel{}
		free := make(chan struct{})
		k.Before = func(string, config.Virtual, netip.AddrPort) error { <-free; return nil }
		table := ipvs.New(k)
		first := make(chan error, 1)
		go func() {
			_, err := table.Apply(context.Background(), []ipvs.Service{service("10.0.0.100:80", "rr")}, nil)
			first <- err
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		begin := time.Now()
		if _, err := table.Apply(ctx, nil, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		if d := time.Since(begin); d != 3*time.Second {
			t.Errorf("it waited %s", d)
		}
		close(free)
		if err := <-first; err != nil {
			t.Error(err)
		}
	})
}

func TestSetSync(t *testing.T) {
	eth0, eth1 := &ipvs.Daemon{Interface: "eth0", ID: 1}, &ipvs.Daemon{Interface: "eth1", ID: 1}
	for _, c := range []struct {
		name       string
		have, want ipvs.Sync
		mine       []ipvs.Daemon
		end        ipvs.Sync
		calls      string
	}{
		{name: "nothing"},
		{name: "start", want: ipvs.Sync{Backup: eth0}, end: ipvs.Sync{Backup: eth0}, calls: "start daemon backup eth0 1"},
		{name: "runs already", have: ipvs.Sync{Backup: eth0}, want: ipvs.Sync{Backup: eth0}, end: ipvs.Sync{Backup: eth0}},
		{name: "takeover: the master starts before the backup stops", have: ipvs.Sync{Backup: eth0}, want: ipvs.Sync{Master: eth0}, mine: []ipvs.Daemon{*eth0},
			end: ipvs.Sync{Master: eth0}, calls: "start daemon master eth0 1\nstop daemon backup"},
		{name: "another interface", have: ipvs.Sync{Master: eth1}, want: ipvs.Sync{Master: eth0}, end: ipvs.Sync{Master: eth0},
			calls: "stop daemon master\nstart daemon master eth0 1"},
		{name: "a foreign daemon keeps running", have: ipvs.Sync{Master: eth1, Backup: eth1},
			mine: []ipvs.Daemon{*eth0}, end: ipvs.Sync{Master: eth1, Backup: eth1}},
		{name: "a foreign daemon keeps running beside ours", have: ipvs.Sync{Master: eth1},
			want: ipvs.Sync{Backup: eth0}, end: ipvs.Sync{Master: eth1, Backup: eth0},
			calls: "start daemon backup eth0 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := &ipvstest.Kernel{}
			k.SetDaemons(c.have)
			if err := ipvs.New(k).SetSync(t.Context(), c.want, c.mine...); err != nil {
				t.Fatal(err)
			}
			wantLines(t, "calls", k.Calls(), c.calls)
			if got, _ := k.Daemons(t.Context()); got.String() != c.end.String() {
				t.Errorf("got %s, want %s", got, c.end)
			}
		})
	}
	t.Run("stops the daemons it started", func(t *testing.T) {
		k := &ipvstest.Kernel{}
		table := ipvs.New(k)
		if err := errors.Join(table.SetSync(t.Context(), ipvs.Sync{Master: eth0, Backup: eth0}), table.SetSync(t.Context(), ipvs.Sync{})); err != nil {
			t.Fatal(err)
		}
		if got, _ := k.Daemons(t.Context()); got != (ipvs.Sync{}) {
			t.Errorf("%s still runs", got)
		}
	})
	t.Run("the interface is recreated", func(t *testing.T) {
		k, interfaceState := &ipvstest.Kernel{}, "2 1500 10.0.0.1"
		table := ipvs.New(k)
		table.SetInterfaceState(func(string) string { return interfaceState })
		for _, interfaceState = range []string{interfaceState, interfaceState, "", "7 1500 10.0.0.1", "7 1500 10.0.0.1"} {
			if err := table.SetSync(t.Context(), ipvs.Sync{Master: eth0}); err != nil {
				t.Fatal(err)
			}
		}
		wantLines(t, "calls", k.Calls(), "start daemon master eth0 1\nstop daemon master\nstart daemon master eth0 1")
	})
	t.Run("keeps changing", func(t *testing.T) {
		k := &ipvstest.Kernel{}
		k.After = func(string, config.Virtual, netip.AddrPort) { k.SetDaemons(ipvs.Sync{Master: eth1}) }
		if err := ipvs.New(k).SetSync(t.Context(), ipvs.Sync{Master: eth0}); err == nil {
			t.Error("SetSync succeeded although the daemon runs on another interface")
		}
	})
	t.Run("refused", func(t *testing.T) {
		k := &ipvstest.Kernel{}
		for _, d := range []ipvs.Daemon{{ID: 1}, {Interface: "eth0", ID: 256}, {Interface: "an-interface-too-long", ID: 1}} {
			if err := ipvs.New(k).SetSync(t.Context(), ipvs.Sync{Master: &d}); err == nil {
				t.Errorf("%s was accepted", d)
			}
		}
	})
}
