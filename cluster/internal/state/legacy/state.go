package legacy

import (
	"time"

	"haven/cluster/api"
	"haven/config"
)

// State is what the cluster has decided: the result of applying the log. Every
// node that has applied the same entries has the same state; nothing in it is
// read from a clock or a socket.
type State struct {
	Format      int               `json:"format"`
	Lineage     string            `json:"lineage"`
	Parent      string            `json:"parent,omitempty"`
	Superseded  []string          `json:"superseded,omitempty"` // lineages abandoned for this one, oldest first
	Config      config.Cluster    `json:"config"`
	ConfigIndex uint64            `json:"config_index"`
	Digest      string            `json:"digest"`      // of the file the configuration came from
	StoreDelay  time.Duration     `json:"store_delay"` // commit latency of the slowest founder's store
	Nodes       map[string]*Node  `json:"nodes"`
	Groups      map[string]*Group `json:"groups"`
	NextID      uint64            `json:"next_id"`   // next raft id to assign
	OrderIDs    []string          `json:"order_ids"` // ids of the newest orders, oldest first
	History     []api.Notice      `json:"history"`   // oldest first
	Voters      []uint64          `json:"voters"`
	Learners    []uint64          `json:"learners"`
	// PairIndex is the entry that reduced the voters to two. Both have stored any entry committed
	// after it.
	PairIndex uint64 `json:"pair_index,omitempty"`
	// Ancestors lists this lineage's ancestors: the first, then the most recent ones.
	Ancestors []string `json:"ancestors,omitempty"`
	Forks     int      `json:"forks,omitempty"` // number of ancestors
	// Recovered is when this lineage or an ancestor last recovered from the loss of a majority (Recover), in
	// Unix milliseconds, or 0. It only rises.
	Recovered int64 `json:"recovered,omitempty"`

	Timing      Timing        `json:"timing,omitzero"`         // see EffectiveTiming
	OldRaceUnit time.Duration `json:"old_race_unit,omitempty"` // see RaceUnit

	Maintenance  bool                          `json:"maintenance,omitempty"`   // of the whole cluster
	Stop         *ClusterStop                  `json:"stop,omitempty"`          // of the whole cluster, or nil
	OrderedBy    map[string]api.OverrideOrigin `json:"ordered_by,omitempty"`    // see Status.OrderedBy
	Source       string                        `json:"source,omitempty"`        // the text of the file that Config came from
	Digests      []string                      `json:"digests,omitempty"`       // of the configurations before, oldest first
	Pending      *PendingConfig                `json:"pending,omitempty"`       // a configuration that is not in force yet
	ServerOrders api.ServerOverrides           `json:"server_orders,omitempty"` // orders about real servers

	Acknowledgements []api.Acknowledgement `json:"acknowledgements,omitempty"` // replaced, never modified

	// Versions has the newest versions of the configuration, oldest first. The last is the active one; its text is Source.
	Versions []api.ConfigVersion `json:"versions,omitempty"`

	// Refused has the answers to those of OrderIDs that were not carried out. A node that repeats
	// such an order must not be told that it is done.
	Refused []api.Refusal `json:"refused,omitempty"`

	Removed []RemovedNode `json:"removed,omitempty"` // oldest first

	Shelved       []ShelvedDatabase `json:"shelved,omitempty"`
	ShelvedCopies []StoredCopy      `json:"shelved_copies,omitempty"` // see shelveCopies

	Witness *WitnessState `json:"witness,omitempty"` // set if this is only the Public part

	// Legacy means that 0.2.0 has written the newest entry, so the other members may still run it; see v020.go.
	Legacy bool `json:"legacy,omitempty"`

	// noOpOrderID is the id of the newest order that had nothing to change. It is not stored.
	noOpOrderID string

	// indexCache is derived from Config and Groups on first use (index), and is not stored. Whatever changes
	// them must reset it to nil.
	indexCache *groupIndex
}

// Limits of the lists that would otherwise grow forever.
const (
	maxHistory     = 300
	maxOthersBytes = 256 << 10 // bytes of Notice.Others in the history
	maxSuperseded  = 50
	maxOrderIDs    = 256
)

// lastN returns the last n elements of a list, or all if it has fewer.
func lastN[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }
