package config

import (
	"fmt"
	"slices"
	"time"
)

// A group for the readers of a database is an ordinary one: it needs a check of type replica, and should
// be apart from the database's group.

// DefaultBehind is the lag up to which a check of type replica passes.
const DefaultBehind = 10 * time.Second

// reads reads the short form of such a group. It adds the check DATABASE-replica, unless the file has one of that name.
func (t table) reads(c *Cluster, g *Group) {
	database := t.text("reads", "", "db")
	if database == "" {
		return
	}
	checks := len(c.Checks)
	weighs := g.MoveByWeight
	c.Read(g, database)
	if len(c.Checks) > checks {
		c.Checks[checks].Line = t.at("reads").Line
	}
	g.MoveByWeight = weighs || !t.has("move_by_weight")
}

// Read makes g a group for the readers of the database in another group.
func (c *Cluster) Read(g *Group, database string) {
	check := database + "-replica"
	if _, ok := c.ServiceCheck(check); !ok {
		c.Checks = append(c.Checks, ServiceCheck{Name: check, HealthCheck: checkDefaults(CheckReplica), Subject: database})
	}
	if !slices.ContainsFunc(g.Needs, func(n Need) bool { return n.Check == check }) {
		g.Needs = append(g.Needs, Need{Check: check})
	}
	if !slices.ContainsFunc(g.Apart, func(a Apart) bool { return a.Group == database }) {
		g.Apart = append(g.Apart, Apart{Group: database, Weight: 1})
	}
	g.MoveByWeight = true
}

// ReadBy returns the groups whose databases g is for the readers of: it needs a check of their replicas.
func (c *Cluster) ReadBy(g *Group) (databases []string) {
	for _, n := range g.Needs {
		if s, _ := c.ServiceCheck(n.Check); s.Type == CheckReplica {
			databases = append(databases, s.Subject)
		}
	}
	return databases
}

// replicaCheck checks the subject of a check of type replica.
func (k *checker) replicaCheck(s *ServiceCheck) {
	where := k.at("checks", s.Name, "replica")
	if s.Line > 0 && where.Line == 0 { // it comes from reads
		where.Line = s.Line
	}
	g, known := k.c.Group(s.Subject)
	switch _, database := g.Database(); {
	case !known:
		k.fail(where, fmt.Sprintf("check %q looks at the replicas of %q, and there is no such group", s.Name, s.Subject), "the name of the database's group")
	case !database && !slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.Agent == "primary" }): // the agents may not have been asked yet
		k.fail(where, fmt.Sprintf("check %q looks at the replicas of group %q, which has no replicated database", s.Name, s.Subject),
			"a group with primary::UNIT in its line")
	case slices.ContainsFunc(g.Needs, func(n Need) bool { return n.Check == s.Name }):
		k.fail(where, fmt.Sprintf("group %q needs check %q, which looks at its own replicas", g.Name, s.Name),
			"leave the need out: Haven promotes only a replica that is in sync")
	}
}
