package main

import (
	"context"
	"sync/atomic"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config"
	"haven/control"
	"haven/problem"
)

func TestRehearse(t *testing.T) {
	s := clitest.Office()
	s.Groups[0].HasServices = true
	x := clitest.NewFixture(t, s)
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		nodes := []string{"n1", "n2"}
		return control.Configuration{Active: config.Cluster{Groups: []config.Group{{Name: "web", Nodes: nodes}, {Name: "db", Nodes: nodes}}}}, nil
	}
	var outcome atomic.Pointer[control.Rehearsal]
	var lastID atomic.Value
	x.Daemon.RehearseFunc = func(r control.RehearsalRequest) control.Rehearsal {
		if lastID.Swap(r.ID) != r.ID {
			return control.Rehearsal{Verdict: control.RehearsalPending}
		}
		o := *outcome.Load()
		o.Group = r.Group
		o.Node = r.Node
		return o
	}
	show := func(o control.Rehearsal, commands ...string) string {
		outcome.Store(&o)
		return x.Show(t, commands...)
	}

	failure := &api.RehearsalFailure{Resource: "mysql", Action: api.Start, Cause: "its start failed", Output: "no data directory"}
	omitted := []api.Omission{{Resource: "Filesystem", Reason: "its data is not on the standby"}}
	text := show(control.Rehearsal{Verdict: control.RehearsalFailed, Problems: []problem.Problem{{
		Level: problem.Warn, Headline: "nginx failed in a rehearsal on n1", Cause: "its start failed",
		Output: `cannot load certificate "/etc/ssl/shop.pem": No such file or directory`,
		Fix:    "correct the cause on n1, then: haven rehearse web",
	}}}, "rehearse web")
	text += show(control.Rehearsal{Verdict: control.RehearsalPassed, Took: 412}, "rehearse", "--json rehearse", "rehearse web/nginx", "rehearse shop")
	text += show(control.Rehearsal{
		Verdict: control.RehearsalUnproven, Reason: "mysql fails in a sandbox on n1 too", Omitted: omitted,
		Failure: failure, Failures: []api.RehearsalFailure{*failure},
	}, "rehearse db")
	text += show(control.Rehearsal{Verdict: control.RehearsalPostponed, Reason: "the node is not online"}, "rehearse db web")
	clitest.Golden(t, "rehearse", text)
}
