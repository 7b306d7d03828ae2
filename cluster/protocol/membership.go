package protocol

import (
	"haven/cluster/api"
	"haven/config"
	"haven/internal/clock"
)

// Hello is sent twice per keepalive by a node without a coordinator, and in reply to nodes
// of another lineage.
type Hello struct {
	Digest     string `json:"d"`            // of the configuration file
	Voters     int    `json:"n"`            // number of voters in the sender's log
	Empty      bool   `json:"e"`            // the sender's store is empty
	Lead       bool   `json:"c"`            // the sender is an active coordinator
	Led        bool   `json:"ld,omitempty"` // the sender has just abandoned a lineage in which it was the coordinator
	Alone      bool   `json:"o"`            // the sender is the only voter of its lineage
	Index      uint64 `json:"i"`            // with Term, the end of the sender's log
	Term       uint64 `json:"t,omitempty"`
	StoreDelay int64  `json:"d99,omitempty"`    // 99th percentile of a store commit, nanoseconds
	Meet       string `json:"m,omitempty"`      // the other lineage that the sender has met
	MeetRunID  string `json:"ms,omitempty"`     // the run ID of the node that was met
	LedFor     int64  `json:"led,omitempty"`    // nanoseconds as coordinator from the fork until the meeting
	Rank       int    `json:"rank"`             // the sender's config.Cluster.Rank
	Superseded string `json:"p,omitempty"`      // the receiver's lineage, if it was abandoned for the sender's
	Origin     string `json:"origin,omitempty"` // first ancestor of the sender's lineage
	Forks      int    `json:"forks,omitempty"`  // the number of forks between Origin and the sender's lineage
	Descendant bool   `json:"desc,omitempty"`   // the sender's lineage descends from the receiver's

	Recovered int64 `json:"rec,omitempty"` // see state.State.Recovered
	// FormedWithout means that the sender's cluster was formed while the receiver was confirmed to be off, and that the
	// receiver has yet to join that cluster.
	FormedWithout bool `json:"without,omitempty"`

	Sent clock.Instant `json:"s,omitzero"` // on the sender's clocks; comes back in Extends
	// Extends identifies the receiver's newest Hello, if the sender has no coordinator and is bound by no promise to a
	// coordinator. The receiver extends its lease when a majority of the voters have returned a Hello in this way.
	Extends HelloStamp `json:"x,omitzero"`
}

// HelloStamp identifies a Hello.
type HelloStamp struct {
	Boot  string        `json:"b"` // with RunID, the daemon that has sent the Hello
	RunID string        `json:"d"`
	Sent  clock.Instant `json:"s"`
}

// End returns the position of the last entry in the sender's log.
func (h *Hello) End() api.Position { return api.Position{Term: h.Term, Index: h.Index} }

// Form asks a voter with an empty store to join in founding a cluster.
type Form struct {
	Lineage string `json:"l"`
	Digest  string `json:"d"`
	Initial []byte `json:"s"` // the marshalled first snapshot, the same for all voters
	Stored  bool   `json:"k"` // set in the reply, when the voter has the snapshot on stable storage
}

// Welcome gives a node its raft id in this lineage.
type Welcome struct {
	RaftID uint64 `json:"id"`
	Boot   string `json:"b"` // with RunID, the daemon that is welcomed
	RunID  string `json:"s"`
}

// Introduction answers the Hello of a node without a coordinator. It lists the nodes of the
// configuration in entry Index.
type Introduction struct {
	Index uint64        `json:"i"`
	Nodes []config.Node `json:"n"`
	// Sealed is set by a witness, and holds an Introduction that a node has sealed. The other fields are then ignored.
	Sealed []byte `json:"s,omitempty"`
}

// Removal answers any message of a node that has been removed from the cluster.
type Removal struct {
	Origin string `json:"o"` // first ancestor of the sender's lineage
	Index  uint64 `json:"i"` // the entry that removed the node
	// Below is set instead of Index if a new machine has taken the node's name. The Removal then applies to lower raft ids.
	Below uint64 `json:"b,omitempty"`

	Recovered int64 `json:"r,omitempty"` // see state.State.Recovered
}

// LeaveMessage is the last message of a daemon that has left, or of a coordinator that hands over.
// Voters then elect without waiting for deadtime.
type LeaveMessage struct {
	Term uint64 `json:"t"`
}
