package keepalived

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
)

// convertLocalServices finds each virtual_server that only monitors a local service, as in a database pair:
// every node has a single, different real server, or the server's failure stops keepalived. It
// becomes a check that moves the address.
func (r *reader) convertLocalServices(nodes []*node) {
	for _, d := range slices.Clone(nodes[0].directors) {
		var all []director
		var owners []*instance
		for _, n := range nodes {
			at := slices.IndexFunc(n.directors, func(other director) bool { return slices.Equal(other.Virtual, d.Virtual) })
			owner := slices.IndexFunc(n.instances, func(i *instance) bool {
				return slices.ContainsFunc(i.addresses, func(a address) bool { return a.ip == d.Virtual[0].Address.Addr() })
			})
			if at < 0 || owner < 0 || len(n.directors[at].Servers) != 1 {
				break
			}
			server := n.directors[at].Servers[0].Address
			shared := slices.ContainsFunc(all, func(other director) bool { return other.Servers[0].Address == server })
			if shared || server.Port() != d.Virtual[0].Address.Port() {
				break
			}
			all = append(all, n.directors[at])
			owners = append(owners, n.instances[owner])
		}
		if len(all) < len(nodes) || len(nodes) == 1 && !all[0].stopsKeepalived() {
			continue
		}

		var servers []string
		for i, own := range all {
			p := &tracker{ServiceCheck: own.localCheck(), keyword: "virtual_server", place: own.place}
			owners[i].tracks = append(owners[i].tracks, track{
				tracker: p,
				check:   p.ServiceCheck,
				place:   own.place,
				stops:   own.stopsKeepalived(),
			})
			servers = append(servers, own.Servers[0].String())
			for _, h := range slices.DeleteFunc(slices.Clone(own.hooks), serverHook.onlySwitchesKeepalived) {
				r.warn(h.place, fmt.Sprintf("%s %s is omitted: a check moves the virtual IP automatically", h.keyword,
					printable(joinCommands([][]string{h.argv}))),
					"ignore this if the script only stops or starts keepalived; otherwise run it from an [alerts.NAME]")
			}
			nodes[i].directors = slices.DeleteFunc(nodes[i].directors, func(other director) bool {
				return other.Name == own.Name
			})
		}
		r.warn(d.place, fmt.Sprintf(
			"virtual_server %s only monitors a local service (%s): it becomes a check, and the virtual IP runs where that check passes",
			d.Virtual[0], strings.Join(servers, ", ")),
			fmt.Sprintf("make the service listen on %s too, or on all addresses", d.Virtual[0].Address.Addr()))
	}
}

// stopsKeepalived reports whether a hook stops keepalived when a server is down.
func (d *director) stopsKeepalived() bool {
	return slices.ContainsFunc(d.hooks, func(h serverHook) bool {
		_, stops := newReader().rewriteProgram(h.program, checkReplacements) // its warnings do not matter: the program is left out
		return stops
	})
}

// onlySwitchesKeepalived reports whether a hook is known to do nothing but stop or start keepalived.
func (h serverHook) onlySwitchesKeepalived() bool {
	all, sure := h.commands()
	if !sure {
		return false
	}
	for _, words := range all {
		w := &rewriter{replacements: checkReplacements}
		replacement := w.rewriteCommand(words)
		switches := replacement == checkReplacements.stop || replacement == checkReplacements.start
		if !switches && !slices.Contains([]string{"sleep", "exit"}, programName(words)) {
			return false
		}
	}
	return true
}

// localCheck converts the check of a director's only server to a local check.
func (d *director) localCheck() config.ServiceCheck {
	c := config.ServiceCheck{HealthCheck: d.Check}
	port := int(d.Servers[0].Address.Port())
	switch c.Type {
	case config.CheckOn:
		c = newLocalCheck(config.CheckTCP)
		c.Port = port
	case config.CheckExec:
		c.Convention = config.ConventionPlain
	case config.CheckPing:
	default:
		if c.Port == 0 && port != int(c.Type.Port()) {
			c.Port = port
		}
	}
	c.Name = fmt.Sprintf("%s-%d", c.Type, port)
	return c
}
