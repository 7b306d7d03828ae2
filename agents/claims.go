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
	// Poll reports for each resource, in order, whether the resource is unclaimed: all other nodes have answered one of
	// the last few polls on the resource's link, and no other machine has probed for the address or used the address
	// since the watch began. Poll does not wait, so the first call cannot have an answer yet.
	Poll() []bool
	// Close ends the watch.
	Close()
}
