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

// mailServers lists the well-known mail servers that keep accepted mail in a queue on disk, like databaseServers.
var mailServers = map[string]bool{
	"postfix": true, "exim": true, "sendmail": true, "sm-client": true, "opensmtpd": true, "smtpd": true,
	"nullmailer": true, "masqmail": true, "dma": true, "qmail": true, "qmail-send": true, "courier": true, "courier-mta": true,
	"chasquid": true, "haraka": true, "kumomta": true, "maddy": true, "stalwart": true, "stalwart-mail": true, "zimbra": true,
}

// DatabaseServer returns the name of the well-known database server that the resource runs without Haven's replication,
// or "". The name has neither a version nor an instance: that of systemd:postgresql@15-main.service is postgresql.
func (r *Resource) DatabaseServer() string { return r.serverAmong(databaseServers) }

// MailServer is DatabaseServer for the mail servers that have a queue.
func (r *Resource) MailServer() string { return r.serverAmong(mailServers) }

// KeepsData reports whether the resource is a well-known database server or mail server.
func (r *Resource) KeepsData() bool { return r.DatabaseServer() != "" || r.MailServer() != "" }

func (r *Resource) serverAmong(servers map[string]bool) string {
	name, _, _ := strings.Cut(strings.TrimSuffix(r.baseAgent(), ".service"), "@")
	if servers[name] {
		return name
	}
	name = strings.TrimSuffix(strings.TrimRight(name, "0123456789.-_"), "-server")
	if servers[name] {
		return name
	}
	return ""
}

// LocalData returns the servers of the group that would leave their data behind in a move: a database would find
// unrelated data on the other node, and nothing would deliver the mail in a queue. Such a server follows no storage in
// the line. Call LocalData after agents.Complete, which identifies the storage.
func (g *Group) LocalData() (servers []*Resource) {
	if g.SharedData {
		return nil
	}
	for i := range g.Resources {
		switch r := &g.Resources[i]; {
		case r.Exclusive, r.Provides == ProvidesMount:
			return servers
		case r.KeepsData():
			servers = append(servers, r)
		}
	}
	return servers
}
