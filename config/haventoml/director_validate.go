package haventoml

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/config/internal/ipvstext"
	"haven/internal/tomltext"
	"haven/problem"
)

// Limits of a director.
const (
	maxPersistence = 31 * 24 * time.Hour
	maxWeight      = 65535
	maxQuorum      = maxWeight * ipvstext.MaxServers
	maxSlowStart   = time.Hour
	maxIdleTimeout = 24 * 24 * time.Hour // the kernel counts milliseconds in 31 bits
)

// validateDirectors checks each director, and that no two share a service.
func (v *validator) validateDirectors() {
	names := map[string]string{}
	owners := map[string]string{}
	var synced *config.Director
	for i := range v.cluster.Directors {
		d := &v.cluster.Directors[i]
		v.validateSectionName(v.at("ipvs", d.Name), "a director", d.Name, names)
		v.add(directorKeys.check(d, fmt.Sprintf("director %q", d.Name), v.below("ipvs", d.Name)))
		c := directorValidator{validator: v, director: d}
		c.validateVirtual(owners)
		c.validateScheduling()
		c.validatePersistence()
		c.validateServers()
		c.validateQuorum()
		c.validateCheck(&d.Check, "check")
		c.validateHooks()
		c.validateTimeouts()
		if d.Sync == nil {
			continue
		}
		c.validateSync(synced)
		if synced == nil {
			synced = d
		}
	}
}

// directorValidator checks one director.
type directorValidator struct {
	*validator
	director *config.Director
}

func (v *directorValidator) place(path ...string) problem.Place {
	return v.at(slices.Concat([]string{"ipvs", v.director.Name}, path)...)
}

func noVirtualMessage(name string) string {
	return fmt.Sprintf("director %q has no virtual service", name)
}

func noServersMessage(name string) string {
	return fmt.Sprintf("director %q has neither servers nor a fallback", name)
}

func (v *directorValidator) validateVirtual(owners map[string]string) {
	d := v.director
	if len(d.Virtual) == 0 {
		v.fail(v.place("virtual"), noVirtualMessage(d.Name), `add virtual = "10.0.0.100:80"`)
	}
	for _, service := range d.Virtual {
		where := v.place("virtual", service.Text())
		a := service.Address.Addr()
		switch {
		case service.Mark != 0 && (service.Address != netip.AddrPort{} || service.Protocol != ""):
			v.fail(where, fmt.Sprintf("a firewall mark of director %q has an address or a protocol", d.Name), `use "fwmark:1"`)
		case service.Mark != 0:
		case !service.Address.IsValid() || !slices.Contains(ipvstext.Protocols, service.Protocol) || service.IPv6:
			v.fail(where, fmt.Sprintf("%q of director %q is not a virtual service", service.Text(), d.Name),
				`use "10.0.0.100:80"`)
			continue
		case !isPlainAddress(a) || !isUnicast(a) || a.IsLoopback():
			v.fail(where, fmt.Sprintf("%s cannot be used as a virtual IP", a),
				`use an address that clients reach, such as "10.0.0.100:80"`)
		case service.Address.Port() == 0 && d.Persistence == 0:
			v.fail(where,
				fmt.Sprintf("virtual service %s has port 0 (all ports) but no persistence, which the kernel requires for port 0",
					service.Text()), `add persistence = "5m", or a port`)
		}
		if service.Is6() != d.Virtual[0].Is6() {
			v.fail(where,
				fmt.Sprintf("director %q has both IPv4 and IPv6 virtual services: they cannot share servers", d.Name),
				"use a separate director for each address family")
		}
		v.claim(service, where, owners)
		if d.OnePacket && service.Mark == 0 && service.Protocol != "udp" {
			v.fail(v.place("one_packet"), fmt.Sprintf("one_packet requires UDP, but virtual service %s of director %q is %s",
				service.Text(), d.Name, service.Protocol),
				fmt.Sprintf("use %q, or remove it", service.Address.String()+"/udp"))
		}
	}
}

