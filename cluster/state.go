package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/config"
)

// state is what the cluster has decided: the result of applying the log. Every
// node that has applied the same entries has the same state; nothing in it is
// read from a clock or a socket.
type state struct {
	Format      int                    `json:"format"`
	Lineage     string                 `json:"lineage"`
	Parent      string                 `json:"parent,omitempty"`
	Outlived    []string               `json:"outlived,omitempty"` // lineages that were given up for this one, oldest first
	Config      config.Cluster         `json:"config"`
	ConfigIndex uint64                 `json:"config_index"`
	Digest      string                 `json:"digest"` // of the file the configuration came from
	StoreDelay  time.Duration          `json:"store_delay"`
	Nodes       map[string]*nodeState  `json:"nodes"`
	Groups      map[string]*groupState `json:"groups"`
	NextID      uint64                 `json:"next_id"` // next raft id to give away
	Seen        []string               `json:"seen"`    // ids of the newest orders, oldest first
	History     []Notice               `json:"history"` // oldest first
	Voters      []uint64               `json:"voters"`
	Learners    []uint64               `json:"learners"`
	// Pair is the entry that left two voters of more. What is committed after it
	// both of them have stored.
	Pair uint64 `json:"pair,omitempty"`
	// Peer is whom the last voter goes on without: one more that votes ends it.
	Peer string `json:"peer,omitempty"`
	// Past are the lineages that this one comes from: the first, then the newest.
	Past  []string `json:"past,omitempty"`
	Forks int      `json:"forks,omitempty"` // how many they were

	Maintenance bool            `json:"maintenance,omitempty"` // of the whole cluster
	Hands       map[string]Hand `json:"hands,omitempty"`       // who ordered what last, see Status
	Source      string          `json:"source,omitempty"`      // the file that was applied to all nodes, if one was
	Digests     []string        `json:"digests,omitempty"`     // of the configurations before, oldest first
	Pending     *pending        `json:"pending,omitempty"`     // a configuration that is not in force yet
	Servers     ServerOrders    `json:"servers,omitempty"`     // what operators want of real servers

	// unchanged is the newest order that found everything as it wanted it.
	unchanged string
	order     []*groupState   // see groups
	ruled     *config.Cluster // see ruling
	pairs     map[string]pair // the same, of any two: see pair
}

// nodeState is what the log says of one node.
type nodeState struct {
	RaftID  uint64 `json:"raft_id,omitempty"`
	In      bool   `json:"in"` // false: out, it said goodbye with everything stopped, or was never here
	Boot    string `json:"boot,omitempty"`
	Start   string `json:"start,omitempty"`
	Known   bool   `json:"known,omitempty"` // was in at least once
	Standby bool   `json:"standby,omitempty"`

	Maintenance bool          `json:"maintenance,omitempty"`
	Budget      time.Duration `json:"budget,omitempty"`   // of earlier configurations, in this boot: how long a stop there may take
	Thaw        uint64        `json:"thaw,omitempty"`     // a maintenance ended with this entry, and the node is not known to have it
	Unaware     uint64        `json:"unaware,omitempty"`  // this entry made its watchdog its fence device, and it is not known to have it
	Fenced      string        `json:"fenced,omitempty"`   // the boot in which it was fenced, or confirmed to be off
	Shot        *shot         `json:"shot,omitempty"`     // it is to be fenced
	Watchdog    time.Duration `json:"watchdog,omitempty"` // armed in Boot, with this timeout
	// Gone is what a node was that is no longer configured: it is a member until
	// it has stopped everything, said goodbye or been fenced.
	Gone *config.Node `json:"gone,omitempty"`
	// Devices are those that could fence it when it was configured last.
	Devices []config.FenceDevice `json:"devices,omitempty"`
	// Forgotten says that an operator has given it up: it loses its vote, and
	// what it has stored.
	Forgotten bool `json:"forgotten,omitempty"`
}

