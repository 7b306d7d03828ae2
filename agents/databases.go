package agents

import (
	"fmt"
	"strings"

	"haven/config"
	"haven/problem"
)

// CheckLocalDatabases refuses the groups of c whose database would fail over without its data. Call it after Complete.
//
// A group that has that database in the active configuration only gets a warning, because it must keep running, and must
// not block other changes, such as the join of a second node. The cluster keeps such a group on its node. active may be nil.
func (reg *Registry) CheckLocalDatabases(c, active *config.Cluster) (problems problem.List) {
	if reg.options.Witness {
		return nil
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		r := g.LocalDatabase()
		if r == nil || len(g.Nodes) < 2 {
			continue
		}
		p := problem.Problem{
			Code:     Invalid,
			Part:     "data",
			Level:    reg.refusalLevel(),
			Headline: "this database has neither storage nor replication, so after a failover it would serve whatever data the other node has",
			Fix:      localDatabaseFix(g, r),
		}
		if hasLocalDatabase(active, g.Name, r.Agent) {
			p.Level = problem.Warn
		}
		problems = append(problems, groupResource{group: g, resource: r}.locate(p))
	}
	return problems
}

// hasLocalDatabase reports whether a group of c has a local database with this agent. c may be nil.
func hasLocalDatabase(c *config.Cluster, group, agent string) bool {
	if c == nil {
		return false
	}
	g, _ := c.Group(group)
	r := g.LocalDatabase()
	return r != nil && r.Agent == agent
}

func localDatabaseFix(g *config.Group, r *config.Resource) string {
	fixes := []string{
		"put the storage that holds its data before it in the group's line",
		fmt.Sprintf("if the nodes share the data in another way, such as the server's own replication, set shared_data = true in group %q "+
			"(with Heartbeat's files: add the line shared_data on to ha.cf; in Pacemaker's terms: give it the meta attribute shared_data=true)", g.Name),
	}
	if unit := replicableUnit(r); unit != "" {
		replicate := fmt.Sprintf("use primary::%s instead, which replicates it (/usr/share/doc/haven/reference/databases.md)", unit)
		fixes = append([]string{replicate}, fixes...)
	}
	return strings.Join(fixes, "\n   or: ")
}

// replicableUnit returns the unit with which the agent primary would replicate a database server, or "" if it cannot.
func replicableUnit(r *config.Resource) string {
	name := strings.TrimSuffix(baseName(r.Agent), ".service")
	switch r.DatabaseServer() {
	case "mariadb", "mysql", "mysqld":
		return name
	case "postgresql", "postgres", "pgsql":
		if name == r.DatabaseServer() { // this unit only starts the units of the servers
			return "postgresql@VERSION-main"
		}
		return name
	}
	return ""
}
