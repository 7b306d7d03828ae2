package health

import (
	"net/netip"
	"strings"
	"testing"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/config"
	"haven/problem"
)

// served is a director of group web with servers in these states.
func served(role status.Role, states ...status.ServerState) status.Director {
	v := status.Service{Virtual: config.Virtual{Protocol: "tcp", Address: netip.MustParseAddrPort("10.0.0.100:80")}, Quorum: 1}
	for i, state := range states {
		s := status.Server{Address: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(21 + i)}), 80), State: state}
		if state == status.ServerDown {
			s.Reason = "refused"
		} else {
			v.Weight++
		}
		v.Servers = append(v.Servers, s)
	}
	return status.Director{Name: "www", Group: "web", Resource: "ipvs", Role: role, Services: []status.Service{v}}
}

// The verdict names a down server only once. A drained server is no fault. Only the node
// with the IPVS table reports that a service has no server.
func TestAssessDirectors(t *testing.T) {
	up, down, unproven := status.ServerUp, status.ServerDown, status.ServerUnproven
	overridden := func(d status.Director, which int, verb string) status.Director {
		d.Services[0].Servers[which].Override = verb
		return d
	}
	lost := func(d status.Director) status.Director {
		d.Services[0].QuorumLost = true
		if len(d.Services[0].Servers) > 1 {
			d.Services[0].Weight, d.Services[0].Quorum = 1, 2
		}
		return d
	}
	twice := func(d status.Director) status.Director {
		d.Services = append(d.Services, d.Services[0])
		return d
	}
	for _, c := range []struct {
		name  string
		d     status.Director
		level problem.Level
		texts string
	}{
		{"all up", served(status.RoleActive, up, up), problem.OK, ""},
		{"no result yet", served(status.RoleStandby, unproven), problem.OK, ""},
		{"one down", served(status.RoleActive, up, down), problem.Warn, "director www has 1 of 2 servers down: 10.0.0.22:80: refused"},
		{"in two services", twice(served(status.RoleActive, up, down)), problem.Warn, "director www has 1 of 2 servers down: 10.0.0.22:80: refused"},
		{"many down", served(status.RoleActive, down, down, down, down, down, up), problem.Warn,
			"director www has 5 of 6 servers down: 10.0.0.21:80: refused; 10.0.0.22:80: refused; 10.0.0.23:80: refused; and 2 more"},
		{"drained", overridden(served(status.RoleActive, up, down), 1, "drain"), problem.OK, ""},
		{"no server available", lost(served(status.RoleActive, down)), problem.Crit,
			"director www has no server available for tcp 10.0.0.100:80: " +
				"0 of 1 servers up, 1 down | director www has 1 of 1 servers down: 10.0.0.21:80: refused"},
		{"all drained, and a quorum of two", lost(overridden(served(status.RoleActive, up, up), 0, "drain")), problem.Crit,
			"director www has no server available for tcp 10.0.0.100:80: 1 of 2 servers up, 1 drained; their weight is 1, below the quorum of 2"},
		{"on a standby node", lost(served(status.RoleStandby, down)), problem.Warn,
			"director www has 1 of 1 servers down, as seen from n1: 10.0.0.21:80: refused"},
		{"trouble", status.Director{Name: "www", Role: status.RoleActive, Error: "no IPVS", Sync: &status.Sync{Error: "no eth0"}}, problem.Warn,
			"director www has an error on n1: no IPVS | director www is not synchronizing connections on n1: no eth0"},
	} {
		h := Assess(api.Status{Node: "n1", Coordinator: "n1", Index: 40, Quorum: true}, nil, c.d)
		var texts []string
		for _, p := range Merge(h.Problems) {
			texts = append(texts, p.OneLine())
			if p.Fix != "haven ipvs status www" {
				t.Errorf("%s: do %q", c.name, p.Fix)
			}
		}
		if got := strings.Join(texts, " | "); h.Level != c.level || got != c.texts {
			t.Errorf("%s: %v %q, want %v %q", c.name, h.Level, got, c.level, c.texts)
		}
	}
}
