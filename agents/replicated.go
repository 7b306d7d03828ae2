package agents

import (
	"context"
	"log/slog"
	"time"

	"haven/config"
	"haven/internal/process"
)

// Replicated is an agent whose resources keep a copy of their data on each node.
type Replicated interface {
	// CopyState reports the state of this node's copy, whether or not the resource runs on this node. It changes
	// nothing and may be called at any time, even during an operation. Fields that it cannot determine stay zero,
	// except for Rank, which is then RankUnknown.
	CopyState(ctx context.Context, c *Call) CopyState
}

// CopyKeeper is a Replicated agent that also acts on what the cluster knows about its copies. The agent must be built in.
// Both methods may be called during an operation.
type CopyKeeper interface {
	// KeepCopies is called after CopyState, about every three seconds, with all of the agent's copies on this node. It
	// undoes its work for any other copy, including the work of a previous daemon.
	KeepCopies(ctx context.Context, runner process.Runner, copies []*KeptCopy) error
	// ReleaseCopies is called when the daemon exits. Resources may still be running, for the next daemon to adopt.
	// unmanaged lists those that an operator has taken out of Haven's care, so that no daemon need follow.
	ReleaseCopies(ctx context.Context, runner process.Runner, unmanaged []config.Resource) error
}

// KeptCopy is what the cluster knows about this node's copy of a resource's data. It must not be modified.
type KeptCopy struct {
	Resource   config.Resource
	Cluster    *config.Cluster
	Definition *config.Group // with only its replicated resources
	Node       string        // this node
	Peers      []string      // the other nodes of the group
	// Newest is the node that alone has the newest data. It is empty if the cluster only assumes that, or has no quorum.
	Newest string
	Frozen bool // the group is unmanaged or in maintenance
	Permit Permit
	// Resample has CopyState and then KeepCopies called at once. It does not block, and may be kept for later use.
	Resample func()
	Log      *slog.Logger
}

// Connection says whether a copy may be connected to the other copy. The values equal those of replication.Connection,
// which says what an agent has to do.
type Connection string

// The decisions about a connection.
const (
	ConnectionUndecided    Connection = ""
	ConnectionAllowed      Connection = "allowed"
	ConnectionForbidden    Connection = "forbidden"
	ConnectionAfterDiscard Connection = "after-discard"
)

// Permit returns the cluster's present decision about the connection of a copy. It is a function because the decision may
// change during a call. It is safe for concurrent use, and nil outside a cluster.
type Permit func() Connection

// Connection returns the decision. Outside a cluster, every connection is allowed.
func (p Permit) Connection() Connection {
	if p == nil {
		return ConnectionAllowed
	}
	return p()
}

// RankUnknown is the Rank of a copy whose state cannot be read. This rank is worse than that of any other copy.
const RankUnknown = 100

// CopyState is the state of a node's copy of replicated data.
type CopyState struct {
	// Rank is 0 for a current copy. Placement prefers nodes with a lower rank.
	Rank int `json:"rank,omitempty"`
	// Unfit is the reason why the resource must not start on this node now; empty if it may. If the resource is running
	// here, its group moves to a node whose copy is fit.
	Unfit string `json:"unfit,omitempty"`
	// Stale qualifies Unfit: the copy is intact, but may lack writes. A forced move accepts that.
	Stale bool `json:"stale,omitempty"`
	// ThroughPeer qualifies Unfit: this node has no disk, but could serve the data of its connected peer.
	ThroughPeer bool `json:"through_peer,omitempty"`
	// Suspended means that the resource runs on this node, but that its I/O waits, because no complete copy can be reached.
	Suspended bool `json:"suspended,omitempty"`
	// Unprotected says why a failover from or to this node may lose acknowledged writes, or is empty.
	Unprotected string `json:"unprotected,omitempty"`
	// Sole is the reason why no other node could take over now; empty if one could.
	Sole string `json:"sole,omitempty"`
	// NeedsPeer is the reason why the resource could start on this node only while its peer is up; empty if the
	// resource needs no peer.
	NeedsPeer string `json:"needs_peer,omitempty"`
	// ServesPeer is true if another node runs the resource without a usable disk, and writes to this copy alone.
	ServesPeer bool `json:"serves_peer,omitempty"`
	// PeerUpToDate is true if another node was just seen to have all of this node's data. False means unknown.
	PeerUpToDate bool `json:"peer_up_to_date,omitempty"`
	// Blank is true if this node's copy has been discarded, so that the next connection resyncs every block to it. False
	// means unknown. A node without any copy is blank only under ConnectionAfterDiscard.
	Blank bool `json:"blank,omitempty"`
	// Latency is the mean time that the copy's disk has needed for a request, in the last 30 s. It is 0 unless all copies
	// have received the same writes during that time, and no other work such as a resync.
	Latency time.Duration `json:"latency,omitempty"`
	// Disconnect is the command that disconnects this copy, to be run on its node. It is empty unless the disk has kept
	// writes waiting during all of that time.
	Disconnect string `json:"disconnect,omitempty"`
	// Detail is a one-line summary for the status.
	Detail string `json:"detail,omitempty"`
}
