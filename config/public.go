package config

import "slices"

// Public returns the part of the configuration that a witness gets: who the nodes are, and the timing. The result has
// no password and no command, because Public copies only an allowlist of fields. The result is a valid configuration,
// and its own public part.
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
	p.FenceDelay = DefaultFenceDelay(p)
	return p
}
