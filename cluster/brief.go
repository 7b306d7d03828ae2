package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A witness cannot apply the log. The coordinator tells it the public part of the state instead, in a brief.
// Each function here names what it copies, so a new field stays private until somebody adds it.

// witnessState is what only the state of a witness has.
type witnessState struct {
	Briefed      uint64 `json:"briefed"`                // the entry after which the coordinator had this state
	Introduction []byte `json:"introduction,omitempty"` // sealed; see roster.introduce
	Snapshot     []byte `json:"snapshot,omitempty"`     // sealed: the whole state at the start of the witness's log
	Key          string `json:"key,omitempty"`          // the KeyMark of Snapshot
}

// Kept is what a witness has, as it says in each Answer.
type Kept struct {
	Briefed  uint64 `json:"b"` // index of its newest brief
	Snapshot uint64 `json:"s"` // index of its sealed snapshot
	Key      string `json:"k"` // names the key that this is sealed with
}

// ofWitness reports whether the entries of this log are sealed. l may be nil.
func (l *raftLog) ofWitness() bool { return l != nil && l.state.Witness != nil }

// known is the newest entry whose effect this node knows.
func (l *raftLog) known() uint64 {
	if l.ofWitness() {
		return min(l.applied, l.state.Witness.Briefed)
	}
	return l.applied
}

// kept returns Answer.Kept.
func (l *raftLog) kept() Kept {
	if !l.ofWitness() {
		return Kept{}
	}
	return Kept{Briefed: l.state.Witness.Briefed, Snapshot: l.snapshotIndex, Key: l.state.Witness.Key}
}

// public returns what a witness may know of the state, with the history after an entry.
func (s *state) public(after uint64) *state {
	p := &state{
		Lineage: s.Lineage, Parent: s.Parent, Superseded: s.Superseded, Ancestors: s.Ancestors, Forks: s.Forks, Recovered: s.Recovered,
		Config: *s.Config.Public(), ConfigIndex: s.ConfigIndex, Digest: s.Digest, StoreDelay: s.StoreDelay, Timing: s.Timing, Removed: s.Removed,
		Voters: s.Voters, Learners: s.Learners, PairIndex: s.PairIndex, AbsentPeer: s.AbsentPeer, Maintenance: s.Maintenance, Renaming: s.Renaming,
		Nodes: map[string]*nodeState{}, Groups: map[string]*groupState{},
	}
	if c := s.Pending; c != nil {
		p.Pending = &pendingConfig{Index: c.Index, Config: *c.Config.Public(), Digest: c.Digest}
	}
	for name, n := range s.Nodes {
		p.Nodes[name] = &nodeState{RaftID: n.RaftID, In: n.In, Boot: n.Boot, Start: n.Start, EverJoined: n.EverJoined, Standby: n.Standby,
			Maintenance: n.Maintenance, FencedBoot: n.FencedBoot, Retired: n.Retired, Forgotten: n.Forgotten, Predecessor: n.Predecessor,
			FormerNames: n.FormerNames}
	}
	for _, n := range s.History {
		if n.Index > after || after == 0 {
			p.History = append(p.History, n.public())
		}
	}
	return p
}

// askANode replaces a text that may quote an agent, a command or a device, and so a password.
const askANode = "the details are on the nodes"

func hidden(text string) string {
	if text == "" {
		return ""
	}
	return askANode
}

// public returns what a witness may know of a decision.
func (n Notice) public() Notice {
	p := Notice{Timestamp: n.Timestamp, Level: n.Level, Kind: n.Kind, Index: n.Index, Node: n.Node, Group: n.Group, Resource: n.Resource,
		Others: n.Others, Fence: n.Fence, Cause: hidden(n.Cause), By: n.By, Digest: n.Digest, Since: n.Since}
	switch n.Kind {
	case NoticeOrder, NoticeIn, NoticeOut, NoticeArmed, NoticeActivate, NoticeRemove, NoticeForget, NoticeDemoted, NoticeOutage, NoticeTiming,
		NoticeSynchronous, NoticeDetach:
		p.Text = n.Text // made of names
	case NoticeGrant:
		p.Text = n.Group + " starts on " + n.Node
	case NoticeRelease:
		p.Text = n.Group + " stops on " + n.Node
	case NoticeFailure:
		p.Text = n.subject() + " has failed on " + n.Node + "; " + askANode
	case NoticeTrim:
		p.Text = n.Node + " stops a part of " + n.Group + " for its new line"
	case NoticeAmend:
		p.Text = n.Group + " has its new line on " + n.Node
	default:
		p.Text = fmt.Sprintf("%s: %s; %s", n.Kind, strings.Join(strings.Fields(n.Group+" "+n.Resource+" "+n.Node+" "+string(n.Fence)), " "), askANode)
	}
	return p
}

