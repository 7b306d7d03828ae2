package config

import (
	"fmt"
	"slices"
)

// AgentWithdrawals returns what the clients of r, a resource of g, lose if next becomes the configuration, as far as
// only the resource's agent knows that.
type AgentWithdrawals func(r *Resource, g *Group, next *Cluster) []string

// Withdrawals returns what clients lose if next replaces old, each as a phrase such as "the virtual IP 10.0.0.100".
// What only moves to another group is not lost. Virtual IPs and directors count for the groups that serve. What ofAgent
// reports counts for all groups: its clients may be waiting for a stopped one, with state that the change would invalidate.
func Withdrawals(old, next *Cluster, serves func(group string) bool, ofAgent AgentWithdrawals) (lost []string) {
	before, after := old.Indexed(), next.Indexed()
	pools := map[Virtual][]RealServer{}
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			d := directorOf(after, &r)
			for _, v := range d.Virtual {
				pools[v] = d.Servers
			}
		}
	}

	for _, g := range old.Groups {
		for _, r := range g.Resources {
			lost = append(lost, ofAgent(&r, &g, next)...)
			if !serves(g.Name) {
				continue
			}
			if address, ok := r.ServiceAddress(); ok {
				if _, remains := after.GroupWithAddress(address); !remains {
					lost = append(lost, "the virtual IP "+address.String())
				}
			}
			lost = append(lost, withdrawnServices(directorOf(before, &r), pools)...)
		}
	}
	return lost
}

// directorOf returns the director that a resource runs, or a zero Director.
func directorOf(c Indexed, r *Resource) Director {
	name, _ := r.DirectorName()
	d, _ := c.Director(name)
	return d
}

// withdrawnServices returns the virtual services and real servers of d that the next configuration lacks. pools has the
// real servers of each of its virtual services.
func withdrawnServices(d Director, pools map[Virtual][]RealServer) (lost []string) {
	for _, v := range d.Virtual {
		pool, remains := pools[v]
		if !remains {
			lost = append(lost, fmt.Sprintf("the virtual service %s", v))
			continue
		}
		for _, server := range d.Servers {
			if !slices.ContainsFunc(pool, func(n RealServer) bool { return n.Address == server.Address }) {
				lost = append(lost, fmt.Sprintf("the real server %s of %s", server, v))
			}
		}
	}
	return lost
}
