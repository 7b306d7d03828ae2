package ipvs

import (
	"haven/agents"
	"haven/config"
	"haven/internal/diag"
)

// Sync is the agent LVSSyncDaemonSwap: a director without services that only synchronizes connections.
// It is for directors that have no sync setting, such as those of an ldirectord.cf or of a script.
type Sync struct{ Agent }

// Metadata describes the agent.
func (*Sync) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:     config.SyncAgent,
		Summary:  "synchronizes the owner's IPVS connections to the other nodes, so that they survive a failover",
		Usage:    config.SyncAgent + "[::master[::interface]]",
		Provides: config.ProvidesNothing,
		Params: []agents.Param{{Name: "interface",
			Doc: "the interface on which the connections are sent; default: the one with the node's first address"}},
		Timing:      defaultTiming,
		NoRehearsal: true,
	}
}

// Check validates the arguments.
func (s *Sync) Check(r config.Resource) error {
	wrongRole := len(r.Args) > 0 && r.Args[0] != "master"
	if len(r.Params) > 0 || len(r.Args) > 2 || wrongRole {
		return diag.Errorf("write it as %s: the node that runs the group is the sync master", s.Metadata(r).Usage)
	}
	return nil
}