// claim records which director has a virtual service, and reports a duplicate.
func (v *directorValidator) claim(service config.Virtual, where problem.Place, owners map[string]string) {
	d := v.director
	if other, ok := owners[service.String()]; ok {
		what := fmt.Sprintf("virtual service %s is in director %q and in director %q", service.Text(), other, d.Name)
		if other == d.Name {
			what = fmt.Sprintf("virtual service %s is in director %q twice", service.Text(), d.Name)
		}
		v.fail(where, what, "list each service once: a node has only one IPVS table")
	}
	owners[service.String()] = d.Name
}

func (v *directorValidator) validateScheduling() {
	d := v.director
	if !slices.Contains(config.Schedulers, d.Scheduler) {
		v.fail(v.place("scheduler"), fmt.Sprintf("%q is not a scheduler", d.Scheduler), config.Suggest(d.Scheduler, config.Schedulers,
			map[string]string{"maglev": "mh", "roundrobin": "rr", "round-robin": "rr", "leastconn": "lc"},
			"use one of the kernel's schedulers:"))
	}
	hashes := d.Scheduler == "sh" || d.Scheduler == "mh"
	for i, flag := range d.Flags {
		where := v.place("flags")
		switch flag {
		case "fallback", "port":
			if !hashes {
				v.fail(where.On(flag),
					fmt.Sprintf("the flag %q is for the schedulers sh and mh; director %q has %s", flag, d.Name, d.Scheduler),
					"remove it")
			}
		case "flag-1", "flag-2":
			if hashes {
				v.fail(where.On(flag), fmt.Sprintf("%s must be written by its name with the scheduler %s", flag, d.Scheduler),
					fmt.Sprintf("use flags = [%q]", map[string]string{"flag-1": "fallback", "flag-2": "port"}[flag]))
			}
		case "flag-3":
		default:
			fix := "use fallback or port (schedulers sh and mh), flag-1, flag-2 or flag-3"
			if _, name, ok := strings.Cut(flag, "-"); ok && (name == "fallback" || name == "port") {
				fix = fmt.Sprintf("did you mean %q? %s", name, fix)
			}
			v.fail(where.On(flag), fmt.Sprintf("%q is not a scheduler flag", flag), fix)
		}
		if i > 0 && d.Flags[i-1] == flag {
			v.fail(where.On(flag), fmt.Sprintf("director %q has the flag %q twice", d.Name, flag), "list each flag once")
		}
	}
}

func (v *directorValidator) validatePersistence() {
	d := v.director
	if p := d.Persistence; p > 0 && p < maxPersistence && p%time.Second != 0 {
		v.fail(v.place("persistence"),
			fmt.Sprintf("persistence %s of director %q is not a whole number of seconds, which the kernel requires",
				config.FormatDuration(p), d.Name),
			fmt.Sprintf("use persistence = %q", config.FormatDuration(roundUpToSeconds(p))))
	}
	addressBits := 32
	if len(d.Virtual) > 0 && d.Virtual[0].Is6() {
		addressBits = 128
	}
	if bits := d.PersistenceBits; bits < 0 || bits >= addressBits {
		v.fail(v.place("persistence_netmask"), fmt.Sprintf("%d is not a netmask of 1 to %d bits", bits, addressBits),
			"remove it: each address is then a separate client")
	} else if bits > 0 && d.Persistence == 0 {
		v.fail(v.place("persistence_netmask"),
			fmt.Sprintf("director %q has a persistence_netmask without persistence", d.Name),
			`add persistence = "5m", or remove it`)
	}
}

