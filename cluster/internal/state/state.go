package state

import (
	"time"

	"haven/cluster/api"
	"haven/config"
)

// State is what the cluster has decided: the result of applying the log. Every node that has applied the same entries
// has the same state, because no field is read from a clock or a socket.
type State struct {
	// ClusterVersion is also the format of the snapshot, so that a daemon refuses a state that it does not understand.
	ClusterVersion api.ClusterVersion `json:"format"`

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
	RequestIDs  []string          `json:"order_ids"` // ids of the newest requests, oldest first
	History     []api.Notice      `json:"history"`   // oldest first
	Voters      []uint64          `json:"voters"`
	Learners    []uint64          `json:"learners"`
	// PairIndex is the entry that reduced the voters to two. Both voters have stored every later committed entry.
	PairIndex uint64 `json:"pair_index,omitempty"`
	// Ancestors lists this lineage's ancestors: the first, then the most recent ones.
	Ancestors []string `json:"ancestors,omitempty"`
	Forks     int      `json:"forks,omitempty"` // number of ancestors
	// Recovered is when this lineage or an ancestor last recovered from the loss of a majority (Recover), in Unix
	// milliseconds, or 0. The value never decreases.
	Recovered int64 `json:"recovered,omitempty"`

	// Retimed means that a configuration with another timing has been offered. Until then every log has the same timing.
	Retimed bool `json:"retimed,omitempty"`

	Maintenance     bool                          `json:"maintenance,omitempty"`   // of the whole cluster
	Stop            *ClusterStop                  `json:"stop,omitempty"`          // of the whole cluster, or nil
	Overrides       map[string]api.OverrideOrigin `json:"ordered_by,omitempty"`    // see Status.Overrides
	Source          string                        `json:"source,omitempty"`        // the text of the file that Config came from
	Digests         []string                      `json:"digests,omitempty"`       // of the configurations before, oldest first
	Pending         *PendingConfig                `json:"pending,omitempty"`       // a configuration that is not in force yet
	ServerOverrides api.ServerOverrides           `json:"server_orders,omitempty"` // requests about real servers

	Acknowledgements []api.Acknowledgement `json:"acknowledgements,omitempty"` // replaced, never modified

	Discarded []api.DiscardedChanges `json:"discarded,omitempty"` // at most one for each node; replaced, never modified

	// Versions has the newest versions of the configuration, oldest first. The last is the active one; its text is Source.
	Versions []api.ConfigVersion `json:"versions,omitempty"`

	// Refused has the results of the requests in RequestIDs that were refused when applied. A node that repeats such a
	// request must not be told that the request has succeeded.
	Refused []api.Refusal `json:"refused,omitempty"`

	Removed []RemovedNode `json:"removed,omitempty"` // oldest first

	// Storage has the records of all replicated storage and databases. The configured ones come first.
	Storage []Storage `json:"storage,omitempty"`

	Jobs []Job `json:"jobs,omitempty"` // the newest run of each timer

	Witness *WitnessState `json:"witness,omitempty"` // set if this is only the Public part

	// noOpRequestID is the id of the newest request that had nothing to change. It is not stored.
	noOpRequestID string

	// indexCache is derived from Config and Groups on first use (index), and is not stored. Whatever changes
	// them must reset it to nil.
	indexCache *groupIndex
}

// Limits of the lists that would otherwise grow forever.
const (
	maxHistory     = 300
	maxOthersBytes = 256 << 10 // bytes of Notice.Others in the history
	maxSuperseded  = 50
	maxRequestIDs  = 256
)

// New returns the initial state of a cluster: every configured voter has a raft id, no node has joined, and no
// group has an owner.
func New(c config.Cluster, digest, lineage string) *State {
	s := &State{
		ClusterVersion: api.NewestVersion,
		Lineage:        lineage,
		Digest:         digest,
		Nodes:          map[string]*Node{},
		Groups:         map[string]*Group{},
		NextID:         1,
	}
	s.configureStorage(0, &c)
	s.Config = c
	for _, n := range c.Nodes {
		s.Nodes[n.Name] = new(Node)
		if n.Votes > 0 { // nodes without a vote get their ids when they join
			s.Nodes[n.Name].RaftID = s.NextID
			s.Voters = append(s.Voters, s.NextID)
			s.NextID++
		}
	}
	for _, g := range c.Groups {
		s.Groups[g.Name] = newGroup(g)
	}
	return s
}

// lastN returns the last n elements of a list, or all if it has fewer.
func lastN[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }
