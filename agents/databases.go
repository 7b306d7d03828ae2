package agents

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"haven/config"
)

// databases are patterns for the units, init scripts and OCF agents of well-known database servers, each with
// the word that replicates it, if there is one.
var databases = [][2]string{
	{"postgresql@*", "primary::%s"}, {"postgresql-[0-9]*", "primary::%s"},
	{"postgresql", "primary::postgresql@VERSION-main"}, {"pgsql", "primary::postgresql@VERSION-main"},
	{"mariadb", "primary::%s"}, {"mysql", "primary::%s"}, {"mysqld", "primary::%s"},
	{"redis", "primary::%s"}, {"redis-server*", "primary::%s"}, {"valkey", "primary::%s"}, {"valkey-server*", "primary::%s"},
	{"mongod", ""}, {"mongodb", ""},
}

// strandedData warns of a database server that moves between nodes without its data. It returns "" if the i-th resource is none.
func strandedData(g *config.Group, i int) string {
	agent := g.Resources[i].Agent
	name := strings.TrimSuffix(agent[strings.LastIndexByte(agent, ':')+1:], ".service")
	known := slices.IndexFunc(databases, func(d [2]string) bool { ok, _ := path.Match(d[0], name); return ok })
	storage := func(r config.Resource) bool { return r.Exclusive || IsStorage(r.Agent) }
	if known < 0 || len(g.Nodes) < 2 || slices.ContainsFunc(g.Resources[:i], storage) {
		return ""
	}
	fix := "put the storage with its data before it"
	if word := databases[known][1]; word != "" {
		fix = fmt.Sprintf("write %s in its place, which replicates it (/usr/share/doc/haven/reference/databases.md), or %s",
			strings.Replace(word, "%s", name, 1), fix)
	}
	return "it is a database, and nothing before it in the line brings its data along: after a failover it serves whatever the other node has; " + fix
}
