package agents

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/problem"
)

// CheckLocalData refuses the groups of c whose database or mail server would fail over without its data. Call it after
// Complete.
//
// A group that has that server in the active configuration only gets a warning, because it must keep running, and must
// not block other changes, such as the join of a second node. The cluster keeps such a group on its node. active may be nil.
func (reg *Registry) CheckLocalData(c, active *config.Cluster) (problems problem.List) {
	if reg.options.Witness {
		return nil
	}
	for i := range c.Groups {
		g := &c.Groups[i]
		if len(g.Nodes) < 2 {
			continue
		}
		for _, r := range g.LocalData() {
			p := problem.Problem{
				Code:     Invalid,
				Part:     "data",
				Level:    reg.refusalLevel(),
				Headline: "this database has neither storage nor replication, so after a failover it would serve whatever data the other node has",
				Fix:      localDatabaseFix(g, r),
			}
			if r.MailServer() != "" {
				p.Headline = "this mail server has its queue on a local disk, so after a move nothing would deliver the mail that it has accepted"
				p.Fix = localQueueFix(g, r)
			}
			if hasLocalData(active, g.Name, r.Agent) {
				p.Level = problem.Warn
			}
			problems = append(problems, groupResource{group: g, resource: r}.locate(p))
		}
	}
	return problems
}

// hasLocalData reports whether a group of c has a server with local data and this agent. c may be nil.
func hasLocalData(c *config.Cluster, group, agent string) bool {
	if c == nil {
		return false
	}
	g, _ := c.Group(group)
	return slices.ContainsFunc(g.LocalData(), func(r *config.Resource) bool { return r.Agent == agent })
}

func localQueueFix(g *config.Group, r *config.Resource) string {
	everywhere := "run it on all nodes: set everywhere = true in " + r.Table()
	if g.WordOf(r) != r.Name || strings.Contains(strings.TrimPrefix(r.Agent, "systemd:"), ":") {
		everywhere = "run it on all nodes: write only the name of its systemd unit in the line, and set everywhere = true in [resources.NAME]"
	}
	return strings.Join([]string{
		everywhere,
		"put the storage that holds its queue before it in the group's line",
		"if the nodes share the queue, or mail may wait until the group returns, " + sharedDataAdvice(g),
	}, "\n   or: ")
}

func sharedDataAdvice(g *config.Group) string {
	return fmt.Sprintf("set shared_data = true in group %q "+
		"(with Heartbeat's files: add the line shared_data on to ha.cf; in Pacemaker's terms: give it the meta attribute shared_data=true)", g.Name)
}

func localDatabaseFix(g *config.Group, r *config.Resource) string {
	fixes := []string{
		"put the storage that holds its data before it in the group's line",
		"if the nodes share the data in another way, such as the server's own replication, " + sharedDataAdvice(g),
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