// groupState is what the log says of one group.
type groupState struct {
	// Index is the newest entry about who owns the group: a grant, a release or
	// an adoption. It is the id of the grant.
	Index uint64 `json:"index"`
	Owner string `json:"owner,omitempty"`
	Last  string `json:"last,omitempty"` // the owner before a release; it has a claim
	// Ran are the nodes that may still run the group: its owner, and those before
	// it that nobody has heard stop.
	Ran []string `json:"ran,omitempty"`
	// Requires is the value stored with the newest grant: it stays in force
	// whatever the configuration says meanwhile.
	Requires config.Requires `json:"requires"`
	// Handed says that the owner before had just let go when it was granted: nobody else
	// can have its addresses.
	Handed bool `json:"handed,omitempty"`
	// Unproven says that the owner did not get the group by a grant that found it
	// stopped elsewhere: it keeps what runs, and starts nothing of it until every
	// other node is known to have stopped it (coordinator.confirm).
	Unproven bool `json:"unproven,omitempty"`

	Wanted  bool   `json:"wanted"`
	Halted  string `json:"halted,omitempty"`  // the failure that stopped it (on_failure = "stop")
	Restart bool   `json:"restart,omitempty"` // to be stopped and started again
	// Granted are the resources as they were when the owner was given the group: what runs
	// there until it is released.
	Granted []config.Resource `json:"granted,omitempty"`
	Removed bool              `json:"removed,omitempty"` // no longer configured; forgotten once stopped

	Maintenance bool `json:"maintenance,omitempty"`
	Unmanaged   bool `json:"unmanaged,omitempty"`

	Moved    string      `json:"moved,omitempty"`
	Visit    *visit      `json:"visit,omitempty"` // the move ends by itself
	Bans     []Ban       `json:"bans,omitempty"`
	Failures []Failure   `json:"failures,omitempty"`
	Blocks   []FailureOn `json:"blocks,omitempty"`
	// Fenced is the node that was fenced because the group could not be stopped there.
	// Nobody else is for such a cause until it is known to be gone (mustFence).
	Fenced   string           `json:"fenced,omitempty"`
	Reported map[string]int64 `json:"reported,omitempty"` // newest failure number applied, by node and daemon start
	Cleaned  uint64           `json:"cleaned,omitempty"`  // entry of the newest cleanup

	// Newest says who alone has the newest data of the group's resources (newest.go).
	Newest []newestCopy `json:"newest,omitempty"`
	// Insisted says that an operator accepts an older copy on the node of Moved.
	Insisted bool `json:"insisted,omitempty"`
	// Unchecked says that an operator wants it on the node of Moved whatever the
	// checks find there that it needs.
	Unchecked bool `json:"unchecked,omitempty"`

	Group config.Group `json:"group"` // the definition in force
	// Old are resources of earlier definitions that may still run somewhere: a
	// daemon that starts now has to know what else to stop.
	Old []config.Resource `json:"old,omitempty"`
}

// FailureOn is a resource that could not be stopped on a node: nothing of its
// group starts anywhere until `cleanup`.
type FailureOn struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
	Reason   string `json:"reason"`
	Fence    bool   `json:"fence,omitempty"` // the node is to be fenced for it
	Stray    bool   `json:"stray,omitempty"` // see FailureReport
}

// said is the block in words: what failed, where and how.
func (b FailureOn) said(g *groupState) string {
	counted := func(f Failure) bool { return f.Resource == b.Resource && f.Node == b.Node && f.Reason == b.Reason }
	if slices.ContainsFunc(g.Failures, counted) { // a failed stop is not
		res, _ := g.resource(b.Resource)
		return fmt.Sprintf("%s failed on %s, and on_failure = %q: %s", b.Resource, b.Node, res.OnFailure, b.Reason)
	}
	return fmt.Sprintf("%s could not be stopped on %s: %s", b.Resource, b.Node, b.Reason)
}

const (
	historyKept  = 300
	lineagesKept = 50
	ordersKept   = 256
)

