package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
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
	// AbsentPeer is the node that a sole voter continues without. It is cleared when there is a
	// second voter.
	AbsentPeer string `json:"absent_peer,omitempty"`
	// Ancestors lists this lineage's ancestors: the first, then the most recent ones.
	Ancestors []string `json:"ancestors,omitempty"`
	Forks     int      `json:"forks,omitempty"` // number of ancestors
	// Recovered is when this lineage or an ancestor last recovered from the loss of a majority (Recover), in
	// Unix milliseconds, or 0. It only rises.
	Recovered int64 `json:"recovered,omitempty"`

	Timing      Timing        `json:"timing,omitzero"`         // see EffectiveTiming
	OldRaceUnit time.Duration `json:"old_race_unit,omitempty"` // see RaceUnit

	Maintenance  bool                       `json:"maintenance,omitempty"`   // of the whole cluster
	OrderedBy    map[string]api.OrderOrigin `json:"ordered_by,omitempty"`    // see Status.OrderedBy
	Source       string                     `json:"source,omitempty"`        // the text of the file that Config came from
	Digests      []string                   `json:"digests,omitempty"`       // of the configurations before, oldest first
	Pending      *PendingConfig             `json:"pending,omitempty"`       // a configuration that is not in force yet
	ServerOrders api.ServerOrders           `json:"server_orders,omitempty"` // orders about real servers

	// Refused has the answers to those of OrderIDs that were not carried out. A node that repeats
	// such an order must not be told that it is done.
	Refused []api.Refusal `json:"refused,omitempty"`

	Removed []RemovedNode `json:"removed,omitempty"` // oldest first

	Shelved []ShelvedDatabase `json:"shelved,omitempty"`

	Witness *WitnessState `json:"witness,omitempty"` // set if this is only the Public part

	// noOpOrderID is the id of the newest order that had nothing to change. It is not stored.
	noOpOrderID string

	// These are derived from the fields above on first use, and are not stored. Whatever changes their
	// inputs must reset them to nil.
	indexCache  *groupIndex     // see index; depends on Config and Groups
	quorumCache *config.Cluster // see QuorumConfig; depends on Config and the voters
	pairCache   map[string]Pair // see Pair; depends on Config
}

// Node is the replicated state of one node.
type Node struct {
	RaftID     uint64       `json:"raft_id,omitempty"`
	Joined     bool         `json:"in"`              // false if it has left cleanly, is known to be off, or never joined
	Boot       string       `json:"boot,omitempty"`  // the boot id with which it last joined
	Start      string       `json:"start,omitempty"` // the daemon start with which it last joined
	EverJoined bool         `json:"ever_joined,omitempty"`
	Standby    bool         `json:"standby,omitempty"`
	Hardware   api.Hardware `json:"hardware,omitzero"` // of Boot

	Maintenance bool `json:"maintenance,omitempty"`
	// OldStopTime is how long the node may still feed its watchdog under an earlier configuration.
	OldStopTime OldStopTime `json:"old_stop_time,omitzero"`
	// ThawIndex is the entry that ended a maintenance or an adoption, until the node has applied it.
	ThawIndex uint64 `json:"thaw_index,omitempty"`
	// SelfFenceIndex is the entry that made its watchdog its fence device, until the node has applied it.
	SelfFenceIndex uint64 `json:"self_fence_index,omitempty"`

	FencedBoot string        `json:"fenced_boot,omitempty"` // the boot in which it was fenced, or confirmed to be off
	ResetBoot  string        `json:"reset_boot,omitempty"`  // the boot that its watchdog resets after a failed stop
	Fencing    *FenceJob     `json:"fencing,omitempty"`     // it is to be fenced
	Watchdog   time.Duration `json:"watchdog,omitempty"`    // armed in Boot, with this timeout
	// Retired is the last definition of a node that is no longer configured. It stays a member
	// until it has stopped everything, left or been fenced.
	Retired *config.Node `json:"retired,omitempty"`
	// Devices lists the fence devices of a node that is Retired.
	Devices []config.FenceDevice `json:"devices,omitempty"`
	// Forgotten means that an operator has declared the node lost. It loses its vote, and its
	// store no longer counts.
	Forgotten bool `json:"forgotten,omitempty"`
	// Predecessor is zero unless the node's machine has been replaced.
	Predecessor Predecessor `json:"predecessor,omitzero"`
}

// Limits of the lists that would otherwise grow forever.
const (
	maxHistory     = 300
	maxOthersBytes = 256 << 10 // bytes of Notice.Others in the history
	maxSuperseded  = 50
	maxOrderIDs    = 256
)

// snapshotFormat is the format of the snapshots that this program reads and writes.
const snapshotFormat = 2

// lastN returns the last n elements of a list, or all if it has fewer.
func lastN[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }

