package ipvs_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"haven/agents/ipvs/director/ipvs"
	"haven/agents/ipvs/director/ipvs/ipvstest"
	"haven/config"
)

func virtual(protocol, address string) config.Virtual {
	return config.Virtual{Protocol: protocol, Address: netip.MustParseAddrPort(address)}
}

// service builds a TCP service. A server is written "10.0.0.21:80 2". The default weight
// is 1.
func service(address, scheduler string, servers ...string) ipvs.Service {
	s := ipvs.Service{Virtual: virtual("tcp", address), Scheduler: scheduler}
	for _, text := range servers {
		a, w, ok := strings.Cut(text, " ")
		r := ipvs.Server{Address: netip.MustParseAddrPort(a), Forward: config.ForwardRoute, Weight: 1}
		if ok {
			r.Weight = int(w[0] - '0')
		}
		s.Servers = append(s.Servers, r)
	}
	return s
}

// nat switches all servers of a service to NAT forwarding.
func nat(s ipvs.Service) ipvs.Service {
	for i := range s.Servers {
		s.Servers[i].Forward = config.ForwardNAT
	}
	return s
}

func with(s ipvs.Service, f func(*ipvs.Service)) ipvs.Service {
	f(&s)
	return s
}

// Each case gives two tables, their difference as text, and the expected kernel calls.
func TestFromTo(t *testing.T) {
	web := service("10.0.0.100:80", "rr", "10.0.0.21:80", "10.0.0.22:80")
	other := service("10.0.0.200:80", "wlc", "10.0.0.31:80")
	mark := ipvs.Service{Mark: 7, IPv6: true, Scheduler: "rr", Servers: []ipvs.Server{
		{Address: netip.MustParseAddrPort("[2001:db8::21]:0"), Forward: config.ForwardRoute, Weight: 1}}}
	for _, c := range []struct {
		name       string
		have, want []ipvs.Service
		mine       []config.Virtual
		words      string
		calls      string
	}{
		{name: "nothing to do", have: []ipvs.Service{web}, want: []ipvs.Service{web}},
		{
			name: "from nothing", want: []ipvs.Service{web},
			words: `tcp 10.0.0.100:80 is missing
				tcp 10.0.0.100:80: server 10.0.0.21:80 is missing
				tcp 10.0.0.100:80: server 10.0.0.22:80 is missing`,
			calls: `add service tcp 10.0.0.100:80
				add server tcp 10.0.0.100:80 10.0.0.21:80
				add server tcp 10.0.0.100:80 10.0.0.22:80`,
		},
		{
			name: "every server is replaced: the new ones come first",
			have: []ipvs.Service{web}, want: []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.23:80", "10.0.0.24:80")},
			words: `tcp 10.0.0.100:80: server 10.0.0.23:80 is missing
				tcp 10.0.0.100:80: server 10.0.0.24:80 is missing
				tcp 10.0.0.100:80: server 10.0.0.21:80 is present but not configured
				tcp 10.0.0.100:80: server 10.0.0.22:80 is present but not configured`,
			calls: `add server tcp 10.0.0.100:80 10.0.0.23:80
				add server tcp 10.0.0.100:80 10.0.0.24:80
				delete server tcp 10.0.0.100:80 10.0.0.21:80
				delete server tcp 10.0.0.100:80 10.0.0.22:80`,
		},
		{
			name: "one weight is raised before the other is lowered",
			have: []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80 1", "10.0.0.22:80 0")},
			want: []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80 0", "10.0.0.22:80 1")},
			words: `tcp 10.0.0.100:80: server 10.0.0.22:80 has weight 0 instead of 1
				tcp 10.0.0.100:80: server 10.0.0.21:80 has weight 1 instead of 0`,
			calls: `update server tcp 10.0.0.100:80 10.0.0.22:80
				update server tcp 10.0.0.100:80 10.0.0.21:80`,
		},
		{
			name: "a service is changed in place", have: []ipvs.Service{web},
			want: []ipvs.Service{with(web, func(s *ipvs.Service) {
				s.Scheduler, s.Flags, s.Persistence, s.Bits, s.OnePacket = "mh", []string{"port"}, 300, 24, true
			})},
			words: "tcp 10.0.0.100:80 has scheduler rr instead of mh, flags none instead of port, persistence off instead of 300 s, " +
				"persistence bits 32 instead of 24, one-packet false instead of true",
			calls: `update service tcp 10.0.0.100:80`,
		},
		{
			name: "a server is changed in place", have: []ipvs.Service{nat(service("10.0.0.100:80", "rr", "10.0.0.21:80"))},
			want: []ipvs.Service{with(service("10.0.0.100:80", "rr", "10.0.0.21:80 2"), func(s *ipvs.Service) {
				s.Servers[0].Upper, s.Servers[0].Lower = 100, 50
			})},
			words: "tcp 10.0.0.100:80: server 10.0.0.21:80 has forward nat instead of dr, weight 1 instead of 2, upper threshold 0 instead of 100, " +
				"lower threshold 0 instead of 50",
			calls: `update server tcp 10.0.0.100:80 10.0.0.21:80`,
		},
		{
			name: "own services are deleted, foreign ones stay", have: []ipvs.Service{web, other, mark},
			want: nil, mine: []config.Virtual{web.Virtual, mark.Virtual, mark.Virtual, virtual("udp", "10.0.0.100:53")},
			words: `tcp 10.0.0.100:80 is present but not configured
				fwmark 7 ipv6 is present but not configured`,
			calls: `delete service tcp 10.0.0.100:80
				delete service fwmark 7 ipv6`,
		},
		{
			name: "a mark of the other family is another service", have: []ipvs.Service{mark},
			want: []ipvs.Service{mark, {Mark: 7, Scheduler: "rr"}}, mine: []config.Virtual{mark.Virtual},
			words: `fwmark 7 is missing`,
			calls: `add service fwmark 7`,
		},
		{
			name: "direct routing uses the service's port", have: []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:80")},
			want: []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:0")},
		},
		{
			name: "a directly routed server with another port is replaced", have: []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:8080")},
			want: []ipvs.Service{service("10.0.0.100:80", "rr", "10.0.0.21:0")},
			words: `tcp 10.0.0.100:80: server 10.0.0.21:80 is missing
				tcp 10.0.0.100:80: server 10.0.0.21:8080 is present but not configured`,
			calls: `add server tcp 10.0.0.100:80 10.0.0.21:80
				delete server tcp 10.0.0.100:80 10.0.0.21:8080`,
		},
		{
			name: "NAT has ports of its own", have: []ipvs.Service{nat(service("10.0.0.100:80", "rr", "10.0.0.21:80"))},
			want: []ipvs.Service{nat(service("10.0.0.100:80", "rr", "10.0.0.21:8080", "10.0.0.22:0"))},
			words: `tcp 10.0.0.100:80: server 10.0.0.21:8080 is missing
				tcp 10.0.0.100:80: server 10.0.0.22:80 is missing
				tcp 10.0.0.100:80: server 10.0.0.21:80 is present but not configured`,
			calls: `add server tcp 10.0.0.100:80 10.0.0.21:8080
				add server tcp 10.0.0.100:80 10.0.0.22:80
				delete server tcp 10.0.0.100:80 10.0.0.21:80`,
		},
		{
			name: "bits are ignored without persistence", have: []ipvs.Service{service("10.0.0.100:80", "rr")},
			want: []ipvs.Service{with(service("10.0.0.100:80", "rr"), func(s *ipvs.Service) { s.Bits = 24 })},
		},
		{
			name: "flags by other names", have: []ipvs.Service{
				with(service("10.0.0.100:80", "sh"), func(s *ipvs.Service) { s.Flags = []string{"fallback", "port"} }),
			},
			want: []ipvs.Service{with(service("10.0.0.100:80", "sh"), func(s *ipvs.Service) { s.Flags = []string{"flag-2", "flag-1"} })},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := &ipvstest.Kernel{}
			k.Set(c.have...)
			table := ipvs.New(k)
			have, err := k.List(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			drift := ipvs.Changes(ipvs.Diff(have, c.want, c.mine...))
			wantLines(t, "words", strings.Split(drift.String(), "\n"), c.words)
			done, err := table.Apply(t.Context(), c.want, c.mine)
			if err != nil {
				t.Fatal(err)
			}
			wantLines(t, "done", strings.Split(done.String(), "\n"), c.words)
			wantLines(t, "calls", k.Calls(), c.calls)
			if done, err = table.Apply(t.Context(), c.want, c.mine); err != nil || len(done) > 0 {
				t.Errorf("second Apply: %v, %v", done, err)
			}
		})
	}
}

func wantLines(t *testing.T, what string, got []string, want string) {
	t.Helper()
	clean := func(lines []string) []string {
		var list []string
		for _, l := range lines {
			if l = strings.TrimSpace(l); l != "" {
				list = append(list, l)
			}
		}
		return list
	}
	got = clean(got)
	if w := clean(strings.Split(want, "\n")); !slices.Equal(got, w) {
		t.Errorf("%s: got\n\t%s\nwant\n\t%s", what, strings.Join(got, "\n\t"), strings.Join(w, "\n\t"))
	}
}
