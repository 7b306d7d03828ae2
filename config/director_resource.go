package config

import (
	"crypto/sha256"
	"slices"
)

// DirectorAgent is the agent that runs a director: ipvs::NAME in a group's line.
const DirectorAgent = "ipvs"

// ldirectordAgent reads its directors from a file on each node.
const ldirectordAgent = "ldirectord"

// RealserverAgent puts a director's address on lo on the nodes where the director does not run.
const RealserverAgent = "realserver"

// DirectorName returns the NAME of the [ipvs.NAME] that the resource runs, if any.
func (r *Resource) DirectorName() (string, bool) {
	switch {
	case r.Agent != DirectorAgent || len(r.Args) > 1:
		return "", false
	case len(r.Args) == 1:
		return r.Args[0], true
	}
	name := r.Params["name"]
	return name, name != ""
}

// SyncAgent is the agent that synchronises the connections of all directors, as their key sync does.
const SyncAgent = "LVSSyncDaemonSwap"

// SyncOf returns the synchronisation that a resource of SyncAgent asks for. The kernel has only one,
// so that of a director wins.
func (c *Cluster) SyncOf(r *Resource) *ConnectionSync {
	if i := slices.IndexFunc(c.Directors, func(d Director) bool { return d.Sync != nil }); i >= 0 {
		return c.Directors[i].Sync
	}
	s := ConnectionSync{ID: DefaultSyncID(c.Name)}
	if len(r.Args) > 1 {
		s.Interface = r.Args[1]
	}
	return &s
}

// DirectorGroup returns the group and resource that run a director, if any.
func (c *Cluster) DirectorGroup(name string) (group, resource string, ok bool) {
	for i := range c.Groups {
		for j := range c.Groups[i].Resources {
			if n, ok := c.Groups[i].Resources[j].DirectorName(); ok && n == name {
				return c.Groups[i].Name, c.Groups[i].Resources[j].Name, true
			}
		}
	}
	return "", "", false
}

// MarkAddressBound sets WithAddress on all resources. Their Address trait must already be set. It is
// idempotent.
func (c *Cluster) MarkAddressBound() {
	for i := range c.Groups {
		g := &c.Groups[i]
		for j := range g.Resources {
			g.Resources[j].WithAddress = c.withAddress(g, &g.Resources[j])
		}
	}
}

// withAddress reports whether a resource does nothing on a node that has lost
// the group's addresses. A packet goes through the kernel's IPVS only where its
// destination is an address of that machine; a firewall mark can be given to
// any packet.
func (c *Cluster) withAddress(g *Group, r *Resource) bool {
	addresses := g.Addresses()
	if r.IsRoute() {
		i := slices.IndexFunc(g.Resources, func(o Resource) bool { return o.Name == r.Name })
		route, err := r.Route(g.Resources[:i])
		return err == nil && route.ExpiresWith(addresses)
	}
	switch r.Agent {
	case ldirectordAgent:
		return len(addresses) > 0 // only its own node knows the file's content
	case SyncAgent:
		return len(addresses) > 0 // without them there are no connections to send
	case RealserverAgent:
		return len(addresses) > 0 // where it runs it only keeps an address off lo
	}
	name, ok := r.DirectorName()
	if !ok {
		return false
	}
	d, ok := c.Director(name)
	if !ok || len(d.Virtual) == 0 {
		return false
	}
	return !slices.ContainsFunc(d.Virtual,
		func(v Virtual) bool { return v.Mark != 0 || !slices.Contains(addresses, v.Address.Addr()) })
}

// DefaultSyncID returns the default id for connection synchronisation, 1 to 255. It is derived from the
// cluster's name, so that two clusters on one network do not mix their connections.
func DefaultSyncID(cluster string) int {
	sum := sha256.Sum256([]byte(cluster))
	return 1 + (int(sum[0])<<8|int(sum[1]))%255
}
