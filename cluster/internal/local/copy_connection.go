package local

import (
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/cluster/replication"
)

// updateConnections tells the driver what may happen to the connection of each copy of the group's replicated storage.
func (ln *Node) updateConnections(lg *localGroup) {
	for _, lr := range lg.resources {
		if !state.ReportsCopies(lr.def) {
			continue
		}
		storage := lr.def.StorageName()
		if connection := ln.connectionOf(lg, lr); connection != ln.connections[storage] {
			ln.connections[storage] = connection
			ln.Emit(protocol.PermitConnection{Storage: storage, Connection: connection})
		}
	}
}

// connectionOf returns what may happen to the connection of a resource's copy.
func (ln *Node) connectionOf(lg *localGroup, lr *localResource) replication.Connection {
	if !ln.hasJoined() {
		return replication.ConnectionUndecided // only the join tells whether this machine was restored
	}
	s := ln.consensus.Log.State
	storage := state.FindStorage(s.Storage, state.StorageID{Name: lr.def.StorageName(), Nodes: []string{ln.Self}})
	if storage == nil || !storage.Mismatch.Exists() {
		return replication.ConnectionAllowed
	}
	user, _ := s.UserOf(storage.StorageID)
	isManaged := user != nil && s.IsManagedOn(user, ln.Self)
	if storage.Mismatch == (state.Mismatch{Phase: state.MismatchOverwriting, Restored: ln.Self}) && isManaged {
		return replication.ConnectionAfterDiscard
	}
	return replication.ConnectionForbidden
}
