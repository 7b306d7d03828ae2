package state

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
)

// A restored machine has the name of a node, but not the writes that the log counts on. So its copies count as lost,
// like those of a replaced machine. The verdict is part of the JoinRecord, because a node touches no data before it has
// joined.

// applyRestore corrects the records of all data of the joining node, and returns a text for the history.
func (s *State) applyRestore(index uint64, r *JoinRecord) string {
	for i := range s.Storage {
		st := &s.Storage[i]
		if !slices.Contains(st.Nodes, r.Node) {
			continue
		}
		if r.Restore != NoRestore {
			s.distrustCopies(index, st, r)
		}
		former := FindStorage(r.Former, st.StorageID)
		if st.Mismatch.Restored == r.Node && former != nil && former.Newest.Holder.Is(r.Node) {
			st.Mismatch.protectBoth() // the node may have continued alone since its restore
		}
	}
	switch r.Restore {
	case NodeRestored:
		return ", but was restored from a backup or a snapshot, so its replicas count as outdated"
	case LogRestored:
		return ", and knows of changes that the cluster has lost: other members were restored from a backup or a snapshot"
	}
	return ""
}

// distrustCopies corrects the record of some storage after the restore that a JoinRecord has found.
func (s *State) distrustCopies(index uint64, st *Storage, r *JoinRecord) {
	g, _ := s.UserOf(st.StorageID)
	if g != nil && g.Owner != "" && slices.Contains(r.Serving, g.Spec.Name) {
		// Clients have written to the old data since, so each copy has writes that the other lacks. The service keeps
		// running, and only an operator may discard a copy.
		st.trustOnly(index, g.Owner)
		return
	}

	if g != nil && g.Owner != "" && (g.Owner == r.Node || r.Restore == LogRestored) {
		g.release(index)
	}
	if r.Restore == NodeRestored {
		s.markRestored(index, st, r.Node)
		return
	}
	st.distrustOthers(index, r.Node)
}

// distrustOthers records that all copies but that of one node have gone back in time. The group may have run on such a
// copy since, so the remaining copy does not take over by itself either.
func (st *Storage) distrustOthers(index uint64, node string) {
	if !st.IsDatabase() {
		st.Newest = newestOn(index, node)
		st.Newest.Presumed = true
		st.Newest.Disputed = true
		st.Mismatch = Mismatch{Phase: MismatchFound}
		return
	}
	for _, other := range st.Nodes {
		if other != node {
			st.Database.markRestored(index, other)
		}
	}
	st.Database.clearInSync(index)
}

// markRestored records that a node's copy has gone back in time.
func (s *State) markRestored(index uint64, st *Storage, node string) {
	if st.IsDatabase() {
		st.Database.markRestored(index, node)
		return
	}
	mayHaveOwnWrites := st.Mismatch.Exists() && st.Mismatch.Restored != node
	st.Mismatch = Mismatch{Phase: MismatchFound}
	switch {
	case st.Newest.Holder.Is(node):
		st.Newest = newestOn(index, node)
		st.Newest.Holder = replication.BeforeRestore(node)
	case st.Newest.Exists():
		st.Newest.Index = index
		st.Mismatch.Restored = node
	default:
		st.Newest = newestOn(index, s.otherNodeWithCopy(st.StorageID, node))
		st.Mismatch.Restored = node
	}
	if mayHaveOwnWrites || !st.Newest.isCertain() {
		st.Mismatch.protectBoth()
	}
}

// markRestored takes a node's server out of the elections until it has caught up, and keeps its data.
func (d *Database) markRestored(index uint64, node string) {
	wasPrimary := d.Primary.Is(node)
	d.markLost(index, node)
	if wasPrimary {
		d.Primary = replication.BeforeRestore(node)
	}
	d.markUnverified(index, node)
	d.Version = d.Version.Next()
}

// trustOnly records that only the owner's copy counts, and that no other copy may be discarded.
func (st *Storage) trustOnly(index uint64, owner string) {
	if !st.IsDatabase() {
		st.Newest = newestOn(index, owner)
		st.Mismatch = Mismatch{Phase: MismatchFound}
		return
	}
	st.Database.clearInSync(index)
	for _, node := range st.Nodes {
		st.Database.forbidRewind(node)
		st.Database.markUnverified(index, node)
	}
}

// Mismatch says that the copies of replicated storage differ in blocks of which the storage knows nothing. DRBD tracks
// only the writes since two copies were last connected, so its own resync would mix old and new blocks, or even
// overwrite the newer copy with the older one. The copies therefore stay disconnected until one of them is blank. The
// zero value means that there is no mismatch.
type Mismatch struct {
	Phase MismatchPhase `json:"phase"`
	// Restored is the node whose copy is merely older, and may be overwritten. If it is empty, an operator has to choose.
	Restored string `json:"restored,omitempty"`
}

// MismatchPhase says how far the repair of a Mismatch has got.
type MismatchPhase string

const (
	// MismatchFound keeps both copies as they are.
	MismatchFound MismatchPhase = "found"
	// MismatchOverwriting lets the restored node discard its copy, because the other copy has been seen in service.
	MismatchOverwriting MismatchPhase = "overwriting"
)

// Exists reports whether the copies must stay disconnected.
func (m Mismatch) Exists() bool { return m.Phase != "" }

// MismatchOf returns the Mismatch of a resource of the group, or a zero value.
func (s *State) MismatchOf(g *Group, r config.Resource) Mismatch {
	if st := s.storageRecord(g, r); st != nil {
		return st.Mismatch
	}
	return Mismatch{}
}

// protectBoth leaves the choice between the copies to an operator.
func (m *Mismatch) protectBoth() {
	if m.Exists() {
		*m = Mismatch{Phase: MismatchFound}
	}
}

// MismatchRecord advances the repair of a Mismatch. The record is a no-op if another entry has made the report obsolete.
type MismatchRecord struct {
	Storage StorageID `json:"s" since:"7"`
	Prev    uint64    `json:"p,omitempty"` // the Index of the NewestCopy
	// Phase is MismatchOverwriting, or empty if a copy is blank, which ends the mismatch.
	Phase  MismatchPhase `json:"ph,omitempty"`
	Node   string        `json:"n,omitempty"` // whose copy is to be discarded, or is blank
	Reason string        `json:"y,omitempty"`
}

func (r *MismatchRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	st := FindStorage(s.Storage, r.Storage)
	if st == nil || !st.Mismatch.Exists() || st.Newest.Index != r.Prev {
		return api.Notice{}, false
	}
	st.Newest.Index = at.index // an earlier report of two complete copies has not seen the mismatch
	st.Mismatch.Phase = r.Phase
	if r.Phase == "" {
		st.Mismatch = Mismatch{}
	}
	return s.storageNotice(r.Storage, api.NoticeNewest, r.Node, r.Reason), true
}