// public returns what a witness may see of a view: names, states and numbers.
func (v *View) public() *View {
	p := &View{Base: v.Base, At: v.At, Total: v.Total, Status: Status{
		Version: v.Version, Cluster: v.Cluster, Node: v.Node, Coordinator: v.Coordinator, Term: v.Term, Index: v.Index, Quorum: v.Quorum, Alone: v.Alone,
		FailureTolerance: v.FailureTolerance, LogID: v.LogID, Digest: v.Digest, LogUnwritable: v.LogUnwritable, Lag: v.Lag, Removed: v.Removed, Twins: v.Twins,
		Maintenance: v.Maintenance, OrderedBy: maps.Clone(v.OrderedBy), ServerOrders: v.ServerOrders, Pending: v.Pending, Timing: v.Timing,
		Recovered: v.Recovered, Renaming: v.Renaming, Nodes: each(v.Nodes, NodeStatus.public), Groups: each(v.Groups, GroupStatus.public),
	}}
	p.Checks = each(v.Checks, func(c CheckStatus) CheckStatus {
		return CheckStatus{Name: c.Name, Node: c.Node, State: c.State, Reason: hidden(c.Reason), Since: c.Since, Group: c.Group}
	})
	return p
}

func (n NodeStatus) public() NodeStatus {
	p := NodeStatus{Name: n.Name, State: n.State, Witness: n.Witness, Voter: n.Voter, Learner: n.Learner, Standby: n.Standby, Boot: n.Boot,
		SilentSince: n.SilentSince, Starts: n.Starts, ClockAhead: n.ClockAhead, Late: n.Late, Maintenance: n.Maintenance, Fenced: n.Fenced,
		Watchdog: n.Watchdog, NoPing: n.NoPing, Leftovers: n.Leftovers, Forgotten: n.Forgotten, DiskFault: n.DiskFault, DiskLow: n.DiskLow,
		Shortage: n.Shortage, NoAddress: n.NoAddress, Key: n.Key, FormerNames: n.FormerNames,
		File: FileStatus{State: n.File.State, Path: n.File.Path, Reason: hidden(n.File.Reason), Refused: hidden(n.File.Refused), ByHand: n.File.ByHand}}
	if f := n.Fencing; f != nil {
		p.Fencing = &FencingStatus{State: f.State, Why: hidden(f.Why), Executor: f.Executor, Tries: f.Tries, Reason: hidden(f.Reason), By: f.By}
	}
	return p
}

func (g GroupStatus) public() GroupStatus {
	resource := func(r ResourceStatus) ResourceStatus {
		return ResourceStatus{Name: r.Name, Agent: r.Agent, Node: r.Node, State: r.State, Reason: hidden(r.Reason),
			Unmonitored: r.Unmonitored, Unchecked: r.Unchecked, Check: r.Check, Changing: r.Changing}
	}
	return GroupStatus{
		Name: g.Name, State: g.State, Owner: g.Owner, Grant: g.Grant, Wanted: g.Wanted, Requires: g.Requires, HasServices: g.HasServices, Needs: g.Needs,
		After: g.After, StoppedWith: g.StoppedWith,
		Moved: g.Moved, Home: g.Home, Maintenance: g.Maintenance, Unmanaged: g.Unmanaged, Pinned: hidden(g.Pinned), Stranded: hidden(g.Stranded),
		Apart: g.Apart, Diverged: g.Diverged, Permanent: g.Permanent, Bans: g.Bans, NextTry: g.NextTry, Uninspected: g.Uninspected,
		Interference: g.Interference, AwaitHooks: g.AwaitHooks, Database: g.Database.public(),
		Resources: each(g.Resources, resource), Elsewhere: each(g.Elsewhere, resource),
		Failures: each(g.Failures, func(f Failure) Failure {
			return Failure{Resource: f.Resource, Node: f.Node, Count: f.Count, Limit: f.Limit, Fatal: f.Fatal, Action: f.Action,
				Reason: hidden(f.Reason), Timestamp: f.Timestamp, Index: f.Index, Until: f.Until}
		}),
		HookFailures: each(g.HookFailures, func(f HookFailure) HookFailure {
			return HookFailure{Hook: f.Hook, Node: f.Node, Reason: hidden(f.Reason), Timestamp: f.Timestamp}
		}),
		Why: each(g.Why, func(r Reason) Reason {
			return Reason{Node: r.Node, Code: r.Code, Text: strings.TrimSpace(r.Node+" "+string(r.Code)) + "; " + askANode}
		}),
	}
}

