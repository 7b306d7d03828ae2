package doctor

import (
	"context"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/control"
	"haven/problem"
)

// sharingMachine returns a machine whose agents report these shares for the group files, which runs on n1 and n2.
func sharingMachine(t *testing.T, node string, shares map[string]string) *Machine {
	m := (&fixture{}).machine(t)
	m.Node = node
	m.Cluster.Groups = []config.Group{{Name: "files", Nodes: []string{"n1", "n2"}}}
	m.AgentSettings = func(context.Context, *config.Group, agents.RunFunc) []agents.Settings {
		return []agents.Settings{{Name: "shares", Values: shares, Level: problem.Crit, Impact: "no access", Fix: "copy them"}}
	}
	return m
}

func TestCompareSettings(t *testing.T) {
	type values = map[string]string
	for _, c := range []struct {
		n1, n2 values
		want   string
	}{
		{values{"/a": "rw"}, values{"/a": "rw"}, ""},
		{values{"/a": "rw"}, nil, "/a is on n1, but missing on n2"},
		{values{"/a": "rw"}, values{"/a": "ro", "/b": "ro"}, "/a has (rw) on n1, but (ro) on n2\n/b is on n2, but missing on n1"},
	} {
		var all []control.Diagnosis
		for _, m := range []*Machine{sharingMachine(t, "n3", nil), sharingMachine(t, "n1", c.n1), sharingMachine(t, "n2", c.n2)} {
			facts := map[string]string{}
			settingFacts(t.Context(), m, facts)
			all = append(all, control.Diagnosis{Node: m.Node, Facts: facts})
		}
		Compare(all)

		got := ""
		for _, p := range all[0].Findings {
			got += p.Cause
			if p.Level != problem.Crit || p.Impact != "no access" || p.Fix != "copy them" {
				t.Errorf("the agent's description is lost: %+v", p)
			}
		}
		if got != c.want {
			t.Errorf("%q and %q: found %q, want %q", c.n1, c.n2, got, c.want)
		}
	}
}

func TestSurveyComparesSettingsWithTheOwner(t *testing.T) {
	var owner, standby Surveyor
	owner.Survey(t.Context(), sharingMachine(t, "n1", map[string]string{"/a": "rw"}), false)
	standby.Survey(t.Context(), sharingMachine(t, "n2", nil), false)
	found := standby.Problems("n2", func(string) control.Diagnosis { return control.Diagnosis{Node: "n1", Facts: owner.Facts()} })
	if len(found) != 1 || found[0].Group != "files" || found[0].Headline != "the shares differ between the nodes" {
		t.Errorf("found %+v", found)
	}
}