func (v *directorValidator) validateServers() {
	d := v.director
	if len(d.Servers) == 0 && d.Fallback == nil {
		v.fail(v.place("servers"), noServersMessage(d.Name), serversExample)
	}
	if len(d.Servers) > ipvstext.MaxServers {
		v.fail(v.place("servers"), fmt.Sprintf("director %q has more than %d servers", d.Name, ipvstext.MaxServers),
			"use fewer servers, or several directors")
	}
	seen := map[netip.AddrPort]bool{}
	ports := map[uint16]bool{} // of the virtual services
	for _, service := range d.Virtual {
		ports[service.Address.Port()] = true
	}
	for i := range d.Servers {
		s := &d.Servers[i]
		path := []string{"servers", s.String()}
		v.validateServer(s, path...)
		if isDuplicateServer(s.Address, seen, ports) {
			v.fail(v.place(path...), fmt.Sprintf("server %s is in director %q twice", s, d.Name),
				"list each server once, with its weight")
		}
		seen[s.Address] = true
		if s.Check != nil {
			v.validateCheck(s.Check, slices.Concat(path, []string{"check"})...)
		}
		v.validateProbePort(s, path)
	}
	if f := d.Fallback; f != nil {
		v.validateServer(f, "fallback")
		if f.Check != nil {
			v.fail(v.place("fallback", "check"),
				fmt.Sprintf("the fallback of director %q has a check, but a fallback is never checked: it serves when all other servers are down",
					d.Name),
				"remove it")
		}
		if f.Weight == 0 {
			v.fail(v.place("fallback"),
				fmt.Sprintf("the fallback of director %q has weight 0: it would get no connections", d.Name),
				"remove the weight")
		}
	}
}

// isDuplicateServer reports whether server is among seen. A server without a port uses the port of each
// virtual service.
func isDuplicateServer(server netip.AddrPort, seen map[netip.AddrPort]bool, virtualPorts map[uint16]bool) bool {
	if seen[server] {
		return true
	}
	if server.Port() != 0 {
		return virtualPorts[server.Port()] && seen[netip.AddrPortFrom(server.Addr(), 0)]
	}
	for port := range virtualPorts {
		if seen[netip.AddrPortFrom(server.Addr(), port)] {
			return true
		}
	}
	return false
}

func (v *directorValidator) validateServer(s *config.RealServer, path ...string) {
	d := v.director
	where := v.place(path...)
	a := s.Address.Addr()
	switch {
	case !a.IsValid() || !isPlainAddress(a) || !isUnicast(a):
		v.fail(where, fmt.Sprintf("%s cannot be used as a server address", a),
			`use an address that the director reaches, such as "10.0.0.21:80"`)
		return
	case len(d.Virtual) > 0 && a.Is6() != d.Virtual[0].Is6():
		virtualFamily := "IPv4"
		if d.Virtual[0].Is6() {
			virtualFamily = "IPv6"
		}
		v.fail(where, fmt.Sprintf("server %s of director %q is %s, and its virtual services are %s",
			s, d.Name, ipvstext.Family(a), virtualFamily),
			"use servers of the same address family, or a separate director")
	}
	// NAT to another port of the virtual address reaches a program on the director.
	local := func(service config.Virtual) bool {
		bothHavePorts := s.Address.Port() != 0 && service.Address.Port() != 0
		return s.Forward == config.ForwardNAT && bothHavePorts && service.Address.Port() != s.Address.Port()
	}
	if slices.ContainsFunc(d.Virtual, func(service config.Virtual) bool { return service.Address.Addr() == a && !local(service) }) {
		v.fail(where, fmt.Sprintf("server %s of director %q is one of its virtual IPs: packets would loop", s, d.Name),
			`use the server's own address, or "local" for a service on the director itself`)
	}
	v.add(serverKeys.check(s, "server "+s.String(), func(...string) problem.Place { return where }))
	if s.Lower != 0 && s.Upper == 0 {
		v.fail(where, fmt.Sprintf("server %s has a lower connection limit but no upper limit", s),
			"add upper=, or remove lower=")
	} else if s.Lower >= s.Upper && s.Lower != 0 {
		v.fail(where,
			fmt.Sprintf("server %s has a lower limit of %d, which is not below its upper limit of %d", s, s.Lower, s.Upper),
			"set lower= below upper=; the default is three quarters of upper=")
	}
	v.validateServerPort(s, where)
}

