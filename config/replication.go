package config

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// Replication says how a database's writes reach its replicas.
type Replication string

const (
	// Synchronous commits wait for a replica. When the last replica is lost, commits continue, but only after the
	// cluster's log has recorded that the primary is alone.
	Synchronous Replication = "synchronous"
	// Strict commits wait for a replica, even while there is none.
	Strict Replication = "strict"
	// Asynchronous commits wait for nobody, so a failover can lose the newest ones.
	Asynchronous Replication = "asynchronous"
)

// Database returns the resource that is the primary role of a replicated database. A group has at most one.
func (g *Group) Database() (Resource, bool) {
	for i := range g.Resources {
		if g.Resources[i].Replication != "" {
			return g.Resources[i], true
		}
	}
	return Resource{}, false
}

// DefaultBehind is the lag up to which a check of type replica passes.
const DefaultBehind = 10 * time.Second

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

// DatabaseUnit returns the systemd unit of a resource with Replication, without ".service".
func (r Resource) DatabaseUnit() string {
	unit := r.Params["unit"]
	if unit == "" && len(r.Args) > 0 {
		unit = r.Args[0]
	}
	return strings.TrimSuffix(unit, ".service")
}

// StorageName names the data that a resource uses, such as "drbddisk::r0". The result does not depend on the resource's
// name or group. Nor does the result depend on parameters that leave the data the same, if the resource is a database
// or has Claims.
func (r *Resource) StorageName() string {
	switch {
	case r.Replication != "":
		return r.Agent + "::" + r.DatabaseUnit()
	case len(r.Claims) > 0:
		return r.Claims[0]
	}
	words := append([]string{r.Agent}, r.Args...)
	for _, key := range slices.Sorted(maps.Keys(r.Params)) {
		words = append(words, key+"="+r.Params[key])
	}
	return strings.Join(words, "::")
}

// WaitsForReplica reports whether commits wait for a replica.
func (r Replication) WaitsForReplica() bool { return r == Synchronous || r == Strict }
