package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/control"
)

func TestIPVSStatus(t *testing.T) {
	mail := clitest.KeepServers(clitest.Pool(), 0)
	mail.Name, mail.Group, mail.Resource, mail.Role, mail.Sync, mail.Repaired = "mail", "", "", status.RoleEverywhere, nil, 0
	mail.Services[0].Persistence, mail.Services[0].Fallback, mail.Services[0].Traffic = 0, "", nil
	mail.Error = "the kernel has no IPVS: modprobe ip_vs"
	text := clitest.DirectorFixture(t, clitest.Balanced(), clitest.Pool(), mail).Show(t, "ipvs status", "ipvs status mail", "ipvs status wwww")

	s := clitest.Balanced()
	s.Node = "n2"
	standby := clitest.KeepServers(clitest.Pool(), 0, 1)
	standby.Role, standby.Repaired = status.RoleStandby, 0
	standby.Sync = &status.Sync{State: "off", ID: 1, Error: "there is no interface eth0 on this node, or it is down or cannot do multicast"}
	for i := range standby.Services[0].Servers {
		x := &standby.Services[0].Servers[i]
		x.InTable, x.Traffic, x.Weight = false, nil, 0
	}
	standby.Services[0].Traffic = nil
	text += clitest.DirectorFixture(t, s, standby).Show(t, "ipvs status")
	nowhere := clitest.Balanced()
	nowhere.Node = "n2"
	clitest.SetGroupState(clitest.Group(&nowhere, "web"), "stopped", "")
	standby.Sync = nil
	text += clitest.DirectorFixture(t, nowhere, standby).Show(t, "ipvs status")
	text += clitest.DirectorFixture(t, clitest.Office()).Show(t, "ipvs status", "ipvs status www", "--json ipvs status")
	clitest.Golden(t, "ipvs", text)

	var r control.DirectorReport
	out, code := clitest.DirectorFixture(t, clitest.Balanced(), clitest.Pool(), mail).Haven(t, "--json", "ipvs", "status", "www")
	if err := json.Unmarshal([]byte(out), &r); err != nil || code != 0 || r.Node != "n1" ||
		r.Timestamp != clitest.Now3am || len(r.Directors) != 1 || len(r.Directors[0].Services[0].Servers) != 5 {
		t.Errorf("--json: %d, %v: %s", code, err, out)
	}
}

// haven status sums up a director's servers in one line, and gives the reason for the
// verdict.
func TestStatusOfServers(t *testing.T) {
	fallback := clitest.KeepServers(clitest.Pool(), 1, 2)
	fallback.Services[0].FallbackInUse, fallback.Services[0].QuorumLost, fallback.Services[0].Weight = true, true, 0
	nobody := clitest.KeepServers(clitest.Pool(), 1)
	nobody.Services[0].QuorumLost, nobody.Services[0].Weight, nobody.Services[0].Fallback = true, 0, ""
	seen := clitest.KeepServers(clitest.Pool(), 0, 1)
	seen.Role = status.RoleStandby
	for _, c := range []struct {
		name string
		code int
		node string
		list []status.Director
		hand api.ServerOverrides
	}{
		{"servers-up", 0, "n1", []status.Director{clitest.KeepServers(clitest.Pool(), 0)}, nil},
		{"servers-ordered", 0, "n1", []status.Director{clitest.KeepServers(clitest.Pool(), 0, 2, 3)}, api.ServerOverrides{
			{Director: "www", Server: "10.0.0.23:80", Want: api.RequestDrain, By: "alice", Timestamp: clitest.Now3am - 10*clitest.Minute},
			{Server: "10.0.0.24", Want: api.RequestDisable, By: "bob as root", Timestamp: clitest.Now3am - 20*clitest.Minute},
			{Server: "10.0.0.24:443", Want: api.RequestEnable, By: "bob as root", Timestamp: clitest.Now3am - 19*clitest.Minute}}},
		{"servers-down", 1, "n1", []status.Director{clitest.KeepServers(clitest.Pool(), 0, 1)}, nil},
		{"servers-fallback", 1, "n1", []status.Director{fallback}, nil},
		{"servers-none", 2, "n1", []status.Director{nobody}, nil},
		{"servers-standby", 1, "n2", []status.Director{seen}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := clitest.Balanced()
			s.Node, s.ServerOverrides = c.node, c.hand
			x := clitest.DirectorFixture(t, s, c.list...)
			clitest.Golden(t, "status/"+c.name, x.Show(t, "status", "status -s"))
			if _, code := x.Haven(t, "status", "-s"); code != c.code {
				t.Errorf("status -s ends with %d, want %d", code, c.code)
			}
			if s.Groups[0].Resources[1].Detail != "" {
				t.Errorf("the daemon's own status has been written to: %+v", s.Groups[0].Resources[1])
			}
		})
	}
}

