package protocol

import "haven/cluster/api"

// Gossip is all that memberlist knows on this node. The driver sends it after each change, and it replaces
// the previous one. It may be late or wrong, so it must not cause or prevent a failover
// (docs/internals/membership.md).
type Gossip struct {
	// Members has this node and those that memberlist has met since the daemon started. The core keeps the slice.
	Members []Member
}

// Member is memberlist's view of a node or a witness.
type Member struct {
	Name    string
	Witness bool // by this node's configuration
	Alive   bool // false: it has failed or left

	// The member says the rest about itself. A witness may lie.
	Version string     // of its daemon
	Paths   []api.Path // the members that answer its probes without a relay
}

func (Gossip) event() {}
