package cluster

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// followNames is called when the state may have changed. What this daemon has heard of a node goes with
// its name: otherwise it would count as silent, and lose its groups.
func (c *Core) followNames() {
	r := c.consensus
	if !r.Log.HasState() {
		return
	}
	if own := r.Log.State.NodeByID(r.Log.ID); own != "" {
		c.Self = own
	}
	name, alias := r.Log.State.Names()
	if name == "" {
		return
	}
	rn := api.Rename{Old: alias, New: name}
	state.Rekey(r.Heard, rn)
	state.Rekey(r.HeardInLineage, rn)
	state.Rekey(r.LastMessage, rn)
	state.Rekey(r.Twins.Heard, rn)
	state.Rekey(r.Discovery.Hellos, rn)
	state.Rekey(r.ServingTimes.LastTogether, rn)
	r.Follow.From = rn.Of(r.Follow.From)
	r.Elect.Rename(rn)
	if l := c.coordinator; l != nil {
		l.Previous = rn.Of(l.Previous)
		state.Rekey(l.Peers, rn)
		state.Rekey(l.Unstored, rn)
		state.Rekey(l.Placer.Ready, rn)
	}
}

// Node returns this node's name. After a rename it differs from Options.Node.
func (c *Core) Node() string { return c.Self }

// FormerNames returns the names that this node has had, oldest first.
func (c *Core) FormerNames() []string {
	if s := c.consensus.Known(); s != nil && s.Nodes[c.Self] != nil {
		return s.Nodes[c.Self].FormerNames
	}
	return nil
}
