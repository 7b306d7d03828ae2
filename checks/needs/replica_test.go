package needs

import (
	"testing"
	"testing/synctest"
	"time"

	"haven/checks"
	"haven/cluster/api"
)

func TestReplica(t *testing.T) {
	type server = api.DatabaseServer
	follows := server{Role: "replica", Connected: true}
	synctest.Test(t, func(t *testing.T) {
		d := &api.DatabaseStatus{Exposure: api.ExposureNone}
		s := &api.Status{Quorum: true, Groups: []api.GroupStatus{{Name: "db", Database: d}}}
		p, _ := replicaType(Options{Node: "n1", Status: func() *api.Status { return s }})(checks.Target{Subject: "db"}, checks.Options{})
		for i, c := range []struct {
			after   time.Duration // in seconds
			primary string
			server  server
			passes  bool
		}{
			{0, "n2", server{Role: "detached"}, false},
			{1, "n2", follows, true},
			{1, "n2", server{Role: "detached"}, true}, // a move there
			{1, "n1", server{Role: "primary"}, true},
			{1, "n1", server{Role: "stopped"}, true}, // and back
			{1, "n2", server{Role: "starting"}, true},
			{1, "n2", server{Role: "replica"}, true},
			{1, "n2", server{Role: "replica", Connected: true, Lag: 10_000}, true},
			{1, "n2", server{Role: "detached"}, false}, // the lag counts on
			{1, "n2", server{Role: "replica", Connected: true, Lag: 11_000}, false},
			{1, "n2", follows, true},
			{10, "n2", server{Role: "detached"}, true},
			{1, "n2", server{Role: "detached"}, false},
			{1, "n2", follows, true},
			{1, "n2", server{Role: "stopped"}, false},
			{1, "n2", server{Role: "detached"}, false},
			{1, "n2", server{Role: "primary"}, false}, // promoted by hand
			{1, "n1", server{Role: "primary"}, true},
			{1, "n2", server{Role: "rewinding"}, false},
			{1, "n1", server{Role: "primary"}, true},
			{11, "n2", server{Role: "stopped"}, false},
		} {
			time.Sleep(c.after * time.Second)
			c.server.Node = "n1"
			d.Primary, d.Servers = c.primary, []server{c.server}
			if r := p.Probe(t.Context()); r.OK != c.passes || r.Unable != (i == 0) {
				t.Errorf("step %d, %+v: %+v", i, c.server, r)
			}
		}
	})
}

// A move may take longer than the lag that is allowed: nothing is written meanwhile.
func TestReplicaPassesDuringAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &api.DatabaseStatus{Primary: "n2", Exposure: api.ExposureNone,
			Servers: []api.DatabaseServer{{Node: "n1", Role: "replica", Connected: true}}}
		s := &api.Status{Quorum: true, Groups: []api.GroupStatus{{Name: "db", Database: d}}}
		p := &replicaProbe{node: "n1", group: "db", maxLag: time.Second, status: func() *api.Status { return s }}
		for i, step := range []func(){
			func() {},
			func() { d.Exposure, d.Servers[0].Connected = "", false },
			func() { d.Exposure, d.Primary = api.ExposureNone, "n3" },
		} {
			if step(); !p.Probe(t.Context()).OK {
				t.Errorf("it fails at step %d", i)
			}
			time.Sleep(3 * time.Second)
		}
	})
}
