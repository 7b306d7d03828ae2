package database

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
	"haven/problem"
)

// Risks returns what the servers' reports say against a failover of a group's database to the node target.
func Risks(s *state.State, g *state.Group, target string, reportOf func(string, *state.Group) protocol.GroupReport) []problem.Problem {
	res, ok := g.Spec.Database()
	if !ok {
		return nil
	}
	serverOn := func(node string) replication.Report {
		if db := reportOf(node, g).Database; db != nil {
			return db.Report
		}
		return replication.Report{}
	}
	found := replication.Findings(g.Spec.Name, []string{g.Owner, target}, g.Owner, serverOn)
	risks := slices.DeleteFunc(slices.Concat(found[g.Owner], found[target]), func(f problem.Problem) bool { return !replication.Endangers(f) })
	// With strict replication, the last replica stays in sync however long it is silent, although its server may hang.
	if res.Replication == config.Strict && CommitsWait(s, g, serverOn(g.Owner)) {
		risks = append(risks, problem.Problem{
			Code:     api.ProblemCommitsWaiting,
			Group:    g.Spec.Name,
			Headline: "its database server does not confirm the primary's commits",
		})
	}
	return risks
}

// CommitsWait reports whether a server is the primary of a group's database, and can acknowledge no commit. Either
// its commits are seen to hang, or the replication is strict, and no replica that could confirm a commit is connected.
func CommitsWait(s *state.State, g *state.Group, server replication.Report) bool {
	if server.Role != replication.RolePrimary {
		return false
	}
	res, _ := g.Spec.Database()
	waitFor := s.DatabaseOf(g).WaitFor
	needsReplica := res.Replication == config.Strict && len(waitFor) > 0
	mayConfirm := func(r replication.Replica) bool { return slices.Contains(waitFor, r.Node) }
	return server.CommitsHang || needsReplica && !slices.ContainsFunc(server.Replicas, mayConfirm)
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
