package config

import "slices"

// TwoNode sets what one of two voters does when the other is lost.
type TwoNode string

const (
	// Takeover continues alone after deadtime, as Heartbeat and keepalived do.
	Takeover TwoNode = "takeover"
	// TwoNodeFence continues alone after the other has been fenced.
	TwoNodeFence TwoNode = "fence"
	// StopAlone lets neither node continue alone. It is the only value for three or more voters.
	StopAlone TwoNode = "stop"
)

// ContinuesAlone reports whether either of two voters may continue without the other, although it has no majority.
func (t TwoNode) ContinuesAlone() bool { return t == Takeover || t == TwoNodeFence }

// BootAlone sets what one of two voters does if it boots and never hears the other.
type BootAlone string

const (
	// BootWait waits for the peer: the stored state may be older than the peer's.
	BootWait BootAlone = "wait"
	// BootTakeover takes over after initdead, as Heartbeat does; orders that
	// only the peer has stored can be lost.
	BootTakeover BootAlone = "takeover"
	// BootFence fences the peer after initdead and continues; orders that only the peer has stored can
	// be lost.
	BootFence BootAlone = "fence"
)

// NoQuorum sets which groups keep running on a node that has lost quorum.
type NoQuorum string

const (
	// QuorumStop stops every group when the node's lease expires. While another voter is absent, the groups that
	// require nothing keep running under any value.
	QuorumStop NoQuorum = "stop"
	// QuorumFreeze keeps running and monitoring the groups that require fencing, and stops the others.
	// It starts nothing.
	QuorumFreeze NoQuorum = "freeze"
	// QuorumIgnore also keeps the groups that require nothing.
	QuorumIgnore NoQuorum = "ignore"
)

// DefaultTwoNode returns the default two_node: stop with three or more voters, where only a majority decides.
// Otherwise it is fence if there are fence devices, and takeover if not.
func DefaultTwoNode(c *Cluster) TwoNode {
	switch {
	case len(c.Voters()) > 2:
		return StopAlone
	case len(c.Fencing) > 0:
		return TwoNodeFence
	}
	return Takeover
}

// DefaultNoQuorum returns the default no_quorum. With fence devices it is freeze, because groups
// that require fencing can safely keep running. It is stop without them, or if anything relies on
// the stop: a group that requires quorum, or watchdog fencing.
func DefaultNoQuorum(c *Cluster, groups []Group) NoQuorum {
	usesWatchdog := slices.ContainsFunc(c.Fencing, func(d FenceDevice) bool { return d.Agent == FenceWatchdog })
	requiresQuorum := slices.ContainsFunc(groups, func(g Group) bool { return g.Requires == RequiresQuorum })
	if len(c.Fencing) == 0 || usesWatchdog || requiresQuorum {
		return QuorumStop
	}
	return QuorumFreeze
}
