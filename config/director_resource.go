package config

import (
	"crypto/sha256"
	"net/netip"
	"slices"
)

// DirectorAgent is the agent that runs a director: ipvs::NAME in a group's line.
const DirectorAgent = "ipvs"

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

// directsOnlyAddresses reports whether r is a director that does nothing on a node that has lost
// the addresses of its group. A packet goes through the kernel's IPVS only where its
// destination is an address of that machine; a firewall mark can be given to
// any packet.
func (c Indexed) directsOnlyAddresses(addresses map[netip.Addr]bool, r *Resource) bool {
	name, ok := r.DirectorName()
	if !ok {
		return false
	}
	d, ok := c.Director(name)
	if !ok || len(d.Virtual) == 0 {
		return false
	}
	return !slices.ContainsFunc(d.Virtual, func(v Virtual) bool { return v.Mark != 0 || !addresses[v.Address.Addr()] })
}

// DefaultSyncID returns the default id for connection synchronisation, 1 to 255. It is derived from the
// cluster's name, so that two clusters on one network do not mix their connections.
func DefaultSyncID(cluster string) int {
	sum := sha256.Sum256([]byte(cluster))
	return 1 + (int(sum[0])<<8|int(sum[1]))%255
}
