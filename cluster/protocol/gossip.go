package protocol

import "haven/cluster/api"

// Gossip is all that memberlist knows on this node. The driver sends a complete Gossip after each change. The information
// may be late or wrong, and so must neither make a node count as lost, nor prevent a failover (docs/internals/log.md).
type Gossip struct {
	// Members has this node and those that memberlist has met since the daemon started. The core keeps the slice.
	Members []Member
}

// Member is memberlist's view of a node or a witness.
type Member struct {
	Name    string
	Witness bool // by this node's configuration
	Alive   bool // false if the member has failed or left

	// The remaining fields are what the member reports about itself. A witness may lie.
	Version string     // of its daemon
	Paths   []api.Path // the members that answer its probes without a relay
}

func (Gossip) event() {}
