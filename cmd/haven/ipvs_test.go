package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/director/status"
)

// pool is a director with every kind of server. Each call makes a new one.
func pool() status.Director {
	server := func(address string, state status.ServerState, weight, configured, active int) status.Server {
		return status.Server{Address: netip.MustParseAddrPort(address), Forward: config.ForwardRoute, State: state, Since: now3am - 200*minute,
			InTable: true, Weight: weight, Configured: configured, Active: active, Inactive: 3 * active,
			Traffic: &status.Traffic{Connections: 40_000, PerSecond: float64(active) * 1.25}}
	}
	web := status.Service{Virtual: config.Virtual{Protocol: "tcp", Address: netip.MustParseAddrPort("10.0.0.100:80")}, Scheduler: "wrr",
		Persistence: 300, Weight: 1, Quorum: 1, Fallback: "10.0.0.77:80",
		Traffic: &status.Traffic{Connections: 120_000, PerSecond: 15, BytesInPS: 4_000, BytesOutPS: 3_400_000},
		Servers: []status.Server{server("10.0.0.21:80", status.ServerUp, 1, 1, 12), server("10.0.0.22:80", status.ServerDown, 0, 2, 0),
			server("10.0.0.23:80", status.ServerUp, 0, 1, 2), server("10.0.0.24:80", status.ServerUp, 0, 1, 0),
			server("10.0.0.25:80", status.ServerUnproven, 0, 1, 0)}}
	web.Servers[1].Reason, web.Servers[1].Since = "connect: connection refused", now3am-5*minute
	web.Servers[2].Ordered, web.Servers[2].OrderedBy, web.Servers[2].OrderedAt = "drain", "alice", now3am-10*minute
	x := &web.Servers[3]
	x.InTable, x.Traffic, x.Inactive = false, nil, 0
	x.Ordered, x.OrderedBy, x.OrderedAt = "disable", "bob as root", now3am-20*minute
	web.Servers[4].InTable, web.Servers[4].Traffic, web.Servers[4].Since = false, nil, 0
	dns := status.Service{Virtual: config.Virtual{Mark: 7, IPv6: true}, Scheduler: "mh",
		Flags: []string{"fallback", "port"}, OnePacket: true, Quorum: 2, QuorumLost: true,
		Servers: []status.Server{{Address: netip.MustParseAddrPort("[fd00::21]:0"),
			Forward: config.ForwardTunnel, State: status.ServerDown, Since: now3am - minute, Configured: 1,
			InTable: true, Reason: "no answer within 3s", Traffic: &status.Traffic{}}}}
	return status.Director{Name: "www", Group: "web", Resource: "ipvs", Role: status.RoleActive, Services: []status.Service{web, dns},
		Sync: &status.Sync{State: "master", Interface: "eth0", ID: 1}, Repaired: now3am - 90*minute, Drift: "service tcp 10.0.0.100:80 was gone"}
}

// balanced is the office with a director in it.
func balanced() api.Status {
	s := office()
	web := group(&s, "web")
	web.Line = "n1 10.0.0.100/24 ipvs::www"
	web.Resources[1].Name, web.Resources[1].Agent = "ipvs", "ipvs"
	setGroupState(web, "running", "n1")
	return s
}

func directorFixture(t *testing.T, s api.Status, list ...status.Director) *fixture {
	x := newFixture(t, s)
	x.daemon.DirectorsFunc = func() []status.Director { return list }
	return x
}

// without keeps only some servers of a director's first service.
func without(d status.Director, keep ...int) status.Director {
	d.Services = d.Services[:1]
	var servers []status.Server
	for _, i := range keep {
		servers = append(servers, d.Services[0].Servers[i])
	}
	d.Services[0].Servers = servers
	return d
}

func TestIPVSStatus(t *testing.T) {
	mail := without(pool(), 0)
	mail.Name, mail.Group, mail.Resource, mail.Role, mail.Sync, mail.Repaired = "mail", "", "", status.RoleEverywhere, nil, 0
	mail.Services[0].Persistence, mail.Services[0].Fallback, mail.Services[0].Traffic = 0, "", nil
	mail.Trouble = "the kernel has no IPVS: modprobe ip_vs"
	text := directorFixture(t, balanced(), pool(), mail).show(t, "ipvs status", "ipvs status mail", "ipvs status wwww")

	s := balanced()
	s.Node = "n2"
	standby := without(pool(), 0, 1)
	standby.Role, standby.Repaired = status.RoleStandby, 0
	standby.Sync = &status.Sync{State: "off", ID: 1, Trouble: "eth0 is not there"}
	for i := range standby.Services[0].Servers {
		x := &standby.Services[0].Servers[i]
		x.InTable, x.Traffic, x.Weight = false, nil, 0
	}
	standby.Services[0].Traffic = nil
	text += directorFixture(t, s, standby).show(t, "ipvs status")
	nowhere := balanced()
	nowhere.Node = "n2"
	setGroupState(group(&nowhere, "web"), "stopped", "")
	standby.Sync = nil
	text += directorFixture(t, nowhere, standby).show(t, "ipvs status")
	text += directorFixture(t, office()).show(t, "ipvs status", "ipvs status www", "--json ipvs status")
	golden(t, "ipvs", text)

	var r control.DirectorReport
	out, code := directorFixture(t, balanced(), pool(), mail).haven(t, "--json", "ipvs", "status", "www")
	if err := json.Unmarshal([]byte(out), &r); err != nil || code != 0 || r.Node != "n1" ||
		r.Timestamp != now3am || len(r.Directors) != 1 || len(r.Directors[0].Services[0].Servers) != 5 {
		t.Errorf("--json: %d, %v: %s", code, err, out)
	}
}

