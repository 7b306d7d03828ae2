package keepalived

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
)

// convertLocalServices finds each virtual_server that only monitors a local service, as in a database pair:
// every node has a single, different real server. It becomes a check that moves the address.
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
		if len(all) < max(len(nodes), 2) {
			continue
		}

		var servers []string
		for i, own := range all {
			p := &tracker{ServiceCheck: own.localCheck(), keyword: "virtual_server", place: own.place}
			owners[i].tracks = append(owners[i].tracks, track{tracker: p, check: p.ServiceCheck, place: own.place})
			servers = append(servers, own.Servers[0].String())
			for _, h := range own.hooks {
				r.warn(h.place, fmt.Sprintf("%s %s no longer runs: a check moves the virtual IP automatically", h.keyword,
					printable(joinCommands([][]string{h.argv}))),
					"if the script does more than stop or start keepalived, make it the group's failed or standby hook")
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
