// Package services infers from a resource's definition which units, processes, ports and file systems it
// provides. Validation uses that to find checks and resources that refer to the same service.
package services

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"haven/config"
)

// wellKnownServices lists services by the names of their units and agents, with the names of their processes
// and the ports that they open unless they are configured otherwise.
var wellKnownServices = []struct {
	names, processes string
	ports            []int
}{
	{"nginx", "nginx", []int{80, 443}},
	{"apache apache2 httpd", "apache2 httpd", []int{80, 443}},
	{"lighttpd caddy", "", []int{80, 443}},
	{"mariadb mysql mysqld", "mariadbd mysqld", []int{3306}},
	{"postgresql pgsql", "postgres", []int{5432}},
	{"redis redis-server", "redis-server", []int{6379}},
	{"valkey valkey-server", "valkey-server", []int{6379}},
	{"named bind9", "named", []int{53}},
	{"unbound dnsmasq", "", []int{53}},
	{"postfix exim4", "", []int{25}},
	{"dovecot", "", []int{110, 143, 993, 995}},
	{"slapd", "", []int{389, 636}},
	{"vsftpd proftpd", "", []int{21}},
	{"nfs nfs-server nfs-kernel-server nfsserver", "nfsd", []int{2049}},
	{"smbd smb", "smbd", []int{445}},
}

// ProvidedTarget describes the target of check s if only resource r provides that target; otherwise it returns "".
func ProvidedTarget(g *config.Group, r *config.Resource, s *config.ServiceCheck) string {
	if a, ok := r.ServiceAddress(); ok {
		plain := a.WithZone("")
		usesAddress := s.Address == plain || s.Source == plain || slices.Contains(s.Addresses, plain)
		if !usesAddress || isOnEveryNode(g, r) {
			return ""
		}
		return "address " + a.String()
	}

	port := LocalPort(&s.HealthCheck)
	switch {
	case s.Type == config.CheckUnit && config.UnitWithSuffix(strings.TrimPrefix(r.Agent, "systemd:")) == config.UnitWithSuffix(s.Subject):
		return "unit " + s.Subject
	case s.Type == config.CheckFile && mounts(r, s.Subject):
		return "the file system of " + s.Subject
	case s.Type == config.CheckExec && len(s.Command) > 0 && mounts(r, s.Command[0]):
		return "the file system of " + s.Command[0]
	case s.Everywhere != "": // the check probes the unit that runs on every node
	case s.Type == config.CheckProcess && slices.Contains(processesOf(r), filepath.Base(s.Subject)):
		return "process " + s.Subject
	case port != 0 && slices.Contains(portsOf(g, r), port):
		return fmt.Sprintf("port %d of %s", port, r.Name)
	}
	return ""
}

// LocalPort returns the port of this node that the check connects to, or 0.
func LocalPort(c *config.HealthCheck) int {
	if c.Type == config.CheckExec || c.Address.IsValid() && !c.Address.IsLoopback() {
		return 0
	}
	return cmp.Or(c.Port, int(c.Type.Port()))
}

// isOnEveryNode reports whether the standbys may have the address on lo, as real servers.
func isOnEveryNode(g *config.Group, address *config.Resource) bool {
	return address.Params["lvs_support"] != "" || slices.ContainsFunc(g.Resources,
		func(r config.Resource) bool { return len(r.Describe().Loopback) > 0 })
}

// mounts reports whether path is on a file system that the resource mounts.
func mounts(r *config.Resource, path string) bool {
	dir := r.MountPoint()
	return dir != "" && strings.HasPrefix(filepath.Clean(path), dir+"/")
}

// programOf returns the name of a resource's unit or agent, or of the program that an exec resource ends with.
func programOf(r *config.Resource) string {
	command := r.Describe().Command
	_, executed, hasExec := strings.CutLast(" "+command, " exec ")
	if hasExec {
		command = executed
	}
	if words := strings.Fields(command); len(words) > 0 {
		return filepath.Base(words[0])
	}
	return Name(r.Agent)
}

// knownService returns what wellKnownServices has about the resource.
func knownService(r *config.Resource) (processes []string, ports []int) {
	for _, w := range wellKnownServices {
		if slices.Contains(strings.Fields(w.names+" "+w.processes), programOf(r)) {
			return strings.Fields(w.processes), w.ports
		}
	}
	return nil, nil
}

func processesOf(r *config.Resource) []string {
	processes, _ := knownService(r)
	if r.Check != nil && r.Check.Type == config.CheckProcess {
		processes = append(processes, filepath.Base(r.Check.Subject))
	}
	return append(processes, programOf(r))
}

// WellKnownPortsOf returns the ports that the resource's service opens by default, if the service is known.
func WellKnownPortsOf(r *config.Resource) []int {
	_, ports := knownService(r)
	return ports
}

// listenPattern finds the ports that a command line tells a server to open. HOST:PORT alone may be a server that the
// program connects to, so the host is returned too.
var listenPattern = regexp.MustCompile(`(?i)(?:listen[\w-]*[\s=:]+(?:\S*:)?|\s--port[\s=]|http\.server\s+|[\s=]([\d.*]*|\[[\da-f:]*\]):)(\d+)\b`)

// portsOf returns the ports that the resource listens on. Configured ports override well-known ones.
func portsOf(g *config.Group, r *config.Resource) (ports []int) {
	var configured []string
	if r.Check != nil {
		if probed := LocalPort(&r.Check.HealthCheck); probed != 0 {
			configured = append(configured, strconv.Itoa(probed))
		}
	}
	for _, port := range r.Describe().Ports {
		configured = append(configured, strconv.Itoa(port))
	}
	for _, m := range listenPattern.FindAllStringSubmatch(r.Describe().Command, -1) {
		host := strings.Trim(m[1], "[]")
		hasHost := func(other config.Resource) bool {
			a, ok := other.ServiceAddress()
			return ok && a.String() == host
		}
		wildcard := slices.Contains([]string{"", "*", "0.0.0.0", "::"}, host)
		if wildcard || slices.ContainsFunc(g.Resources, hasHost) {
			configured = append(configured, m[2])
		}
	}
	if len(configured) == 0 {
		return WellKnownPortsOf(r)
	}
	for _, text := range configured {
		if port, err := strconv.Atoi(text); err == nil {
			ports = append(ports, port)
		}
	}
	return ports
}

// Name returns an agent's name without its kind: nginx for systemd:nginx.service and ocf:heartbeat:nginx.
func Name(agent string) string {
	return strings.TrimSuffix(agent[strings.LastIndexByte(agent, ':')+1:], ".service")
}

// ResourceForUnit returns the group's resource that runs a systemd unit, or nil.
func ResourceForUnit(g *config.Group, unit string) *config.Resource {
	for i := range g.Resources {
		if r := &g.Resources[i]; r.RunsUnit(unit) {
			return r
		}
	}
	return nil
}
