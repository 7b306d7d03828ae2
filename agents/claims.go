package agents

import "haven/config"

// ClaimWatcher is an agent of addresses that can tell, without any daemon's help, that no other node has taken over the
// addresses.
type ClaimWatcher interface {
	// WatchClaims begins to watch resources that run on the node self. others are the nodes that could take them over.
	// The caller must close the watch.
	WatchClaims(resources []config.Resource, self config.Node, others []config.Node) (ClaimWatch, error)
}

// ClaimWatch is a running watch of a ClaimWatcher. It is not safe for concurrent use.
type ClaimWatch interface {
	// Poll returns what is known of each resource, in order. Poll does not wait, so the first call cannot have an answer
	// yet.
	Poll() []Claim
	// Close ends the watch.
	Close()
}

// Claim is what a ClaimWatch knows of an address.
type Claim int

const (
	// ClaimUnknown means that the watch has seen no claim, but could have missed one.
	ClaimUnknown Claim = iota
	// Unclaimed means that the watch has seen no claim, and all other nodes have answered one of the last few polls on the
	// address's link.
	Unclaimed
	// Claimed means that another machine has probed for the address or used it since the watch began.
	Claimed
)
