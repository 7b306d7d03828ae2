package agents

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"haven/config"
	"haven/problem"
)

// knownDatabase describes a well-known database server.
type knownDatabase struct {
	pattern     string // matches the name of its unit, init script or OCF agent
	replacement string // the resource that replicates it, if there is one; %s stands for the matched name
}

var knownDatabases = []knownDatabase{
	{"postgresql@*", "primary::%s"},
	{"postgresql-[0-9]*", "primary::%s"},
	{"postgresql", "primary::postgresql@VERSION-main"},
	{"pgsql", "primary::postgresql@VERSION-main"},
	{"mariadb", "primary::%s"},
	{"mysql", "primary::%s"},
	{"mysqld", "primary::%s"},
	{"redis", ""},
	{"redis-server*", ""},
	{"valkey", ""},
	{"valkey-server*", ""},
	{"mongod", ""},
	{"mongodb", ""},
}

// localDataWarning returns a warning if the i-th resource is a database server that would fail
// over without its data.
func localDataWarning(g *config.Group, i int) []problem.Problem {
	name := strings.TrimSuffix(baseName(g.Resources[i].Agent), ".service")
	known := slices.IndexFunc(knownDatabases, func(d knownDatabase) bool {
		matched, _ := path.Match(d.pattern, name)
		return matched
	})
	isStorage := func(r config.Resource) bool { return r.Exclusive || r.Provides == config.ProvidesMount }
	if known < 0 || len(g.Nodes) < 2 || slices.ContainsFunc(g.Resources[:i], isStorage) {
		return nil
	}

	fix := "put the storage that holds its data before it in the group's line"
	if replacement := knownDatabases[known].replacement; replacement != "" {
		fix = fmt.Sprintf("use %s instead, which replicates it (/usr/share/doc/haven/reference/databases.md), or %s",
			strings.Replace(replacement, "%s", name, 1), fix)
	}
	return []problem.Problem{Warningf("data", "this is a database, but no resource before it in the line provides its data, "+
		"so after a failover it serves whatever data the other node has; %s", fix)}
}
