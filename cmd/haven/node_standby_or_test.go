package main

import (
	"context"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
)

var standbyOr = []string{"node", "standby", "--or", "sh", "-c", "echo stopping; exit 3"}

func TestStandbyOrWithoutDaemon(t *testing.T) {
	if text, code := new(clitest.Fixture).Haven(t, standbyOr...); text != "stopping\n" || code != 3 {
		t.Errorf("%d: %s", code, text)
	}
}

func TestStandbyOrRequestsOnce(t *testing.T) {
	for inStandby, want := range map[bool]string{false: "accepted", true: "already"} {
		s := clitest.Office()
		s.Nodes[0].Standby = inStandby
		x := clitest.NewFixture(t, s)
		x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
			if req.Verb == api.RequestStandby && (inStandby || req.Node != "n1" || !req.UntilReboot || !req.Automatic || req.Force) {
				t.Errorf("it has ordered %+v", req)
			}
			return api.RequestResult{Text: "accepted"}, nil
		}
		text, code := x.Haven(t, standbyOr...)
		if code != 0 || !strings.Contains(text, want) || strings.Contains(text, "stopping") {
			t.Errorf("%d: %s", code, text)
		}
	}
}
