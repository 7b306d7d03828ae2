package config

import "strings"

// databaseServers lists the well-known database servers by the names of their units, init scripts and OCF agents. Servers
// that normally form a cluster of their own are left out. The cluster decides by this list, so a name that is added
// keeps existing groups from failing over.
var databaseServers = map[string]bool{
	"postgresql": true, "postgres": true, "pgsql": true,
	"mariadb": true, "mariadbd": true, "mysql": true, "mysqld": true,
	"redis": true, "valkey": true, "keydb": true, "mongod": true, "mongodb": true,
	"clickhouse": true, "couchdb": true, "db2": true, "firebird": true, "influxdb": true, "mssql": true, "neo4j": true,
	"oracle": true,
}

// DatabaseServer returns the name of the well-known database server that the resource runs without Haven's replication,
// or "". The name has neither a version nor an instance: that of systemd:postgresql@15-main.service is postgresql.
func (r *Resource) DatabaseServer() string {
	name, _, _ := strings.Cut(strings.TrimSuffix(r.baseAgent(), ".service"), "@")
	if databaseServers[name] {
		return name
	}
	name = strings.TrimSuffix(strings.TrimRight(name, "0123456789.-_"), "-server")
	if databaseServers[name] {
		return name
	}
	return ""
}

// LocalDatabase returns a database server of the group that would find unrelated data on another node, or nil. Such a
// server follows no storage in the line. Call LocalDatabase after agents.Complete, which identifies the storage.
func (g *Group) LocalDatabase() *Resource {
	if g.SharedData {
		return nil
	}
	for i := range g.Resources {
		switch r := &g.Resources[i]; {
		case r.Exclusive, r.Provides == ProvidesMount:
			return nil
		case r.DatabaseServer() != "":
			return r
		}
	}
	return nil
}