// acting fakes a director on which a request takes effect. Each query returns the next
// state; the last state repeats.
func acting(x *clitest.Fixture, states ...status.Director) {
	var mu sync.Mutex
	at := 0
	x.Daemon.DirectorsFunc = func() []status.Director {
		mu.Lock()
		defer mu.Unlock()
		d := states[at]
		at = min(at+1, len(states)-1)
		return []status.Director{d}
	}
}

// one returns a director with a single server, modified by change.
func one(change func(s *status.Server)) status.Director {
	d := clitest.KeepServers(clitest.Pool(), 0)
	change(&d.Services[0].Servers[0])
	return d
}

func TestIPVSRequests(t *testing.T) {
	idle := func(*status.Server) {}
	left := func(n int) func(*status.Server) {
		return func(s *status.Server) {
			s.Override, s.Weight, s.Active, s.Inactive = "drain", 0, n, 3
		}
	}
	out := func(s *status.Server) { s.Override, s.InTable, s.Weight, s.Active = "disable", false, 0, 0 }
	down := func(s *status.Server) {
		s.State, s.Reason, s.Weight = status.ServerDown, "connect: connection refused", 0
	}
	standby := one(idle)
	standby.Role = status.RoleStandby
	waits := one(out)
	waits.Role, waits.Services[0].Servers[0].Override = status.RoleStandby, ""

	var b strings.Builder
	for _, c := range []struct {
		states  []status.Director
		command string
	}{
		{[]status.Director{one(idle)}, "ipvs drain 10.0.0.21:80 --no-wait"},
		{[]status.Director{one(idle)}, "ipvs drain 10.0.0.21 --director www --no-wait"},
		{[]status.Director{clitest.Pool()}, "ipvs enable 10.0.0.99 --no-wait"},
		{[]status.Director{one(idle), one(idle), one(left(12)), one(left(12)), one(left(1)), one(left(0))}, "ipvs drain 10.0.0.21:80"},
		{[]status.Director{one(idle), one(left(12))}, "ipvs drain 10.0.0.21:80 --timeout 15s"},
		{[]status.Director{one(idle), one(left(12)), one(idle)}, "ipvs drain 10.0.0.21:80"},
		{[]status.Director{one(idle), one(left(12)), clitest.KeepServers(clitest.Pool(), 1)}, "ipvs drain 10.0.0.21:80"},
		{[]status.Director{one(idle), one(idle), one(out)}, "ipvs disable 10.0.0.21:80"},
		{[]status.Director{one(out), one(out), one(idle)}, "ipvs enable 10.0.0.21:80"},
		{[]status.Director{one(out), one(down)}, "ipvs enable 10.0.0.21:80"},
		{[]status.Director{waits}, "ipvs enable 10.0.0.21:80"},
		{[]status.Director{standby}, "ipvs drain 10.0.0.21:80"},
		{[]status.Director{standby}, "ipvs drain 10.0.0.29:80"},
		{[]status.Director{one(idle), one(left(12)), one(left(0))}, "--json ipvs drain 10.0.0.21:80"},
	} {
		x := clitest.NewFixture(t, clitest.Balanced())
		if strings.Contains(c.command, "--timeout") {
			x.TimesOutAt = "12 active connections left"
		}
		acting(x, c.states...)
		x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
			return api.RequestResult{
				Text:  fmt.Sprintf("%s %s%s: it is stored", req.Verb, req.Server, strings.TrimSuffix(" in "+req.Director, " in ")),
				Index: 300,
			}, nil
		}
		b.WriteString(x.Show(t, c.command))
	}
	clitest.Golden(t, "ipvs-orders", b.String())
}
