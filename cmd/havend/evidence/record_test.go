package evidence

import (
	"os"
	"path/filepath"
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control"
)

func TestJudge(t *testing.T) {
	g := &config.Group{Resources: []config.Resource{{Name: "first"}, {Name: "fs"}, {Name: "app"}, {Name: "last"}}}
	fails := func(resource string, action api.Action, omitted ...string) control.Rehearsal {
		r := control.Rehearsal{Verdict: control.RehearsalUnproven, Failure: &api.RehearsalFailure{Resource: resource, Action: action}}
		for _, name := range omitted {
			r.Omitted = append(r.Omitted, api.Omission{Resource: name})
		}
		return r
	}
	app := fails("app", api.Start)
	passes := control.Rehearsal{Verdict: control.RehearsalPassed}
	noSandbox := control.Rehearsal{Verdict: control.RehearsalUnproven}
	for name, test := range map[string]struct {
		failedTrial
		counts bool
	}{
		"the owner passes":            {failedTrial{own: app, owner: passes, triedNetwork: true}, true},
		"the owner gets further":      {failedTrial{own: app, owner: fails("last", api.Start), triedNetwork: true}, true},
		"the owner only cannot stop":  {failedTrial{own: app, owner: fails("app", api.Stop)}, true},
		"both fail":                   {failedTrial{own: app, owner: app}, false},
		"a check notices it there":    {failedTrial{own: app, owner: fails("app", api.Monitor)}, false},
		"both were broken by an edit": {failedTrial{own: app, owner: app, hasPassed: true}, true},
		"both have come to need DNS":  {failedTrial{own: app, owner: app, hasPassed: true, triedNetwork: true}, false},
		"the owner fails earlier":     {failedTrial{own: app, owner: fails("first", api.Start)}, true},
		"no control":                  {failedTrial{own: app, owner: noSandbox}, true},
		"no control, network":         {failedTrial{own: app, triedNetwork: true}, false},
		"no control, without data":    {failedTrial{own: fails("app", api.Start, "fs")}, false},
		"no control, later omission":  {failedTrial{own: fails("app", api.Start, "last")}, true},
	} {
		test.group = g
		verdict, reason := test.judge()
		if counts := verdict == control.RehearsalFailed; counts != test.counts || !counts && reason == "" {
			t.Errorf("%s: %s (%s)", name, verdict, reason)
		}
	}
}

func TestStartsAllServices(t *testing.T) {
	address := config.Resource{Address: true}
	addresses := []config.Resource{address}
	services := []config.Resource{{}}
	for name, test := range map[string]struct {
		op   protocol.Operation
		want bool
	}{
		"the first service":         {protocol.Operation{Action: api.Start, Earlier: addresses, Later: services}, true},
		"a later service":           {protocol.Operation{Action: api.Start, Earlier: services}, false},
		"an address before service": {protocol.Operation{Action: api.Start, Resource: address, Later: services}, false},
		"only addresses":            {protocol.Operation{Action: api.Start, Resource: address, Later: addresses}, true},
		"a stop":                    {protocol.Operation{Action: api.Stop}, false},
	} {
		if got := startsAllServices(test.op); got != test.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestStoreTrustsOnlyItsOwnRecords(t *testing.T) {
	dir := store(t.TempDir())
	if err := dir.save(record{Machine: "n1", Line: "a", Passed: []string{"app"}}); err != nil {
		t.Fatal(err)
	}
	if len(dir.load("n1", "a").Passed) == 0 || len(dir.load("clone", "a").Passed) > 0 {
		t.Error("a record must hold for its machine, and for no other")
	}
	const start = `{"machine":"n1","line":"a","passed":["app"]`
	for _, text := range []string{"", start, start + `,"trial":{"outcome":{"verdict":"failed"}}}`, start + `,"trial":{"repeats":-1}}`} {
		if err := os.WriteFile(filepath.Join(string(dir), "a"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if r := dir.load("n1", "a"); len(r.Passed) > 0 || r.Line != "a" {
			t.Errorf("%q is loaded as %+v", text, r)
		}
	}
}
