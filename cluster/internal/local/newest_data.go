package local

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
)

// NewestCopyApplied handles an entry that names the node with the newest data. That node
// discards its earlier observations, and also the next one, which may have begun before the
// entry.
func (ln *Node) NewestCopyApplied(group, resource, node string) {
	lg := ln.groups[group]
	if node != ln.Self || lg == nil {
		return
	}
	for _, lr := range lg.resources {
		if lr.def.Name == resource {
			lr.peerUpToDateAt = 0
			lr.skipNextCopyState = true
		}
	}
}

// notePeerCopy records whether another node has a complete copy of the resource's data.
func (ln *Node) notePeerCopy(lr *localResource, upToDate bool) {
	switch {
	case lr.peerUpToDateAt == 0 && !lr.skipNextCopyState && !upToDate:
		return
	case lr.skipNextCopyState || !upToDate:
		lr.peerUpToDateAt = 0
		lr.skipNextCopyState = false
	case lr.peerUpToDateAt == 0 && ln.consensus.Log != nil:
		lr.peerUpToDateAt = ln.consensus.Log.Applied
	default:
		return
	}
	ln.Invalidate()
}

// copyReport returns the resource's CopyReport; ok is false if it is empty.
func (lr *localResource) copyReport() (r protocol.CopyReport, ok bool) {
	r = protocol.CopyReport{
		Resource:       lr.def.Name,
		Sole:           lr.copyState.Sole != "" && lr.state == api.ResourceRunning,
		PeerUpToDateAt: lr.peerUpToDateAt,
	}
	return r, r.Sole || r.PeerUpToDateAt > 0
}
