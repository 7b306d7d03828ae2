package services

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"haven/config"
)

// Files are the configuration files of a service.
type Files struct {
	Paths []string // files and directories, as Debian and Red Hat have them
	// Local has patterns for the names in those directories that each installation generates for itself.
	Local []string
}

// wellKnownFiles has the files of services, by the names of their units, agents and programs.
var wellKnownFiles = []struct{ names, paths, local string }{
	{"nginx", "/etc/nginx", ""},
	{"haproxy", "/etc/haproxy", ""},
	{"apache apache2 httpd", "/etc/apache2 /etc/httpd", ""},
	{"lighttpd", "/etc/lighttpd", ""},
	{"caddy", "/etc/caddy", ""},
	{"squid", "/etc/squid", ""},
	{"postfix", "/etc/postfix", "*.db *.lmdb *.cdb *.proto *.proto.old makedefs.out"},
	{"dovecot", "/etc/dovecot", "dh.pem"},
	{"named bind9", "/etc/bind /etc/named /etc/named.conf", "rndc.key *.jnl *.jbk *.signed"},
	{"unbound", "/etc/unbound", "unbound_server.* unbound_control.* root.key"},
	{"dnsmasq", "/etc/dnsmasq.conf /etc/dnsmasq.d", ""},
	{"kea-dhcp4 kea-dhcp6 kea-dhcp4-server kea-dhcp6-server", "/etc/kea", "kea-api-password"},
	{"smbd smb nmbd nmb", "/etc/samba", "*.tdb"},
	{"nfs-server nfs-kernel-server nfsserver", "/etc/nfs.conf /etc/nfs.conf.d /etc/exports /etc/exports.d", "haven.exports"},
	{"vsftpd", "/etc/vsftpd.conf /etc/vsftpd", ""},
}

// FilesOf returns the files of a resource's service, if that is well known.
func FilesOf(r *config.Resource) Files {
	described := r.Describe()
	if described.Files != nil {
		return Files{Paths: described.Files}
	}
	program := cmp.Or(Name(described.Unit), programOf(r))
	name, _, _ := strings.Cut(program, "@")
	for _, w := range wellKnownFiles {
		if !slices.Contains(strings.Fields(w.names), name) {
			continue
		}
		paths := append(strings.Fields(w.paths),
			"/etc/default/"+name, "/etc/sysconfig/"+name, "/etc/systemd/system/"+UnitWithSuffix(program)+".d")
		return Files{Paths: paths, Local: strings.Fields(w.local)}
	}
	return Files{Paths: accessRules(program)}
}

// postgresUnit matches Debian's postgresql@15-main, PGDG's postgresql-15, and Red Hat's postgresql.
var postgresUnit = regexp.MustCompile(`^postgresql(?:@(\d+)-([\w.-]+)|-(\d+))?$`)

// accessRules returns the files that say who may log in to the PostgreSQL server of a unit. Replication does not carry
// them. The other settings may rightly differ between a primary and its replicas.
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

// LocalLines matches, by the name of a file, its lines that may differ between healthy nodes.
var LocalLines = map[string]*regexp.Regexp{
	// Postfix's installer writes the name of its host.
	"main.cf": regexp.MustCompile(`(?m)^(myhostname|mydestination)[ \t]*=.*\n([ \t].*\n)*`),
	// Each node appends and checks the lines for Haven's replicas by itself. An old node has some for former members.
	"pg_hba.conf": regexp.MustCompile(`(?m)^host(ssl)? replication,postgres haven\S* \S+ scram-sha-256\n`),
}