// record is one log entry's content.
type record struct {
	Format int    `json:"v,omitempty"` // 0 is 1
	Kind   string `json:"k"`
	Wall   int64  `json:"w,omitempty"` // of the proposer, for people
	Why    string `json:"y,omitempty"`

	Order *Order `json:"o,omitempty"`

	Node  string `json:"n,omitempty"`
	Boot  string `json:"b,omitempty"`
	Start string `json:"s,omitempty"`

	Group    string `json:"g,omitempty"`
	Resource string `json:"m,omitempty"`
	// Prev is the group's Index the decision was made on: when it has moved
	// since, the decision is void.
	Prev        uint64          `json:"p,omitempty"`
	Requires    config.Requires `json:"q,omitempty"`
	Uncontested bool            `json:"u,omitempty"`
	Handed      bool            `json:"h,omitempty"`

	Adopt   []adoption     `json:"a,omitempty"`
	Blocks  []blockOf      `json:"c,omitempty"`
	Dropped []Notice       `json:"d,omitempty"`
	Parted  *PartedCopy    `json:"pc,omitempty"`
	Former  string         `json:"z,omitempty"` // the lineage that the node has given up
	Failure *FailureReport `json:"f,omitempty"`
	Number  int64          `json:"i,omitempty"`

	Executor string        `json:"e,omitempty"`
	Live     bool          `json:"l,omitempty"`
	Off      bool          `json:"x,omitempty"`
	Watchdog time.Duration `json:"t,omitempty"`
}

// recordFormat is the newest format of log entries this program reads. It writes
// each entry in the oldest that can say it (record.format), so that a node with an
// older version goes on in the cluster as long as it understands everything.
const recordFormat = 3

// stateFormat is the same of the whole state.
const stateFormat = 3

// format is 2 for orders about real servers, which version 1 does not know, and 3
// for who has the newest data.
func (r *record) format() int {
	o := r.Order
	switch {
	case r.Kind == recordNewest, o != nil && o.Verb == OrderNewest:
		return 3
	case o != nil && o.Server != "":
		return 2
	}
	return 1
}

// adoption makes a node the owner of a group it already runs.
type adoption struct {
	Group string `json:"g"`
	Node  string `json:"n"`
	Prev  uint64 `json:"p"`
}

// blockOf is what cannot be stopped on a node whose own log has said so, and
// has been given up.
type blockOf struct {
	Group string    `json:"g"`
	Block FailureOn `json:"b"`
}

// The kinds of records, and what their fields say. Prev is the entry that a decision was based
// on: if there is a newer one about the same subject by then, the record is void.
const (
	recordOrder   = "order"   // Order
	recordGrant   = "grant"   // Group goes to Node; Prev: of its newest grant or release
	recordRelease = "release" // Group has no owner any more; Prev: the same
	recordIn      = "in"      // Node is taken in with Boot and Start; after a heal also Adopt, Blocks, Dropped and Former
	recordOut     = "out"     // Node has said goodbye in Boot and Start
	recordFailure = "failure" // Failure of a resource of Group on Node; Number: see FailureReport
	recordExpire  = "expire"  // the failures of a resource of Group on Node are forgotten
	recordForget  = "forget"  // Group is no longer configured, and has stopped everywhere
	recordStopped = "stopped" // Group has stopped on Node, and no node gets it now; an older version skips it: there the node stays on record
	recordNewest  = "newest"  // Node alone has the newest data of Resource; no Node: several have it (newest.go)

	// fencing.go; Prev: of the try before, or of the one that this is about
	recordShoot  = "shoot"  // Executor is to fence Node in Boot
	recordFenced = "fenced" // the result of that: Off
	recordSpare  = "spare"  // Node need not be fenced any more

	recordArmed    = "armed"    // Node has a Watchdog with this timeout in Boot (watchdog.go)
	recordThawed   = "thawed"   // Node knows the log up to Prev, and with it the end of its maintenance (maintenance.go)
	recordActivate = "activate" // the configuration of entry Prev is in force (configuration.go)
	recordRemove   = "remove"   // Node is no longer part of the cluster (configuration.go)
	recordLost     = "lost"     // for the history: Node has no vote until it is back (losses.go)
)

func newState(c config.Cluster, digest, lineage string) *state {
	s := &state{Format: 1, Lineage: lineage, Config: c, Digest: digest,
		Nodes: map[string]*nodeState{}, Groups: map[string]*groupState{}, NextID: 1}
	for _, n := range c.Nodes {
		s.Nodes[n.Name] = new(nodeState)
		if n.Votes > 0 { // the others are taken in when they are there
			s.Nodes[n.Name].RaftID = s.NextID
			s.Voters = append(s.Voters, s.NextID)
			s.NextID++
		}
	}
	for _, g := range c.Groups {
		s.Groups[g.Name] = &groupState{Wanted: true, Requires: g.Requires, Group: g}
	}
	return s
}

