package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"haven/agents"
	"haven/problem"
)

// factSettings is followed by the name of an agents.Settings, which is its value in JSON.
const factSettings = "local "

// settingFacts adds the settings that the agents want to be the same on all nodes of a group.
func settingFacts(ctx context.Context, m *Machine, known map[string]string) {
	if m.AgentSettings == nil {
		return
	}
	for _, g := range m.groups() {
		for _, s := range m.AgentSettings(ctx, g, m.Run) {
			text, _ := json.Marshal(s) // strings and numbers cannot fail
			known[groupFact(factSettings+s.Name, g.Name)] = string(text)
		}
	}
}

// compareSettings lists the values that only one of two nodes has, or that differ.
func compareSettings(own, other fact) problem.Problem {
	var here, there agents.Settings
	if json.Unmarshal([]byte(own.value), &here) != nil || json.Unmarshal([]byte(other.value), &there) != nil {
		return problem.Problem{}
	}

	const missing = "%s is on %s, but missing on %s"
	var causes []string
	for name, theirs := range there.Values {
		ours, ok := here.Values[name]
		if !ok {
			causes = append(causes, fmt.Sprintf(missing, name, other.node, own.node))
		} else if ours != theirs {
			causes = append(causes, fmt.Sprintf("%s has (%s) on %s, but (%s) on %s", name, theirs, other.node, ours, own.node))
		}
	}
	for name := range here.Values {
		if _, ok := there.Values[name]; !ok {
			causes = append(causes, fmt.Sprintf(missing, name, own.node, other.node))
		}
	}
	if len(causes) == 0 {
		return problem.Problem{}
	}
	slices.Sort(causes)
	return problem.Problem{
		Level:    here.Level,
		Headline: fmt.Sprintf("the %s differ between the nodes", here.Name),
		Cause:    strings.Join(causes, "\n"),
		Impact:   here.Impact,
		Fix:      here.Fix,
	}
}
