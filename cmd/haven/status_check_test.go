package main

import (
	"encoding/json"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cmd/haven/internal/clitest"
)

func TestCheck(t *testing.T) {
	s := clitest.Office()
	clitest.AddChecks(&s)
	text := clitest.NewFixture(t, s).Show(t, "check", "check nosuch")
	clitest.SetCheck(&s, "haproxy", "n1", "failed", clitest.Refused)
	clitest.SetCheck(&s, "haproxy", "n2", "unknown", "")
	clitest.SetCheck(&s, "replica", "n2", "unknown", "")
	s.Nodes[1].State = "offline"
	x := clitest.NewFixture(t, s)
	text += x.Show(t, "check", "check haproxy", "check replica", "--json check haproxy")
	text += clitest.NewFixture(t, clitest.Office()).Show(t, "check", "check haproxy", "--json check")
	own := clitest.Office()
	own.Groups[0].Resources[len(own.Groups[0].Resources)-1].Check = api.CheckOK
	text += clitest.NewFixture(t, own).Show(t, "check")
	clitest.Golden(t, "check", text)
	var checks []api.CheckStatus
	if text, code := x.Haven(t, "--json", "check"); code != 1 || json.Unmarshal([]byte(text), &checks) != nil || len(checks) != 4 {
		t.Errorf("%d %s", code, text)
	}
}

// TestNeedThatPassesOnlyOnTheOwner: verify cannot know every such need, so the status gives the hint.
func TestNeedThatPassesOnlyOnTheOwner(t *testing.T) {
	for _, services := range []bool{true, false} {
		s := clitest.Office()
		clitest.AddChecks(&s)
		clitest.SetCheck(&s, "haproxy", "n1", "failed", clitest.Refused)
		web := clitest.Group(&s, "web")
		web.HasServices, web.Why = services, []api.Reason{{Node: "n1", Code: placement.ReasonNeeds}}
		if text, _ := clitest.NewFixture(t, s).Haven(t, "status"); strings.Contains(text, "[resources.NAME]") != services {
			t.Errorf("with services %t:\n%s", services, text)
		}
	}
}