// New returns the initial state of a cluster: every configured voter has a raft id, no node has joined, and no
// group has an owner.
func New(c config.Cluster, digest, lineage string) *State {
	s := &State{
		Lineage: lineage,
		Config:  c,
		Digest:  digest,
		Nodes:   map[string]*Node{},
		Groups:  map[string]*Group{},
		NextID:  1,
	}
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

// Marshal returns the state as the data of a snapshot. Equal states give equal bytes.
func (s *State) Marshal() []byte {
	stored := *s
	stored.Format = snapshotFormat
	stored.Groups = make(map[string]*Group, len(s.Groups))
	var def config.Group // outside the loop, because it is on the heap
	for name, g := range s.Groups {
		def, _ = s.Configured(name)
		stored.Groups[name] = g.forSnapshot(&def)
	}
	return mustMarshal(&stored)
}

// Unmarshal reads what Marshal has written. It fails for damaged data and for another format.
func Unmarshal(b []byte) (*State, error) {
	s := new(State)
	err := json.Unmarshal(b, s)
	if s.Format > snapshotFormat { // before err: a newer format may change a field's type
		return nil, fmt.Errorf("read stored state: format %d is newer than this program knows (%d): "+
			"install the newer version again", s.Format, snapshotFormat)
	}
	if s.Format > 0 && s.Format < snapshotFormat {
		return nil, fmt.Errorf("read stored state: format %d is older than this program reads (%d): "+
			"install the same version on all nodes", s.Format, snapshotFormat)
	}
	if err != nil {
		return nil, fmt.Errorf("read stored state: %w", err)
	}
	if s.Nodes == nil || s.Groups == nil {
		return nil, errors.New("read stored state: incomplete")
	}

	// Restore what forSnapshot has left out.
	for _, def := range s.Config.Groups {
		if g := s.Groups[def.Name]; g != nil && g.Spec.Name == "" {
			g.Spec = def
		}
	}
	for _, g := range s.Groups {
		if g.GrantedAsDefined {
			g.Granted = g.Spec.Resources
			g.GrantedAsDefined = false
		}
	}
	return s, nil
}

// Node returns a copy of a node's state, or the zero value for an unknown node.
func (s *State) Node(name string) Node {
	if n := s.Nodes[name]; n != nil {
		return *n
	}
	return Node{}
}

// ensureNode returns a node's state for modification, and adds the node if it is unknown.
func (s *State) ensureNode(name string) *Node {
	n := s.Nodes[name]
	if n == nil {
		n = new(Node)
		s.Nodes[name] = n
	}
	return n
}

// NodeByID returns the name of the node that has the raft id, or "".
func (s *State) NodeByID(id uint64) string {
	for name, n := range s.Nodes {
		if n.RaftID == id && id != 0 {
			return name
		}
	}
	return ""
}

// IsVoter reports whether the raft id has a vote.
func (s *State) IsVoter(id uint64) bool { return id != 0 && slices.Contains(s.Voters, id) }

// groupIndex has lookup tables for the groups. It is dropped when a group is added, redefined or removed.
type groupIndex struct {
	order      []*Group            // see OrderedGroups
	former     []*Group            // see FormerHolders
	position   map[string]int      // see GroupPositions
	dependents map[string][]*Group // see Dependents
	related    map[string][]string // see Related
	planned    map[string][]string // see PlannedWith
	hardApart  map[string][]string // see ApartFrom
}

// index returns the memoized lookup tables.
func (s *State) index() *groupIndex {
	if s.indexCache == nil {
		s.indexCache = s.buildIndex()
	}
	return s.indexCache
}

func (s *State) buildIndex() *groupIndex {
	idx := &groupIndex{
		position:   make(map[string]int, len(s.Config.Groups)),
		dependents: map[string][]*Group{},
		related:    connectedComponents(s.Config.Groups, relatedNames),
		planned:    connectedComponents(s.Config.Groups, apartNames),
		hardApart:  hardApart(s.Config.Groups),
	}
	for i, def := range s.Config.Groups {
		idx.position[def.Name] = i
		if g := s.Groups[def.Name]; g != nil {
			idx.order = append(idx.order, g)
		}
	}

	configured := len(idx.order)
	for _, g := range s.Groups {
		if g.Removed {
			idx.order = append(idx.order, g)
		}
	}
	slices.SortFunc(idx.order[configured:], func(a, b *Group) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })

	for _, g := range idx.order {
		if g.Removed || len(g.Old) > 0 {
			idx.former = append(idx.former, g)
		}
		for _, prerequisite := range g.Spec.After {
			idx.dependents[prerequisite] = append(idx.dependents[prerequisite], g)
		}
	}
	return idx
}

// OrderedGroups returns the groups in configuration order, removed ones last. Callers must not
// modify the slice.
func (s *State) OrderedGroups() []*Group { return s.index().order }

// FormerHolders returns the groups that may still run resources of an earlier configuration: at least those for
// which UsedToContain can be true. Usually there are none.
func (s *State) FormerHolders() []*Group { return s.index().former }

// Configured returns the definition of a group in the configuration in force.
func (s *State) Configured(name string) (config.Group, bool) {
	if i, ok := s.index().position[name]; ok {
		return s.Config.Groups[i], true
	}
	return config.Group{}, false
}

// HasJoined reports whether the log has admitted this boot and daemon start of the node. n may be nil.
func (n *Node) HasJoined(boot, start string) bool {
	return n != nil && n.Joined && n.Boot == boot && n.Start == start
}

// WhyAbsent completes the sentence "NODE …" for a node that is not Joined, or is leaving. n may be nil.
func (n *Node) WhyAbsent() string {
	switch {
	case n == nil || !n.EverJoined:
		return "has not joined yet"
	case n.Joined:
		return "is shutting down"
	case n.Forgotten:
		return "was declared lost"
	case n.FencedBoot != "":
		return "has been fenced"
	}
	return "has shut down"
}

// AppendHistory adds a notice to the history, and drops the oldest ones beyond its limits. Outside Apply, it is
// only for a state that is not in use yet: that of a fork, or one that a witness has received.
func (s *State) AppendHistory(n api.Notice) {
	s.History = append(s.History, n)
	first := max(len(s.History)-maxHistory, 0)
	if n.Others != "" {
		size := 0
		for i := len(s.History) - 1; i > first; i-- {
			size += len(s.History[i].Others)
			if size > maxOthersBytes {
				first = i
				break
			}
		}
	}
	s.History = s.History[first:]
}
