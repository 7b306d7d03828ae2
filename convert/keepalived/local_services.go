package keepalived

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
)

// convertLocalServices finds each virtual_server that only monitors a local service, as in a database pair:
// every node has a single, different real server. It becomes a check that moves the address.
func (r *reader) convertLocalServices(nodes []*node) {
	indexes := make([]nodeIndex, len(nodes))
	for i, n := range nodes {
		indexes[i] = newNodeIndex(n)
	}
	for _, d := range slices.Clone(nodes[0].directors) {
		var all []director
		var owners []*instance
		for _, index := range indexes {
			own := index.directors[d.Virtual[0]]
			owner := index.instances[d.Virtual[0].Address.Addr()]
			if !slices.Equal(own.Virtual, d.Virtual) || owner == nil || len(own.Servers) != 1 {
				break
			}
			server := own.Servers[0].Address
			shared := slices.ContainsFunc(all, func(other director) bool { return other.Servers[0].Address == server })
			if shared || server.Port() != d.Virtual[0].Address.Port() {
				break
			}
			all = append(all, own)
			owners = append(owners, owner)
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

// nodeIndex finds the parts of a node's file.
type nodeIndex struct {
	directors map[config.Virtual]director // by their first virtual service
	instances map[netip.Addr]*instance    // the first one that has each address
}

func newNodeIndex(n *node) nodeIndex {
	index := nodeIndex{directors: map[config.Virtual]director{}, instances: map[netip.Addr]*instance{}}
	for _, d := range n.directors {
		index.directors[d.Virtual[0]] = d
	}
	for _, i := range slices.Backward(n.instances) {
		for _, a := range i.addresses {
			index.instances[a.ip] = i
		}
	}
	return index
}
