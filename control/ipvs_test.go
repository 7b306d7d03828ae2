package control_test

import (
	"context"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"haven/cluster"
	"haven/config"
	"haven/control"
	"haven/control/controltest"
	"haven/director/status"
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

func TestDirectors(t *testing.T) {
	s := healthy()
	s.Groups[0].Resources = append(s.Groups[0].Resources, cluster.ResourceStatus{Name: "ipvs", State: "running", Detail: "two services"})
	d := controltest.New(s)
	client := dial(t, controltest.Serve(t, d, control.NewJournal(10)))
	r, err := client.Directors(t.Context())
	if err != nil || r.Node != "n1" || r.Directors == nil || len(r.Directors) != 0 || r.Wall != controltest.Now.UnixMilli() {
		t.Errorf("without directors: %+v, %v", r, err)
	}
	want := served(status.RoleActive, status.ServerUp, status.ServerDown)
	d.DirectorsFunc = func() []status.Director { return []status.Director{want} }
	if r, err = client.Directors(t.Context()); err != nil || !reflect.DeepEqual(r.Directors, []status.Director{want}) {
		t.Errorf("the directors changed in transit: %+v, %v", r.Directors, err)
	}
	// The summary appears beside the director's resource. The daemon's own status is not
	// modified.
	report, err := client.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := report.Groups[0].Resources[1].Detail; got != "two services; www: 1 of 2 servers up, 1 down" {
		t.Errorf("the detail is %q", got)
	}
	if got := d.Status().Groups[0].Resources[1].Detail; got != "two services" {
		t.Errorf("the daemon's own detail is now %q", got)
	}
}

func TestOrdersAboutServers(t *testing.T) {
	d := controltest.New(healthy())
	var got cluster.Order
	var result cluster.OrderResult
	d.OrderFunc = func(_ context.Context, o cluster.Order) (cluster.OrderResult, error) {
		got = o
		return result, nil
	}
	client := dial(t, controltest.Serve(t, d, control.NewJournal(10)))
	for _, verb := range []cluster.Verb{cluster.OrderDrain, cluster.OrderDisable, cluster.OrderEnable} {
		result = cluster.OrderResult{Text: "10.0.0.21 is it", Index: 40}
		o := cluster.Order{Verb: verb, Server: "10.0.0.21", Director: "www"}
		r, err := client.Order(t.Context(), o)
		if err != nil || r.Text != "10.0.0.21 is it" || got.Verb != verb || got.Server != "10.0.0.21" || got.Director != "www" || got.By == "" {
			t.Errorf("%s: %+v, %v; the daemon is given %+v", verb, r, err, got)
		}
		// The order is complete once it is stored, so Wait returns at once.
		if w, err := client.Wait(t.Context(), o, r); err != nil || w.Code != 0 || w.Text != r.Text {
			t.Errorf("%s --wait: %+v, %v", verb, w, err)
		}
	}
	if got := control.Undo(cluster.Order{Verb: cluster.OrderDrain, Server: "10.0.0.21", Director: "www"}, cluster.OrderResult{}); got != "haven ipvs enable 10.0.0.21 --director www" {
		t.Errorf("drain is undone by %q", got)
	}
	if got := control.Undo(cluster.Order{Verb: cluster.OrderDisable, Server: "10.0.0.21:80"}, cluster.OrderResult{}); got != "haven ipvs enable 10.0.0.21:80" {
		t.Errorf("disable is undone by %q", got)
	}
}

// The verdict names a down server only once. A drained server is no fault. Only the node
// with the IPVS table reports that a service has no server.
func TestAssessDirectors(t *testing.T) {
	up, down, unproven := status.ServerUp, status.ServerDown, status.ServerUnproven
	ordered := func(d status.Director, which int, verb string) status.Director {
		d.Services[0].Servers[which].Ordered = verb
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
		level control.Level
		texts string
	}{
		{"all up", served(status.RoleActive, up, up), control.OK, ""},
		{"no result yet", served(status.RoleStandby, unproven), control.OK, ""},
		{"one down", served(status.RoleActive, up, down), control.Warn, "director www: 1 of 2 servers down: 10.0.0.22:80 (refused)"},
		{"in two services", twice(served(status.RoleActive, up, down)), control.Warn, "director www: 1 of 2 servers down: 10.0.0.22:80 (refused)"},
		{"many down", served(status.RoleActive, down, down, down, down, down, up), control.Warn,
			"director www: 5 of 6 servers down: 10.0.0.21:80 (refused), 10.0.0.22:80 (refused), 10.0.0.23:80 (refused), 2 more"},
		{"drained", ordered(served(status.RoleActive, up, down), 1, "drain"), control.OK, ""},
		{"no server available", lost(served(status.RoleActive, down)), control.Crit,
			"director www: no server is available for tcp 10.0.0.100:80: 0 of 1 servers up, 1 down | director www: 1 of 1 servers down: 10.0.0.21:80 (refused)"},
		{"all drained, and a quorum of two", lost(ordered(served(status.RoleActive, up, up), 0, "drain")), control.Crit,
			"director www: no server is available for tcp 10.0.0.100:80: 1 of 2 servers up, 1 drained; their weight is 1, below the quorum of 2"},
		{"on a standby node", lost(served(status.RoleStandby, down)), control.Warn, "director www: 1 of 1 servers down, as n1 sees them: 10.0.0.21:80 (refused)"},
		{"trouble", status.Director{Name: "www", Role: status.RoleActive, Trouble: "no IPVS", Sync: &status.Sync{Trouble: "no eth0"}}, control.Warn,
			"director www on n1: no IPVS | director www on n1: connections are not synchronised: no eth0"},
	} {
		h := control.Assess(healthy(), nil, c.d)
		var texts []string
		for _, p := range h.Problems {
			texts = append(texts, p.Text)
			if p.Do != "haven ipvs status www" {
				t.Errorf("%s: do %q", c.name, p.Do)
			}
		}
		if got := strings.Join(texts, " | "); h.Level != c.level || got != c.texts {
			t.Errorf("%s: %v %q, want %v %q", c.name, h.Level, got, c.level, c.texts)
		}
	}
}
