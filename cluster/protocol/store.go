package protocol

// Identity says which lineage a node's store belongs to.
type Identity struct {
	Format  int    `json:"format"`  // the StoreFormat of the daemon with which the node has joined the cluster
	Node    string `json:"node"`    // the node to which the store belongs
	Lineage string `json:"lineage"` // 128 random bits in hex; empty until the node belongs to a lineage
	RaftID  uint64 `json:"raft_id"` // this node's voter or learner id in the lineage
	// Mark rises while the node has replicated data, in any lineage, and so reveals a restore; see state.MarkRecord.
	Mark uint64 `json:"mark,omitempty"`
}

// FenceIntent records that one of two nodes is about to fence the other. The intent is stored before the fencing begins,
// so that a daemon restarted in the same boot repeats the fencing.
type FenceIntent struct {
	Target     string `json:"target,omitempty"`
	TargetBoot string `json:"target_boot,omitempty"` // the target's boot id
	Boot       string `json:"boot,omitempty"`        // this node's boot id
}

const (
	// StoreFormat is the layout of the store and of the files in the run directory that this program writes. The
	// snapshot and the entries have their own numbers, which follow the cluster version.
	StoreFormat = 4
	// StoreFormat040 is that of version 0.4.0, and the oldest one that this program reads.
	StoreFormat040 = 3
)

// Entry is one stored log entry: a marshalled raftpb.Entry and its index.
type Entry struct {
	Index uint64
	Data  []byte
}

// Stored is what a store holds when the daemon starts. An empty store is the
// zero value.
type Stored struct {
	Identity  Identity
	Intent    FenceIntent
	Snapshot  []byte
	HardState []byte
	Entries   []Entry
}
