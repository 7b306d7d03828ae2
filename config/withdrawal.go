package config

import (
	"fmt"
	"net/netip"
	"slices"
)

// Withdrawals returns what clients lose if next replaces old, each as a phrase such as "the virtual IP 10.0.0.100".
// What only moves to another group is not lost. Virtual IPs and directors count for the groups that serve. What an agent
// reports counts for all groups: its clients may be waiting for a stopped one, with state that the change would invalidate.
func Withdrawals(old, next *Cluster, serves func(group string) bool) (lost []string) {
	addresses := map[netip.Addr]bool{}
	var directors []Director
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			if address, ok := r.ServiceAddress(); ok {
				addresses[address] = true
			}
			directors = append(directors, directorOf(next, &r)...)
		}
	}

	for _, g := range old.Groups {
		for _, r := range g.Resources {
			if withdrawn := syntaxes[r.Agent].Withdrawn; withdrawn != nil {
				lost = append(lost, withdrawn(&r, &g, next)...)
			}
			if !serves(g.Name) {
				continue
			}
			if address, ok := r.ServiceAddress(); ok && !addresses[address] {
				lost = append(lost, "the virtual IP "+address.String())
			}
			for _, d := range directorOf(old, &r) {
				lost = append(lost, withdrawnServices(&d, directors)...)
			}
		}
	}
	return lost
}

// directorOf returns the director that a resource runs, or nothing.
func directorOf(c *Cluster, r *Resource) []Director {
	name, _ := r.DirectorName()
	if d, ok := c.Director(name); ok {
		return []Director{d}
	}
	return nil
}

// withdrawnServices returns the virtual services and real servers of d that none of the next directors has.
func withdrawnServices(d *Director, next []Director) (lost []string) {
	for _, v := range d.Virtual {
		i := slices.IndexFunc(next, func(n Director) bool { return slices.Contains(n.Virtual, v) })
		if i < 0 {
			lost = append(lost, fmt.Sprintf("the virtual service %s", v))
			continue
		}
		for _, server := range d.Servers {
			if !slices.ContainsFunc(next[i].Servers, func(n RealServer) bool { return n.Address == server.Address }) {
				lost = append(lost, fmt.Sprintf("the real server %s of %s", server, v))
			}
		}
	}
	return lost
}
