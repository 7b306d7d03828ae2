package servicefiles

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"haven/config"
)

// place says what the location of a file tells about the file; see hier(7).
type place int

const (
	placeNode          place = iota // files that describe the machine or are temporary, and are never compared
	placeConfiguration              // /etc
	placePackages                   // /usr, whose versions differ during an upgrade
	placeState                      // /var, where services keep what they have written
	placeSite                       // /opt, /srv, /usr/local, /var/www and all others, whose files come from an administrator
)

// nodeDirs matches the directories and files outside /etc that have placeNode.
var nodeDirs = strings.Fields(`
	/boot /dev /proc /run /sys /tmp /root/.* /home/*/.*
	/var/backups /var/lock /var/log /var/mail /var/run /var/spool /var/tmp /var/lib/haven* /var/lib/systemd
	/lib/systemd /usr/lib/systemd /usr/lib/*/systemd /usr/lib/locale /usr/lib/*/gconv /lib/lsb /usr/lib/lsb
	/usr/share/ca-certificates /usr/share/dbus-1 /usr/share/fonts /usr/share/locale /usr/share/zoneinfo
	/usr/bin/haven /usr/sbin/havend /usr/local/bin/haven /usr/local/sbin/havend`)

// nodeConfiguration matches what configures the machine and not a service. Almost every program reads some of these
// files.
var nodeConfiguration = belowEtc(`
	passwd group shadow gshadow subuid subgid shells login.defs security sudo* pam.d/common-* authselect sssd userdb
	hostname hostid machine-* mailname adjtime localtime timezone locale.* default/locale *-release debian_version issue* motd
	hosts host.conf resolv* nsswitch.conf gai.conf networks protocols services network netplan NetworkManager iproute2
	fstab mtab crypttab lvm iscsi multipath* udev modprobe.d sysctl.* selinux apparmor*
	systemd dbus-1 tmpfiles.d rc?.d ld.so.* alternatives apt dpkg environment profile* bash* fonts
	mime.types python[23]* perl java java-* crypto-policies ssl/openssl.cnf pki/tls/openssl.cnf
	ssl/certs/ca-certificates.crt ssl/certs/java ssl/certs/*.[0-9] pki/ca-trust haven* ha.d heartbeat`)

// sharedConfiguration matches the directories that have the files of several services, or of a server and its clients.
var sharedConfiguration = belowEtc(`
	default sysconfig init.d pam.d logrotate.d cron* credstore* opt xdg
	ssl pki certs letsencrypt dehydrated ssh ldap openldap mysql openvpn wireguard containers`)

// belowEtc returns the patterns in a text, which are relative to /etc, as absolute ones.
func belowEtc(text string) (patterns []string) {
	for name := range strings.FieldsSeq(text) {
		patterns = append(patterns, "/etc/"+name)
	}
	return patterns
}

// byproducts matches the usual names of what programs write while they run. A write may have preceded Haven.
var byproducts = strings.Fields(`
	log logs tmp temp cache .cache lost+found __pycache__ *.pyc *.log *.log.* *.pid *.lock *.sock *.tdb *.jnl *.jbk *.signed`)

// spareSuffix matches what administrators append to the name of a copy that they make before an edit.
var spareSuffix = regexp.MustCompile(`(?i)[._-](?:(?:backup|bak|bkp|old|orig|save)[\d._-]*|20\d\d-?\d\d-?\d\d[\d._:-]*)$`)

// isSpare reports whether a path in /etc looks like such a copy. A spare counts only if a service is known to use it. In a
// directory such as sites-enabled, a copy may be as effective as the original.
func isSpare(name string) bool {
	return config.IsWithin(name, "/etc") && spareSuffix.MatchString(path.Base(name)) && !matches(includedDirs, path.Dir(name))
}

// incidental matches the files in /usr that a program opens only because they are installed. It also matches shared
// libraries: their names change with upgrades, and a program that lacks a library cannot be executed in a rehearsal.
var incidental = []string{"*.pth", "*.dist-info", "*.egg-info", "_distutils_hack", "*.so.*"}

// placeOf returns the place of a path. What is not a clean, absolute path has placeNode.
func placeOf(name string) place {
	switch {
	case !path.IsAbs(name), path.Clean(name) != name, name == "/", !utf8.ValidString(name):
		return placeNode
	case config.IsWithin(name, "/etc"):
		if matchesLineage(nodeConfiguration, name) {
			return placeNode
		}
		return placeConfiguration
	case matchesLineage(nodeDirs, name):
		return placeNode
	case isWithinAny(name, "/usr/local", "/var/www"):
		return placeSite
	case isWithinAny(name, "/usr", "/bin", "/sbin", "/lib", "/lib64", "/snap", "/nix"):
		return placePackages
	case config.IsWithin(name, "/var"):
		return placeState
	}
	return placeSite
}

// MayBeCompared reports whether a path may be expected to be the same on two nodes. It does no I/O.
func MayBeCompared(name string) bool { return placeOf(name) != placeNode }

// isShared reports whether a directory has the files of unrelated services, so that using one file says nothing about
// the others.
func isShared(dir string) bool {
	switch path.Dir(dir) {
	case "/", "/home", "/usr/local":
		return true
	}
	return dir == "/usr/local" || dir == "/var/www" || matchesLineage(sharedConfiguration, dir) && !strings.HasSuffix(dir, "conf.d")
}

func isWithinAny(name string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return config.IsWithin(name, dir) })
}

// matchesLineage reports whether a path, or a directory above it, matches one of the patterns.
func matchesLineage(patterns []string, name string) bool {
	return slices.ContainsFunc(lineage(name), func(name string) bool { return matches(patterns, name) })
}
