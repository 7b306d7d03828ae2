package main

import (
	"encoding/json"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
)

func TestCheck(t *testing.T) {
	s := office()
	addChecks(&s)
	text := newFixture(t, s).show(t, "check", "check nosuch")
	setCheck(&s, "haproxy", "n1", "failed", refused)
	setCheck(&s, "haproxy", "n2", "unknown", "")
	setCheck(&s, "replica", "n2", "unknown", "")
	s.Nodes[1].State = "offline"
	x := newFixture(t, s)
	text += x.show(t, "check", "check haproxy", "check replica", "--json check haproxy")
	text += newFixture(t, office()).show(t, "check", "check haproxy", "--json check")
	own := office()
	own.Groups[0].Resources[len(own.Groups[0].Resources)-1].Check = api.CheckOK
	text += newFixture(t, own).show(t, "check")
	golden(t, "check", text)
	var checks []api.CheckStatus
	if text, code := x.haven(t, "--json", "check"); code != 1 || json.Unmarshal([]byte(text), &checks) != nil || len(checks) != 4 {
		t.Errorf("%d %s", code, text)
	}
}

// TestNeedThatPassesOnlyOnTheOwner: verify cannot know every such need, so the status gives the hint.
func TestNeedThatPassesOnlyOnTheOwner(t *testing.T) {
	for _, services := range []bool{true, false} {
		s := office()
		addChecks(&s)
		setCheck(&s, "haproxy", "n1", "failed", refused)
		web := group(&s, "web")
		web.HasServices, web.Why = services, []api.Reason{{Node: "n1", Code: placement.ReasonNeeds}}
		if text, _ := newFixture(t, s).haven(t, "status"); strings.Contains(text, "[resources.NAME]") != services {
			t.Errorf("with services %t:\n%s", services, text)
		}
	}
}
