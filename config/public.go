package config

import "slices"

// Public returns the part of the configuration that a witness gets: who the nodes are, and the timing.
// It has no password and no command, because it copies only an allowlist of fields. It is a valid
// configuration, and its own public part.
func (c *Cluster) Public() *Cluster {
	p := &Cluster{
		Name:      c.Name,
		Profile:   c.Profile,
		Keepalive: c.Keepalive,
		Deadtime:  c.Deadtime,
		Warntime:  c.Warntime,
		Initdead:  c.Initdead,
		Port:      c.Port,
		Realtime:  c.Realtime,
		Nodes:     slices.Clone(c.Nodes),
		Metrics:   c.Metrics,
		Page:      c.Page,
		PageNames: c.PageNames,
		BootAlone: BootWait,
	}
	p.TwoNode = DefaultTwoNode(p)
	p.NoQuorum = DefaultNoQuorum(p, nil)
	p.FenceDelay = DefaultFenceDelay(p)
	return p
}

// WitnessFile returns the haven.toml of a witness.
func WitnessFile(c *Cluster) string {
	const header = "# The part of the cluster's configuration that a witness needs. " +
		"To change it: haven configure apply, on a node.\n"
	return header + Format(c.Public())
}

// IsWitness reports whether the named node is a witness.
func (c *Cluster) IsWitness(name string) bool {
	n, _ := c.Node(name)
	return n.Witness
}

// isPublicPart reports whether c is a witness's configuration, as Cluster.Public returns it.
func isPublicPart(c *Cluster) bool {
	hasWitness := slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Witness })
	return hasWitness && c.Digest() == c.Public().Digest()
}
