package main

import (
	"context"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config"
)

func TestWhatIf(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		after := config.Wait{Min: 1500e6, Max: 2200e6}
		r := api.RequestResult{Text: "nothing was changed: this is what would happen", Node: req.Node}
		switch {
		case req.Verb != api.RequestWhatIf:
			t.Errorf("unexpected order %+v", req)
		case req.Node == "n1":
			r.Changes = []api.Transition{
				{Group: "web", What: "stay", From: "n2", To: "n2", Text: "web would stay on n2"},
				{Group: "db", What: "stop", From: "n1", Text: "db would be DOWN: banned from n2 by an operator (`haven resource clear db n2`)"}}
		case req.Node == "n2":
			r.Changes = []api.Transition{
				{Group: "web", What: "move", From: "n2", To: "n1", After: &after, Within: 7200e6, Text: "web would start on n1 after 1.5s to 2.2s"},
				{Group: "db", What: "stay", From: "n1", To: "n1", Text: "db would stay on n1"}}
		default:
			return api.RequestResult{Code: 105, Text: `there is no node "n9"`}, nil
		}
		return r, nil
	}
	clitest.Golden(t, "what-if", x.Show(t, "what-if n2 down", "what-if n1 down", "--json what-if n2 down", "what-if n9 down", "what-if n1", "what-if n1 up"))
}