func (s *state) marshal() []byte {
	s.Format = 1
	if len(s.Servers) > 0 {
		s.Format = 2
	}
	for _, g := range s.Groups {
		if len(g.Newest) > 0 || g.Insisted {
			s.Format = 3
		}
	}
	b, err := json.Marshal(s)
	if err != nil {
		panic("cluster: state is always marshallable: " + err.Error())
	}
	return b
}

func unmarshalState(b []byte) (*state, error) {
	s := new(state)
	err := json.Unmarshal(b, s)
	if s.Format > stateFormat { // first: of a newer one a field may have another type
		return nil, fmt.Errorf("read stored state: format %d is newer than this program knows (%d): install the newer version again", s.Format, stateFormat)
	}
	if err != nil {
		return nil, fmt.Errorf("read stored state: %w", err)
	}
	for _, m := range []bool{s.Nodes == nil, s.Groups == nil} {
		if m {
			return nil, fmt.Errorf("read stored state: incomplete")
		}
	}
	return s, nil
}

// node gives the entry for a node, which is made when it is missing.
func (s *state) node(name string) *nodeState {
	n := s.Nodes[name]
	if n == nil {
		n = new(nodeState)
		s.Nodes[name] = n
	}
	return n
}

// nodeByID is the node that has the raft id now.
func (s *state) nodeByID(id uint64) string {
	for name, n := range s.Nodes {
		if n.RaftID == id && id != 0 {
			return name
		}
	}
	return ""
}

func (s *state) isVoter(id uint64) bool { return id != 0 && slices.Contains(s.Voters, id) }

