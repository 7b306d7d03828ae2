// Package agentstest has helpers for the tests of agents.
package agentstest

import (
	"cmp"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

// Warnings reviews the i-th resource of a group, and returns the headlines of its problems other than missing
// prerequisites. c may be nil. The test fails if two problems have one identity, or if a code is not declared.
func Warnings(t testing.TB, a agents.Agent, c *config.Cluster, g *config.Group, i int) (headlines []string) {
	t.Helper()
	seen := map[problem.Key]bool{}
	for _, p := range agents.Diagnose(t.Context(), a, agents.NewReview(cmp.Or(c, new(config.Cluster)), g, i)) {
		if seen[p.Key()] || !p.Code.Known() {
			t.Errorf("%+v is not the identity of one problem: %s", p.Key(), p.Headline)
		}
		seen[p.Key()] = true
		if p.Code != agents.MissingPrerequisite {
			headlines = append(headlines, p.Headline)
		}
	}
	return headlines
}
