package local

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// retryLater handles a probe, start or stop without a result. The next advance retries it, if it is still wanted.
//
// A node that is short of descriptors, processes, memory or space in /run cannot run its agents. That is not a failure
// of a resource: the node keeps what runs, and gets no new group while another node can take it.
func (ln *Node) retryLater(lr *localResource, ev protocol.Result) {
	lr.reason = ev.Reason
	switch ev.Action {
	case api.Start:
		lr.state = api.ResourceStopped
	case api.Stop:
		lr.state = api.ResourceFailed // it may still run, or be half stopped
	}
}

// cannotWait reports whether an operation without a result counts as failed: it is the stop of storage
// that another node has taken over. A failed stop gets this node fenced or reset.
func (ln *Node) cannotWait(lg *localGroup, a api.Action) bool {
	return a == api.Stop && state.HasStorage(lg.def) && ln.ownedElsewhere(lg)
}