// groups are in the order of the configuration, removed ones last. Not to be changed.
func (s *state) groups() []*groupState {
	if s.order == nil {
		for _, def := range s.Config.Groups {
			if g := s.Groups[def.Name]; g != nil {
				s.order = append(s.order, g)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
			if s.Groups[name].Removed {
				s.order = append(s.order, s.Groups[name])
			}
		}
	}
	return s.order
}

// here reports whether the node is in with just this life of its daemon.
func (n *nodeState) here(boot, start string) bool {
	return n != nil && n.In && n.Boot == boot && n.Start == start
}

// apply carries out one committed entry. The returned notice is for people and
// already in the history; ok is false when the entry was void.
func (s *state) apply(index uint64, r *record) (n Notice, ok bool) {
	n = Notice{Wall: r.Wall, Level: "info", Kind: r.Kind, Index: index, Node: r.Node, Group: r.Group, Text: r.Why}
	g := s.Groups[r.Group]
	switch r.Kind {
	case recordOrder:
		n, ok = s.applyOrder(index, r)
	case recordGrant:
		ok = g != nil && g.Index == r.Prev && len(g.Blocks) == 0
		if ok {
			moved := g.Moved
			g.grant(index, r.Node, r.Requires, r.Uncontested)
			g.Handed = r.Handed
			if moved != "" && g.Moved == "" {
				n.Text += fmt.Sprintf("; the move to %s is over", moved)
			}
			if def, there := s.Config.Group(r.Group); there && r.Uncontested {
				g.Group = def // with what withhold has kept back: nobody else has anything of it
			}
			for name, o := range s.Groups {
				if r.Uncontested && name != r.Group { // it has left the group it was in
					o.Old = slices.DeleteFunc(o.Old, func(x config.Resource) bool { return among(x, g.Group.Resources) })
				}
			}
		}
	case recordRelease:
		ok = g != nil && g.Index == r.Prev && g.Owner != ""
		if ok {
			n.Node = g.Owner
			g.Last, g.Owner, g.Index = g.Owner, "", index
		}
	case recordIn:
		ok = true
		n.Text += s.applyIn(index, r)
	case recordOut:
		ns := s.node(r.Node)
		ok = ns.here(r.Boot, r.Start)
		if ok {
			ns.In, ns.Watchdog, ns.Budget = false, 0, 0
		}
	case recordFailure:
		n, ok = s.applyFailure(n, r)
	case recordExpire:
		if ok = g != nil && g.forgive(r.Failure.Resource, r.Node); g != nil && r.Failure.Resource == "" && g.Fenced == r.Node {
			g.Fenced, ok = "", true
		}
	case recordStopped:
		if ok = g != nil && g.Index == r.Prev && g.Owner == ""; ok {
			g.endedOn(r.Node)
		}
	case recordForget:
		ok = g != nil && g.Removed && g.Owner == "" && g.Index == r.Prev
		if ok {
			delete(s.Groups, r.Group)
			s.order = nil
		}
	case recordNewest:
		n.Resource = r.Resource
		if ok = g != nil && g.applyNewest(index, r); r.Parted != nil {
			n.Level = "warn"
		}
	case recordShoot:
		n, ok = s.applyShoot(n, index, r)
	case recordFenced:
		n, ok = s.applyFenced(n, r)
	case recordSpare:
		n, ok = s.applySpare(n, r)
	case recordArmed:
		ns := s.node(r.Node)
		if ok = ns.In && ns.Boot == r.Boot; ok {
			ns.Watchdog = r.Watchdog
		}
	case recordLost:
		ok = true
	case recordThawed:
		ns := s.node(r.Node)
		ok = max(ns.Thaw, ns.Unaware) > 0
		if ns.Thaw <= r.Prev {
			ns.Thaw = 0
		}
		if ns.Unaware <= r.Prev {
			ns.Unaware = 0
		}
	case recordActivate:
		if ok = s.Pending != nil && s.Pending.Index == r.Prev; ok {
			s.activate(index)
		}
	case recordRemove:
		ns := s.Nodes[r.Node]
		if ok = ns != nil && ns.Gone != nil && ns.RaftID == 0; ok {
			delete(s.Nodes, r.Node)
			// It has stopped everything, and nobody can ask it any more. A group that is
			// itself to be forgotten may still name it.
			gone := func(n string) bool { return n == r.Node }
			for _, g := range s.Groups {
				g.Ran = slices.DeleteFunc(g.Ran, gone)
				g.Group.Nodes = slices.DeleteFunc(slices.Clone(g.Group.Nodes), gone)
			}
		}
	}
	if ok && n.Text != "" {
		s.remember(n)
	}
	for _, d := range r.Dropped {
		d.Kind, d.Level, d.Index = "dropped", "warn", index
		d.Text = "dropped when the two halves met again: " + d.Text
		s.remember(d)
		if d.Digest != "" {
			s.supersede(d.Digest) // it still stands in that node's file
		}
	}
	return n, ok
}

// outlive remembers that a lineage is over: a store that still has it is an old one.
func (s *state) outlive(lineage string) {
	if lineage != "" && !slices.Contains(s.Outlived, lineage) {
		s.Outlived = append(s.Outlived[max(0, len(s.Outlived)-lineagesKept+1):len(s.Outlived):len(s.Outlived)], lineage)
	}
}

func (s *state) remember(n Notice) {
	s.History = append(s.History, n)
	if len(s.History) > historyKept {
		s.History = slices.Clone(s.History[len(s.History)-historyKept:])
	}
}

func (g *groupState) grant(index uint64, node string, requires config.Requires, uncontested bool) {
	if before := cmp.Or(g.Owner, g.Last); uncontested && before != "" && before != g.Fenced {
		g.Fenced = "" // it has been stopped in good order since
	}
	g.Index, g.Owner, g.Requires, g.Restart, g.Unproven = index, node, requires, false, false
	g.Granted = g.Group.Resources
	if uncontested {
		g.Ran, g.Old = nil, nil
	}
	g.ran(node)
	if g.Insisted && g.Moved == node {
		g.Newest = nil // from here on it is this node's copy that counts
	}
	g.Insisted = false
	if g.Moved != node {
		g.Moved = "" // the node it was moved to could not keep it: nothing hidden stays behind
	}
}

// requires is the value stored with the newest grant. Where that is nothing, fencing counts
// as soon as it is configured: it needs nothing of the owner, which may not have heard of it.
func (g *groupState) requires() config.Requires {
	if g.Index == 0 || g.Requires == config.RequiresNothing && g.Group.Requires == config.RequiresFencing {
		return g.Group.Requires
	}
	return g.Requires
}

// redefined reports whether the group is to be restarted because its resources are others
// than those that run.
func (g *groupState) redefined() bool {
	return g.Restart && g.Owner != "" && g.Granted != nil && !sameResources(g.Granted, g.Group.Resources)
}

// grantedTo reports whether a node has been given the group with the definition that it is
// to go by.
func (g *groupState) grantedTo(node string) bool {
	return g.Owner == node && (!g.Restart || g.redefined()) && !g.Unproven
}

// definition is what a node goes by: the one in force, or what was granted to it as long as
// that stays as it was.
func (g *groupState) definition(node string) config.Group {
	def := g.Group
	if g.Owner == node && g.redefined() {
		def.Resources = g.Granted
	}
	return def
}

func (g *groupState) ran(node string) {
	if !slices.Contains(g.Ran, node) {
		g.Ran = append(g.Ran, node)
	}
}

// endedOn is told that the life of a node is over in which it may have run the group.
func (g *groupState) endedOn(node string) {
	g.Ran = slices.DeleteFunc(g.Ran, func(n string) bool { return n == node && n != g.Owner })
}

// applyIn takes a node in. It says which moves have ended with that.
func (s *state) applyIn(index uint64, r *record) (ended string) {
	ns := s.node(r.Node)
	joined := !ns.In || ns.Boot != r.Boot
	if ns.Boot != r.Boot {
		s.rebooted(r.Node, ns)
	}
	s.outlive(r.Former)
	ns.Fenced, ns.Forgotten = "", false
	ns.In, ns.Known, ns.Boot, ns.Start = true, true, r.Boot, r.Start
	for _, a := range r.Adopt {
		if g := s.Groups[a.Group]; g != nil && g.Index == a.Prev {
			g.Index, g.Owner, g.Requires, g.Handed, g.Unproven = index, a.Node, g.Group.Requires, false, true
			g.ran(a.Node)
			g.Newest, g.Insisted = nil, false // it goes on with its own copy
			if g.hasData() && g.Moved != a.Node {
				g.Moved = "" // that would be the other one
			}
		}
	}
	for _, b := range r.Blocks {
		if g := s.Groups[b.Group]; g != nil && !slices.ContainsFunc(g.Blocks, func(f FailureOn) bool { return f.Node == b.Block.Node && f.Resource == b.Block.Resource }) {
			g.Blocks = append(g.Blocks, b.Block)
		}
	}
	if joined {
		return s.endMoves(r.Node)
	}
	return ""
}

// endMoves ends the moves that hold only until the preferred node is back, and names them.
func (s *state) endMoves(node string) (ended string) {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if g := s.Groups[name]; g.Group.AutoFailback && g.Moved != "" && g.Moved != node && slices.Contains(g.preferred(), node) {
			ended += fmt.Sprintf("; the move of %s to %s is over", name, g.Moved)
			g.Moved = ""
		}
	}
	return ended
}

