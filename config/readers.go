package config

import (
	"fmt"
	"slices"
	"time"
)

// DefaultBehind is the lag up to which a check of type replica passes.
const DefaultBehind = 10 * time.Second

// reads expands reads = "DATABASE", the shorthand for a group that follows a database's read replicas.
func (t table) reads(c *Cluster, g *Group) {
	database := t.text("reads", "", "db")
	if database == "" {
		return
	}
	checks := len(c.Checks)
	moveByWeight := g.MoveByWeight
	c.FollowReplicas(g, database)
	if len(c.Checks) > checks {
		c.Checks[checks].Line = t.at("reads").Line
	}
	g.MoveByWeight = moveByWeight || !t.has("move_by_weight")
}

// FollowReplicas makes g follow the read replicas of the database in another group: g needs a check of type replica,
// and prefers to be apart from that group. It adds the check DATABASE-replica, unless there is one of that name.
func (c *Cluster) FollowReplicas(g *Group, database string) {
	check := database + "-replica"
	if _, ok := c.ServiceCheck(check); !ok {
		c.Checks = append(c.Checks, ServiceCheck{Name: check, HealthCheck: DefaultCheck(CheckReplica), Subject: database})
	}
	if !slices.ContainsFunc(g.Needs, func(n Need) bool { return n.Check == check }) {
		g.Needs = append(g.Needs, Need{Check: check})
	}
	if !slices.ContainsFunc(g.Apart, func(a Apart) bool { return a.Group == database }) {
		g.Apart = append(g.Apart, Apart{Group: database, Weight: 1})
	}
	g.MoveByWeight = true
}

// FollowedDatabases returns the database groups whose replicas g needs a check of.
func (c *Cluster) FollowedDatabases(g *Group) (databases []string) {
	for _, n := range g.Needs {
		if s, _ := c.ServiceCheck(n.Check); s.Type == CheckReplica {
			databases = append(databases, s.Subject)
		}
	}
	return databases
}

// validateReplicaCheck checks the subject of a check of type replica.
func (v *validator) validateReplicaCheck(s *ServiceCheck) {
	where := v.at("checks", s.Name, "replica")
	if s.Line > 0 && where.Line == 0 { // it comes from reads
		where.Line = s.Line
	}
	g, known := v.cluster.Group(s.Subject)
	_, database := g.Database()
	// agents.Complete may not have marked the database yet.
	hasPrimary := slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.Agent == "primary" })
	switch {
	case !known:
		v.fail(where, fmt.Sprintf("check %q looks at the replicas of %q, and there is no such group", s.Name, s.Subject), "the name of the database's group")
	case !database && !hasPrimary:
		v.fail(where, fmt.Sprintf("check %q looks at the replicas of group %q, which has no replicated database", s.Name, s.Subject),
			"a group with primary::UNIT in its line")
	case slices.ContainsFunc(g.Needs, func(n Need) bool { return n.Check == s.Name }):
		v.fail(where, fmt.Sprintf("group %q needs check %q, which looks at its own replicas", g.Name, s.Name),
			"leave the need out: Haven promotes only a replica that is in sync")
	}
}
