package services

import (
	"cmp"
	"path"
	"regexp"

	"haven/config"
)

// FilesOf returns those configuration files of a resource that cannot be learned by observing its processes. The
// kernel's NFS server has no process that reads its exports, and most settings of a replicated database may rightly
// differ between nodes. The paths need not exist.
func FilesOf(r *config.Resource) []string {
	described := r.Describe()
	if described.Files != nil {
		return described.Files
	}
	name := Name(cmp.Or(described.Unit, r.Agent))
	switch name {
	case "nfs-server", "nfs-kernel-server", "nfsserver":
		return []string{"/etc/nfs.conf", "/etc/nfs.conf.d", "/etc/exports", "/etc/exports.d", "/etc/default/" + name, "/etc/sysconfig/" + name}
	}
	return accessRules(name)
}

// postgresUnit matches Debian's postgresql@15-main, PGDG's postgresql-15, and Red Hat's postgresql.
var postgresUnit = regexp.MustCompile(`^postgresql(?:@(\d+)-([\w.-]+)|-(\d+))?$`)

// accessRules returns the files that say who may log in to the PostgreSQL server of a unit. Replication does not carry
// these files. The other settings may rightly differ between a primary and its replicas.
func accessRules(unit string) []string {
	m := postgresUnit.FindStringSubmatch(unit)
	if m == nil {
		return nil
	}
	dir := path.Join("/var/lib/pgsql", m[3], "data")
	if m[1] != "" {
		dir = path.Join("/etc/postgresql", m[1], m[2])
	}
	return []string{dir + "/pg_hba.conf", dir + "/pg_ident.conf"}
}