func (g *groupState) preferred() []string {
	return g.Group.Nodes[:min(g.Group.Preferred, len(g.Group.Nodes))]
}

func (g *groupState) resource(name string) (config.Resource, bool) {
	i := slices.IndexFunc(g.Group.Resources, func(r config.Resource) bool { return r.Name == name })
	if i < 0 {
		return config.Resource{}, false
	}
	return g.Group.Resources[i], true
}

func (s *state) applyFailure(n Notice, r *record) (Notice, bool) {
	g := s.Groups[r.Group]
	key := r.Node + " " + r.Start
	if g == nil || r.Failure == nil || g.Reported[key] >= r.Number {
		return n, false
	}
	if g.Reported == nil {
		g.Reported = map[string]int64{}
	}
	// Only the node's newest daemon can still report; older numbers are done with.
	for k := range g.Reported {
		if len(k) > len(r.Node) && k[:len(r.Node)+1] == r.Node+" " && k != key {
			delete(g.Reported, k)
		}
	}
	g.Reported[key] = r.Number
	f := r.Failure
	n.Resource, n.Level = f.Resource, "error"
	if f.Block {
		fence := g.requires() == config.RequiresFencing && len(s.devicesOf(r.Node)) > 0
		g.Blocks = append(g.Blocks, FailureOn{Node: r.Node, Resource: f.Resource, Reason: f.Reason, Fence: fence, Stray: f.Stray})
		n.Kind = "blocked"
		if fence && s.spares(g, r.Node) == "" {
			n.Text = fmt.Sprintf("%s/%s cannot be stopped on %s: %s; that is a reason to fence %s", r.Group, f.Resource, r.Node, f.Reason, r.Node)
			return n, true
		}
		n.Text = fmt.Sprintf("%s/%s cannot be stopped on %s: %s; the group starts nowhere until `haven resource cleanup %s`",
			r.Group, f.Resource, r.Node, f.Reason, r.Group)
		return n, true
	}
	res, _ := g.resource(f.Resource)
	i := slices.IndexFunc(g.Failures, func(x Failure) bool { return x.Resource == f.Resource && x.Node == r.Node })
	if i < 0 {
		g.Failures = append(g.Failures, Failure{Resource: f.Resource, Node: r.Node})
		i = len(g.Failures) - 1
	}
	x := &g.Failures[i]
	x.Count++
	x.Limit = res.FailureLimit
	if res.OnFailure == config.FailMove {
		x.Limit = 1
	}
	x.Fatal = x.Fatal || f.Fatal
	x.Action, x.Reason, x.Wall, x.Index = f.Action, f.Reason, r.Wall, n.Index
	n.Text = fmt.Sprintf("%s/%s: %s failed on %s (failure %d): %s", r.Group, f.Resource, f.Action, r.Node, x.Count, f.Reason)
	if !f.Fatal {
		switch res.OnFailure {
		case config.FailStop:
			g.Halted = fmt.Sprintf("%s failed on %s (%s) and on_failure is \"stop\"", f.Resource, r.Node, f.Reason)
			n.Text += fmt.Sprintf("; on_failure = \"stop\": it stays stopped until `haven resource start %s`", r.Group)
		case config.FailBlock:
			g.Blocks = append(g.Blocks, FailureOn{Node: r.Node, Resource: f.Resource, Reason: f.Reason})
			n.Text += fmt.Sprintf("; on_failure = \"block\": nothing is touched until `haven resource cleanup %s`", r.Group)
		case config.FailFence:
			g.Blocks = append(g.Blocks, FailureOn{Node: r.Node, Resource: f.Resource, Reason: f.Reason, Fence: true})
			n.Text += fmt.Sprintf("; on_failure = \"fence\": that is a reason to fence %s", r.Node)
		}
	}
	slices.SortFunc(g.Failures, func(a, b Failure) int {
		return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Node, b.Node))
	})
	return n, true
}

