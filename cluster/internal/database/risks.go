package database

import (
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/problem"
)

// Risks returns what the servers' findings say against a failover of a group's database to the node target.
func Risks(g *state.Group, target string, reportOf func(string, *state.Group) protocol.GroupReport) []problem.Problem {
	if _, ok := g.Spec.Database(); !ok {
		return nil
	}
	nodes := []string{g.Owner, target}
	found := replication.Findings(g.Spec.Name, nodes, g.Owner, func(node string) replication.Report {
		if db := reportOf(node, g).Database; db != nil {
			return db.Report
		}
		return replication.Report{}
	})
	return slices.DeleteFunc(slices.Concat(found[g.Owner], found[target]), func(f problem.Problem) bool { return !replication.Endangers(f) })
}

// BeforeFailure rewrites the reasons against a group's nodes for a prediction, while its primary is still running. The
// original reasons give advice for an outage. While the primary runs, the suggested --force would lose writes
// needlessly.
func BeforeFailure(s *state.State, g *state.Group, reasons []placement.Reason) []placement.Reason {
	if _, ok := g.Spec.Database(); !ok {
		return reasons
	}
	reasons = slices.Clone(reasons)
	for i, r := range reasons {
		switch {
		case r.Code != placement.ReasonOlder || r.Cause == "":
		case slices.Contains(s.DatabaseOf(g).InSync, r.Node):
			reasons[i].Text = r.What + " on " + r.Node + ": " + r.Cause
		default:
			reasons[i].Text = r.Node + " is not in sync"
		}
	}
	return reasons
}
