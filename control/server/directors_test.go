package server_test

import (
	"context"
	"net/netip"
	"reflect"
	"testing"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/config"
	"haven/control/controltest"
	"haven/control/goal"
	"haven/control/server"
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
	s.Groups[0].Resources = append(s.Groups[0].Resources, api.ResourceStatus{Name: "ipvs", State: "running", Detail: "two services"})
	d := controltest.New(s)
	client := dial(t, controltest.Serve(t, d, server.NewJournal(10)))
	r, err := client.Directors(t.Context())
	if err != nil || r.Node != "n1" || r.Directors == nil || len(r.Directors) != 0 || r.Timestamp != controltest.Now.UnixMilli() {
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

func TestRequestsAboutServers(t *testing.T) {
	d := controltest.New(healthy())
	var got api.Request
	var result api.RequestResult
	d.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		got = req
		return result, nil
	}
	client := dial(t, controltest.Serve(t, d, server.NewJournal(10)))
	for _, verb := range []api.Verb{api.RequestDrain, api.RequestDisable, api.RequestEnable} {
		result = api.RequestResult{Text: "10.0.0.21 is it", Index: 40}
		req := api.Request{Verb: verb, Server: "10.0.0.21", Director: "www"}
		r, err := client.Request(t.Context(), req)
		if err != nil || r.Text != "10.0.0.21 is it" || got.Verb != verb || got.Server != "10.0.0.21" || got.Director != "www" || got.By == "" {
			t.Errorf("%s: %+v, %v; the daemon is given %+v", verb, r, err, got)
		}
		// The request is complete once it is stored, so Wait returns at once.
		if w, err := waitFor(t.Context(), newWaiter(t, client), req, r); err != nil || w.Code != 0 || w.Text != r.Text {
			t.Errorf("waiting for %s: %+v, %v", verb, w, err)
		}
	}
	if got := goal.Undo(api.Request{Verb: api.RequestDrain, Server: "10.0.0.21", Director: "www"},
		api.RequestResult{}); got != "haven ipvs enable 10.0.0.21 --director www" {
		t.Errorf("drain is undone by %q", got)
	}
	if got := goal.Undo(api.Request{Verb: api.RequestDisable, Server: "10.0.0.21:80"}, api.RequestResult{}); got != "haven ipvs enable 10.0.0.21:80" {
		t.Errorf("disable is undone by %q", got)
	}
}