// failedOn is the failure that keeps the group off the node, if any.
func (g *groupState) failedOn(node string) *Failure {
	for i := range g.Failures {
		if f := &g.Failures[i]; f.Node == node && f.Excludes() {
			return f
		}
	}
	return nil
}

func (g *groupState) forgive(resource, node string) bool {
	before := len(g.Failures)
	g.Failures = slices.DeleteFunc(g.Failures, func(f Failure) bool {
		return (resource == "" || f.Resource == resource) && (node == "" || f.Node == node)
	})
	return len(g.Failures) != before
}

func (g *groupState) banned(node string) bool {
	return slices.ContainsFunc(g.Bans, func(b Ban) bool { return b.Node == node })
}

// had reports whether one of the resources was in the group before the configuration
// changed, and may still run for that one.
func (g *groupState) had(resources []config.Resource) bool {
	left := g.Old
	if g.Removed {
		left = append(slices.Clone(left), g.Group.Resources...)
	}
	return slices.ContainsFunc(left, func(r config.Resource) bool { return among(r, resources) })
}

// among reports whether a resource is one of a list, by whatever name and with whatever
// options.
func among(r config.Resource, list []config.Resource) bool {
	return slices.ContainsFunc(list, func(x config.Resource) bool {
		return x.Agent == r.Agent && slices.Equal(x.Args, r.Args) && maps.Equal(x.Params, r.Params) ||
			slices.ContainsFunc(x.Claims, func(claim string) bool { return slices.Contains(r.Claims, claim) })
	})
}

// sameResources reports whether the running resources need not be touched:
// timeouts and policies may differ.
func sameResources(a, b []config.Resource) bool {
	return slices.EqualFunc(a, b, func(x, y config.Resource) bool {
		return x.Name == y.Name && x.Agent == y.Agent && slices.Equal(x.Args, y.Args) && maps.Equal(x.Params, y.Params)
	})
}