// validateServerPort rejects a server's port if the forwarding method cannot deliver packets to it.
func (v *directorValidator) validateServerPort(s *config.RealServer, where problem.Place) {
	d := v.director
	a := s.Address.Addr()
	for _, service := range d.Virtual {
		own := s.Address.Port()
		if own == 0 || own == service.Address.Port() {
			continue
		}
		switch {
		case service.Mark == 0 && service.Address.Port() == 0:
			v.fail(where,
				fmt.Sprintf("server %s specifies a port, but virtual service %s of director %q covers all ports", s,
					service.Text(), d.Name),
				fmt.Sprintf("use %q", a))
		case s.Forward == config.ForwardNAT:
			continue
		case service.Mark != 0:
			v.fail(where,
				fmt.Sprintf("server %s specifies a port, but forward = %q does not rewrite ports", s,
					s.Forward),
				fmt.Sprintf("use %q (and check = { port = %d } for its check), or forward=nat", a, own))
		default:
			v.fail(where,
				fmt.Sprintf("server %s has a different port from virtual service %s, but forward = %q does not rewrite ports: "+
					"clients would reach port %d on it", s, service.Text(), s.Forward, service.Address.Port()),
				fmt.Sprintf("use %q, or forward=nat", a))
		}
		return
	}
}

// validateProbePort checks that a server has a port to probe.
func (v *directorValidator) validateProbePort(s *config.RealServer, path []string) {
	c := v.director.CheckOf(*s)
	hasPort := s.Address.Port() != 0 || c.Port != 0 || c.Type.Port() != 0
	if hasPort || !c.Type.NeedsPort() {
		return
	}
	for _, service := range v.director.Virtual {
		if service.Address.Port() == 0 {
			v.fail(v.place(path...),
				fmt.Sprintf("server %s has no port for the %s check, and %s has none either", s, c.Type, service.Text()),
				`use check = { type = "…", port = 80 }, or check = "ping" or "on"`)
			return
		}
	}
}

func unreachableQuorumMessage(d *config.Director) string {
	sum := 0
	for i := range d.Servers {
		sum += d.Servers[i].Weight
	}
	if d.Hysteresis > 0 && d.Quorum <= sum {
		return fmt.Sprintf("director %q regains quorum at %d (quorum plus hysteresis), but its weights add up to %d: it could never recover from quorum loss",
			d.Name, d.Quorum+d.Hysteresis, sum)
	}
	return fmt.Sprintf("the quorum of director %q is %d, but its weights add up to %d: it would never serve", d.Name,
		d.Quorum, sum)
}

func (v *directorValidator) validateTimeouts() {
	d := v.director
	if d.Timeouts == (config.IdleTimeouts{}) {
		return
	}
	v.add(idleKeys.check(&d.Timeouts, fmt.Sprintf("the timeouts of director %q", d.Name),
		v.below("ipvs", d.Name, "timeouts")))
	hasTimeouts := func(other config.Director) bool { return other.Timeouts != config.IdleTimeouts{} }
	first := v.cluster.Directors[slices.IndexFunc(v.cluster.Directors, hasTimeouts)]
	if first.Timeouts != d.Timeouts {
		v.fail(v.place("timeouts"),
			fmt.Sprintf("directors %q and %q have different timeouts, but IPVS timeouts are global", first.Name, d.Name),
			"use the same values in both, or set timeouts in only one")
	}
}