// public returns what a witness may see of a database. d may be nil.
func (d *DatabaseStatus) public() *DatabaseStatus {
	if d == nil {
		return nil
	}
	return &DatabaseStatus{Resource: d.Resource, Replication: d.Replication, Primary: d.Primary, Exposure: d.Exposure, SplitBrain: d.SplitBrain,
		Servers: each(d.Servers, func(s DatabaseServer) DatabaseServer {
			return DatabaseServer{Node: s.Node, Role: s.Role, InSync: s.InSync, Connected: s.Connected, Lag: s.Lag,
				Trouble: hidden(s.Trouble), Remedy: hidden(s.Remedy), Progress: hidden(s.Progress), KeptAside: each(s.KeptAside, hidden)}
		})}
}

func each[T any](all []T, f func(T) T) []T {
	all = slices.Clone(all)
	for i := range all {
		all[i] = f(all[i])
	}
	return all
}

// briefWitnesses tells the witnesses of a new state at once.
func (c *coordinator) briefWitnesses() {
	for _, n := range c.replica.roster.nodes() {
		if p := c.peers[n.Name]; n.Witness && p != nil && p.briefed != c.log.applied && !c.isSilent(n.Name) {
			c.brief(n.Name, p)
		}
	}
}

// brief sends a witness the public part of the state, unless it has that. A witness cannot make a snapshot,
// so it gets one when its log is long, or sealed with a former key. That must replace all its entries.
func (c *coordinator) brief(node string, p *peer) {
	l, r := c.log, c.replica
	if !c.active || p.kept.Briefed == 0 {
		return // it gets its first state from raft
	}
	idle := l.applied == l.last() && p.applied == l.applied
	whole := idle && p.kept.Key != KeyMark(r.opts.Sealer) || l.applied >= p.kept.Snapshot+r.snapshotEvery() && l.match(l.state.node(node).RaftID) >= l.applied
	if p.briefed = l.applied; whole || p.kept.Briefed != l.applied {
		r.send(node, Message{Brief: mustMarshal(r.witnessSnapshot(whole, p.kept.Briefed))})
	}
}

// briefed takes a brief from the coordinator as the state of this witness.
func (r *replica) briefed(m *Message, late bool) {
	l := r.log
	if !l.ofWitness() || l.restoring() || m.From != r.follow.from {
		return
	}
	old := l.state
	s, err := readBrief(m.Brief)
	if err != nil { // its vote still helps, so it goes on
		r.waitReason.explain(r.step, "this witness cannot read the state that %s sends: install the nodes' version of Haven here", m.From)
		return
	}
	if late && s.Witness.Briefed < old.Witness.Briefed {
		return
	}
	w, news, compact := s.Witness, s.History, uint64(0)
	if w.Snapshot != nil && l.snapshotIndex <= w.Briefed && w.Briefed <= l.applied {
		l.snapshotIndex, compact = w.Briefed, w.Briefed
		_ = l.mem.Compact(compact) // fails if only the key is new
	} else {
		w.Snapshot, w.Key = old.Witness.Snapshot, old.Witness.Key
	}
	s.History = old.History
	for _, n := range news {
		if n.Index > old.Witness.Briefed {
			s.remember(n)
			r.emit(Note{n})
		}
	}
	l.state = s
	// The history alone is not worth a write, which may be long.
	if compact > 0 || !bytes.Equal(old.public(^uint64(0)).marshal(), s.public(^uint64(0)).marshal()) {
		r.storeBrief(compact)
	}
	if s.Nodes[r.node].isIn(r.opts.Boot, r.opts.Start) {
		r.heal.joined()
	}
	r.touch()
	r.observer.applied()
}