// haven status sums up a director's servers in one line, and gives the reason for the
// verdict.
func TestStatusOfServers(t *testing.T) {
	fallback := without(pool(), 1, 2)
	fallback.Services[0].FallbackInUse, fallback.Services[0].QuorumLost, fallback.Services[0].Weight = true, true, 0
	nobody := without(pool(), 1)
	nobody.Services[0].QuorumLost, nobody.Services[0].Weight, nobody.Services[0].Fallback = true, 0, ""
	seen := without(pool(), 0, 1)
	seen.Role = status.RoleStandby
	for _, c := range []struct {
		name string
		code int
		node string
		list []status.Director
		hand api.ServerOrders
	}{
		{"servers-up", 0, "n1", []status.Director{without(pool(), 0)}, nil},
		{"servers-ordered", 0, "n1", []status.Director{without(pool(), 0, 2, 3)}, api.ServerOrders{
			{Director: "www", Server: "10.0.0.23:80", Want: api.OrderDrain, By: "alice", Timestamp: now3am - 10*minute},
			{Server: "10.0.0.24", Want: api.OrderDisable, By: "bob as root", Timestamp: now3am - 20*minute},
			{Server: "10.0.0.24:443", Want: api.OrderEnable, By: "bob as root", Timestamp: now3am - 19*minute}}},
		{"servers-down", 1, "n1", []status.Director{without(pool(), 0, 1)}, nil},
		{"servers-fallback", 1, "n1", []status.Director{fallback}, nil},
		{"servers-none", 2, "n1", []status.Director{nobody}, nil},
		{"servers-standby", 1, "n2", []status.Director{seen}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := balanced()
			s.Node, s.ServerOrders = c.node, c.hand
			x := directorFixture(t, s, c.list...)
			golden(t, "status/"+c.name, x.show(t, "status", "status -s"))
			if _, code := x.haven(t, "status", "-s"); code != c.code {
				t.Errorf("status -s ends with %d, want %d", code, c.code)
			}
			if s.Groups[0].Resources[1].Detail != "" {
				t.Errorf("the daemon's own status has been written to: %+v", s.Groups[0].Resources[1])
			}
		})
	}
}

// acting fakes a director on which an order takes effect. Each query returns the next
// state; the last state repeats.
func acting(x *fixture, states ...status.Director) {
	var mu sync.Mutex
	at := 0
	x.daemon.DirectorsFunc = func() []status.Director {
		mu.Lock()
		defer mu.Unlock()
		d := states[at]
		at = min(at+1, len(states)-1)
		return []status.Director{d}
	}
}

// one returns a director with a single server, modified by change.
func one(change func(s *status.Server)) status.Director {
	d := without(pool(), 0)
	change(&d.Services[0].Servers[0])
	return d
}

func TestIPVSOrders(t *testing.T) {
	idle := func(*status.Server) {}
	left := func(n int) func(*status.Server) {
		return func(s *status.Server) {
			s.Ordered, s.Weight, s.Active, s.Inactive = "drain", 0, n, 3
		}
	}
	out := func(s *status.Server) { s.Ordered, s.InTable, s.Weight, s.Active = "disable", false, 0, 0 }
	down := func(s *status.Server) {
		s.State, s.Reason, s.Weight = status.ServerDown, "connect: connection refused", 0
	}
	standby := one(idle)
	standby.Role = status.RoleStandby
	waits := one(out)
	waits.Role, waits.Services[0].Servers[0].Ordered = status.RoleStandby, ""

	var b strings.Builder
	for _, c := range []struct {
		states  []status.Director
		command string
	}{
		{[]status.Director{one(idle)}, "ipvs drain 10.0.0.21:80"},
		{[]status.Director{one(idle)}, "ipvs drain 10.0.0.21 --director www"},
		{[]status.Director{pool()}, "ipvs enable 10.0.0.99"},
		{[]status.Director{one(idle), one(idle), one(left(12)), one(left(12)), one(left(1)), one(left(0))}, "ipvs drain 10.0.0.21:80 --wait"},
		{[]status.Director{one(idle), one(left(12))}, "ipvs drain 10.0.0.21:80 --wait --timeout 100ms"},
		{[]status.Director{one(idle), one(left(12)), one(idle)}, "ipvs drain 10.0.0.21:80 --wait"},
		{[]status.Director{one(idle), one(left(12)), without(pool(), 1)}, "ipvs drain 10.0.0.21:80 --wait"},
		{[]status.Director{one(idle), one(idle), one(out)}, "ipvs disable 10.0.0.21:80 --wait"},
		{[]status.Director{one(out), one(out), one(idle)}, "ipvs enable 10.0.0.21:80 --wait"},
		{[]status.Director{one(out), one(down)}, "ipvs enable 10.0.0.21:80 --wait"},
		{[]status.Director{waits}, "ipvs enable 10.0.0.21:80 --wait"},
		{[]status.Director{standby}, "ipvs drain 10.0.0.21:80 --wait"},
		{[]status.Director{standby}, "ipvs drain 10.0.0.29:80 --wait"},
		{[]status.Director{one(idle), one(left(12)), one(left(0))}, "--json ipvs drain 10.0.0.21:80 --wait"},
	} {
		x := newFixture(t, balanced())
		acting(x, c.states...)
		x.daemon.OrderFunc = func(_ context.Context, o api.Order) (api.OrderResult, error) {
			return api.OrderResult{
				Text:  fmt.Sprintf("%s %s%s: it is stored", o.Verb, o.Server, strings.TrimSuffix(" in "+o.Director, " in ")),
				Index: 300,
			}, nil
		}
		b.WriteString(x.show(t, c.command))
	}
	golden(t, "ipvs-orders", b.String())
}