func (v *directorValidator) validateQuorum() {
	d := v.director
	where := v.place("quorum")
	sum := 0
	dynamic := false
	for i := range d.Servers {
		sum += d.Servers[i].Weight
		c := d.CheckOf(d.Servers[i])
		if c.Type == config.CheckExec && c.Convention == config.ConventionKeepalived {
			dynamic = true
		}
	}
	switch {
	case d.Quorum < 1 || d.Quorum > maxQuorum:
		v.fail(where, fmt.Sprintf("quorum = %d of director %q is out of range", d.Quorum, d.Name),
			"use a sum of weights, 1 or more; 1 by default")
	case d.Hysteresis < 0 || d.Hysteresis >= d.Quorum:
		v.fail(v.place("hysteresis"),
			fmt.Sprintf("hysteresis = %d of director %q is not less than its quorum, %d: quorum would be lost only with the last server, or never",
				d.Hysteresis, d.Name, d.Quorum), fmt.Sprintf("use hysteresis = %d or less", d.Quorum-1))
	case dynamic || len(d.Servers) == 0: // a check's exit code sets the weight
	case sum == 0 && d.Quorum == 1:
		v.warn(v.place("servers"),
			fmt.Sprintf("all servers of director %q have weight 0: none will receive connections", d.Name),
			"give at least one server a weight above 0")
	case d.Quorum+d.Hysteresis > sum:
		fix := fmt.Sprintf("use quorum = %d or less", max(sum, 1))
		if d.Quorum <= sum {
			fix = fmt.Sprintf("use hysteresis = %d or less", sum-d.Quorum)
		}
		v.fail(where, unreachableQuorumMessage(d), fix)
	}
}

func (v *directorValidator) validateHooks() {
	for _, r := range hookKeys {
		if hook, ok := r.(field[config.DirectorHooks, []string]); ok && *hook.at(&v.director.Hooks) != nil {
			v.validateProgram(v.place("hooks", hook.name), fmt.Sprintf("%s of director %q", hook.name, v.director.Name),
				*hook.at(&v.director.Hooks))
		}
	}
}

// validateProgram checks that a command names a file: there is no search path and no shell.
// what is the command's name for messages.
func (v *validator) validateProgram(where problem.Place, what string, command []string) {
	const example = `use ["/etc/haven/script", "argument"]`
	switch {
	case len(command) == 0 || command[0] == "":
		v.fail(where, what+" is empty", example)
	case strings.ContainsRune(strings.Join(command, ""), 0):
		v.fail(where, what+" contains a NUL byte", example)
	case !filepath.IsAbs(command[0]):
		fix := example
		if strings.ContainsAny(command[0], " |;&$<>") && len(command) == 1 {
			fix = fmt.Sprintf(`use ["/bin/sh", "-c", %s]`, tomltext.Quote(command[0]))
		}
		v.fail(where, fmt.Sprintf("%s: %q is not the path of an executable", what, command[0]), fix)
	case len(command) == 1 && strings.ContainsRune(command[0], ' '):
		v.fail(where, fmt.Sprintf("%s: %q has arguments in the executable's path", what, command[0]),
			"use "+quoteList(strings.Fields(command[0])))
	}
}

func (v *directorValidator) validateSync(synced *config.Director) {
	s := v.director.Sync
	if s.ID < 1 || s.ID > 255 {
		v.fail(v.place("sync", "id"), fmt.Sprintf("sync id %d of director %q is out of range", s.ID, v.director.Name),
			fmt.Sprintf("use 1 to 255; the default, derived from the cluster name, is %d", config.DefaultSyncID(v.cluster.Name)))
	}
	if s.Interface != "" && !config.IsInterfaceName(s.Interface) {
		v.fail(v.place("sync"), fmt.Sprintf("%q is not an interface", s.Interface),
			`use sync = "eth1", or sync = true for the interface with the node's first address`)
	}
	if synced != nil && *synced.Sync != *s {
		v.fail(v.place("sync"),
			fmt.Sprintf("directors %q and %q have different sync settings, but a node has only one IPVS sync daemon of each kind",
				synced.Name, v.director.Name), "use the same interface and id in all directors that have sync")
	}
}
