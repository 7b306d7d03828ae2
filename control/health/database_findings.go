package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/internal/phrase"
	"haven/problem"
)

// assessFindings reports the findings of a database's servers.
func (a *assessment) assessFindings(g api.GroupStatus) {
	for _, x := range g.Database.Servers {
		if x.Role == replication.RoleStopped && x.Error != "" { // the server's fault includes the finding
			continue
		}
		for _, p := range findingProblems(g, x) {
			a.report(p)
		}
	}
}

func findingProblems(g api.GroupStatus, x api.DatabaseServer) (problems []problem.Problem) {
	for _, f := range x.Findings {
		if x.NeedsCopy && f.Fix == replication.PrepareCommand(g.Name) {
			continue
		}
		f.Headline = g.Name + ": " + f.Headline
		if f.Fix != "" {
			f.Fix = runOn(x.Node, f.Fix)
		}
		if f.Code == replication.VolatileTables {
			f.Fix = lines(f.Fix, fmt.Sprintf(`or, if you can afford to lose their rows: haven problem ack %s --reason "expendable rows"`,
				phrase.Shell(string(f.Code), g.Name)))
		}
		problems = append(problems, f.Fit())
	}
	return problems
}

// memoryTablesFix returns the fix for the tables because of which a copy would be refused, or "".
func memoryTablesFix(g api.GroupStatus) string {
	for _, x := range g.Database.Servers {
		for _, f := range x.Findings {
			if f.Code == replication.MemoryTables {
				return runOn(x.Node, f.Fix)
			}
		}
	}
	return ""
}

// primaryIsUnprepared reports whether the primary lacks settings without which a replica may be unable to follow it.
func primaryIsUnprepared(g api.GroupStatus) bool {
	needsPrepare := func(f problem.Problem) bool {
		return replication.Endangers(f) && f.Fix == replication.PrepareCommand(g.Name)
	}
	return slices.ContainsFunc(g.Database.Servers, func(x api.DatabaseServer) bool {
		return x.Node == g.Owner && slices.ContainsFunc(x.Findings, needsPrepare)
	})
}

// blockingFinding returns the finding that keeps a server from working in a failover.
func blockingFinding(x api.DatabaseServer) (problem.Problem, bool) {
	i := slices.IndexFunc(x.Findings, func(f problem.Problem) bool { return f.Code == replication.BreaksFailover })
	if i < 0 {
		return problem.Problem{}, false
	}
	return x.Findings[i], true
}

// findingFix returns the fix for a database without a primary if a finding keeps a server with every acknowledged write
// out of the election, or "". This fix loses no data, and so comes before all other advice.
func findingFix(g api.GroupStatus) string {
	if g.Database == nil {
		return ""
	}
	for _, x := range g.Database.Servers {
		f, blocked := blockingFinding(x)
		complete := x.InSync || x.Node == g.Database.Primary
		if blocked && complete && x.Error != "" && x.Fix == "" && f.Fix != "" {
			return runOn(x.Node, f.Fix)
		}
	}
	return ""
}

// hasVolatileTables reports whether some tables are outside the promise of a failover.
func (d Database) hasVolatileTables() bool {
	return slices.ContainsFunc(d.Servers, func(x Server) bool {
		return slices.ContainsFunc(x.Findings, func(f problem.Problem) bool {
			return f.Code == replication.VolatileTables || f.Code == replication.MemoryTables
		})
	})
}

// worstFinding describes the most serious finding of a database.
func (d Database) worstFinding() string {
	var all []problem.Problem
	for _, x := range d.Servers {
		all = append(all, x.Findings...)
	}
	if len(all) == 0 {
		return "see haven status"
	}
	replication.SortFindings(all)
	return all[0].Headline
}

// VersionsDiffer reports whether the servers are known to have different versions.
func (d Database) VersionsDiffer() bool {
	versions := map[string]bool{}
	for _, x := range d.Servers {
		if x.Version != "" {
			versions[x.Version] = true
		}
	}
	return len(versions) > 1
}
