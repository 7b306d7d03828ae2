package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/phrase"
)

// FenceJob is the log's record of a node that must be fenced. Each attempt is a separate log entry. The executor asks
// permission for the index of that entry, and the result counts only for the same index and Boot.
type FenceJob struct {
	Index    uint64 `json:"index"`
	Boot     string `json:"boot"`               // the target's boot id
	Executor string `json:"executor,omitempty"` // the node that is trying now, if any
	RunID    string `json:"start,omitempty"`    // the executor's run ID; a restarted daemon does not know the attempt
	Cause    string `json:"why"`                // why the node must be fenced
	Group    string `json:"group,omitempty"`    // the group whose failure is the reason, if any
	By       string `json:"by,omitempty"`       // the operator who requested the fencing, if any
	// EvenIfOnline means that the node is fenced even while responding: at an operator's request, or because a resource
	// cannot be stopped.
	EvenIfOnline bool       `json:"even_if_online,omitempty"`
	Tries        int        `json:"tries,omitempty"`  // failed attempts
	LastError    string     `json:"reason,omitempty"` // of the newest failed attempt
	LastOutput   api.Output `json:"output,omitempty"`
}

// FenceRecord begins an attempt to fence Node. The record is a no-op if the node has rebooted or is off, or if another
// attempt came first.
type FenceRecord struct {
	Node         string `json:"n,omitempty"`
	Boot         string `json:"b,omitempty"`
	Prev         uint64 `json:"p,omitempty"` // the entry of the previous attempt, or 0
	Executor     string `json:"e,omitempty"` // empty if the node resets itself
	Group        string `json:"g,omitempty"` // the group whose failure is the reason, if any
	EvenIfOnline bool   `json:"l,omitempty"` // see FenceJob
	Reason       string `json:"y,omitempty"`
}

func (r *FenceRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	executor := cmp.Or(s.Nodes[r.Executor], &Node{}) // none if the node resets itself
	if !ns.MayBeRunning(r.Boot) || executor.Fencing != nil {
		return api.Notice{}, false // a target must not be an executor, or two nodes could fence each other
	}
	if ns.FenceIndex() != r.Prev {
		return api.Notice{}, false
	}

	next := FenceJob{Boot: r.Boot, Cause: r.Reason, Group: r.Group, EvenIfOnline: r.EvenIfOnline}
	if ns.Fencing != nil {
		next = *ns.Fencing
		if next.Executor != "" {
			next.Tries++
			next.LastError = next.Executor + " went offline before reporting the result"
			next.LastOutput = ""
		}
	}
	if r.EvenIfOnline {
		s.recordFencedNode(r.Group, r.Node)
	}
	next.Index = at.index
	next.Executor = r.Executor
	next.RunID = executor.RunID
	ns.Fencing = &next

	n := api.Notice{Level: api.LevelWarn, Kind: api.NoticeFencing, Fence: api.FenceDecided, Group: r.Group, Node: r.Node}
	n.Text = fmt.Sprintf("%s will be fenced by %s: %s", r.Node, cmp.Or(r.Executor, "its watchdog"), next.Cause)
	if next.Tries > 0 {
		n.Text += fmt.Sprintf(" (attempt %d)", next.Tries+1)
	}
	return n, true
}

// FenceResultRecord is the result of an attempt to fence Node. The result counts only for the targeted boot: a late
// success proves nothing about the next boot.
type FenceResultRecord struct {
	Node         string     `json:"n,omitempty"`
	Boot         string     `json:"b,omitempty"`
	Prev         uint64     `json:"p,omitempty"` // the entry of the attempt, or 0
	Executor     string     `json:"e,omitempty"`
	Off          bool       `json:"x,omitempty"` // the attempt has succeeded
	Group        string     `json:"g,omitempty"` // the group whose failure is the reason, if any
	EvenIfOnline bool       `json:"l,omitempty"` // see FenceJob
	Reason       string     `json:"y,omitempty"`
	Output       api.Output `json:"u,omitempty"`
}

func (r *FenceResultRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	stale := !ns.MayBeRunning(r.Boot) || r.Prev != 0 && ns.FenceIndex() != r.Prev
	if stale {
		return api.Notice{}, false
	}

	n := api.Notice{Kind: api.NoticeFencing, Group: r.Group, Node: r.Node}
	if !r.Off {
		ns.Fencing.Tries++
		ns.Fencing.Executor = ""
		ns.Fencing.LastError = r.Reason
		ns.Fencing.LastOutput = r.Output
		n.Output = r.Output
		n.Level = api.LevelError
		n.Fence = api.FenceFailed
		n.Text = fmt.Sprintf("fencing of %s by %s failed: %s; groups that require fencing cannot fail over (if you have "+
			"verified that %s is powered off: `haven node confirm-fenced %s`)",
			r.Node, r.Executor, r.Reason, r.Node, r.Node)
		return n, true
	}

	if r.EvenIfOnline {
		s.recordFencedNode(r.Group, r.Node)
	}
	s.recoverIfLastUnconfirmed(ns, at.timestamp)
	s.markOff(r.Node, ns)
	if r.Executor == "" {
		// A watchdog does not reset a node that has stopped all groups but those that are left to the administrator.
		s.recordLeaveInMaintenance(r.Node)
	}
	n.Level = api.LevelWarn
	n.Fence = api.FenceSucceeded
	n.Text = fmt.Sprintf("%s has been fenced: %s", r.Node, r.Reason)
	return n, true
}

// CancelFenceRecord cancels fencing that is no longer needed.
type CancelFenceRecord struct {
	Node   string `json:"n,omitempty"`
	Prev   uint64 `json:"p,omitempty"` // the entry of the current attempt
	Reason string `json:"y,omitempty"`
}

func (r *CancelFenceRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil || ns.Fencing == nil || ns.Fencing.Index != r.Prev {
		return api.Notice{}, false
	}
	ns.Fencing = nil
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeFencing, Node: r.Node, Text: r.Reason}
	n.Fence = api.FenceCancelled
	return n, true
}

// recordFencedNode remembers the group for which an online node is fenced or reset.
func (s *State) recordFencedNode(group, node string) {
	if g := s.Groups[group]; g != nil {
		boot := s.Node(node).Boot
		g.FencedCount = g.FencedBefore(boot) + 1
		g.FencedBoot = boot
		g.FencedNode = node
	}
}

// FencedBefore returns how many resets and fencings in a row the group has caused, not counting one that targets the
// given boot.
func (g *Group) FencedBefore(boot string) int {
	switch {
	case g.FencedNode == "":
		return 0
	case g.FencedBoot == boot:
		return g.FencedCount - 1
	}
	return g.FencedCount
}

// MustFence returns a group that requires an online node to be fenced, or "". Such a group has failed to stop on the
// node, or has failed under on_failure = "fence".
func (s *State) MustFence(node string) (group string, block *api.BlockingFailure) {
	for _, g := range s.OrderedGroups() {
		for i := range g.Blocks {
			if b := &g.Blocks[i]; b.Node == node && b.Fence && !s.Frozen(g) && s.WhyNotFenced(g, node) == "" {
				return g.Spec.Name, b
			}
		}
	}
	return "", nil
}

// WhyNotFenced returns why a node is not fenced for a group that the node cannot stop, or "". A group that never ran on
// the node is no reason to fence, unless its storage was found there.
func (s *State) WhyNotFenced(g *Group, node string) string {
	if slices.ContainsFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node == node && b.Stray }) {
		return s.WhyStrayNotFenced(g, node)
	}
	// A grant outlasts a reboot of the owner, so the log alone cannot tell whether the group has run in this boot.
	neverRan := slices.ContainsFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node == node && b.NeverRan })
	if !g.MayRunOn(node) || neverRan {
		return fmt.Sprintf("%s was never started on %s, so no node is fenced because of it", g.Spec.Name, node)
	}
	return s.whySpared(node)
}

// WhyStrayNotFenced is WhyNotFenced for a node that cannot stop stray storage. Whatever has started the storage may do so
// at each boot, so the node is fenced only once.
func (s *State) WhyStrayNotFenced(g *Group, node string) string {
	if g.FencedNode == node && g.FencedBefore(s.Node(node).Boot) > 0 {
		return fmt.Sprintf("%s was already fenced because of %s, and the storage is active there again: "+
			"it is not fenced again until `haven resource cleanup %[2]s`", node, phrase.Shell(g.Spec.Name))
	}
	return s.whySpared(node)
}

// whySpared returns why no failure gets a node fenced, or "". A fault common to all nodes must not get one node after
// another fenced. Nothing would restart an unmanaged group that went down with the node.
func (s *State) whySpared(node string) string {
	if s.MayRunFrozen(node) {
		return node + " may run a group that is unmanaged or in maintenance, so it is not fenced"
	}
	for _, other := range s.OrderedGroups() {
		if other.FencedNode != "" && other.FencedNode != node {
			return fmt.Sprintf("%s was already fenced because of %s, and the cause may be the same: "+
				"no other node is fenced until `haven resource cleanup %s`",
				other.FencedNode, other.Spec.Name, phrase.Shell(other.Spec.Name))
		}
	}
	return ""
}

// MayBeRunning reports whether the node may be running resources in the given boot. That is true of a node that is
// joined, has never joined, or is Unconfirmed. n may be nil.
func (n *Node) MayBeRunning(boot string) bool {
	if n == nil || n.Boot != boot {
		return false
	}
	return n.Joined || !n.EverJoined || n.Unconfirmed
}

// recoverIfLastUnconfirmed is called when a node is known to be off. If that was the last Unconfirmed node in a cluster
// of three or more configured voters, the sole voter's lineage counts as recovered now. Another node may have recovered
// while the sole voter was off. That node's lineage would otherwise keep the witness, and win when the node returns.
func (s *State) recoverIfLastUnconfirmed(off *Node, timestamp int64) {
	awaited := s.UnconfirmedNodes()
	isOther := func(name string) bool { return s.Nodes[name] != off }
	wasLast := off.Unconfirmed && !slices.ContainsFunc(awaited, isOther)
	if wasLast && len(s.Config.Voters()) > 2 {
		s.Recovered = max(timestamp, s.Recovered+1)
	}
}

// markOff records that a node is off, and runs nothing from its last known boot.
func (s *State) markOff(node string, ns *Node) {
	ns.FencedBoot = ns.Boot
	ns.Joined = false
	ns.Offline = true
	ns.EverJoined = true
	ns.Unconfirmed = false
	ns.endBoot()
	s.clearBlocksOn(node)
	s.forgetLeaveInMaintenance(node)
}

// endBoot clears the fields that hold only while the node's last known boot is running.
func (n *Node) endBoot() {
	n.Fencing = nil
	n.AbsenceEnded = 0
	n.Watchdog = 0
	n.ThawIndex = 0
}

// clearBlocksOn clears the blocks of all groups on a node that is known to be off, and marks the groups as stopped on
// that node.
func (s *State) clearBlocksOn(node string) {
	for _, g := range s.Groups {
		g.Blocks = slices.DeleteFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node == node })
		g.markStoppedOn(node)
	}
}

// applyReboot clears the state that belonged to a node's previous boot.
func (s *State) applyReboot(node, boot string, ns *Node) {
	for _, g := range s.Groups {
		// A reboot has the same effect as fencing, but says nothing about another host that had the node's name before.
		g.Blocks = slices.DeleteFunc(g.Blocks, func(b api.BlockingFailure) bool {
			ofEndedBoot := b.Node == node && b.Boot != boot && !b.Replaced
			return ofEndedBoot && (b.Fence || ns.Fencing != nil)
		})
		if ns.Boot != "" || !g.Adoption.FoundOn(node) { // a node may report running resources before its first join
			g.markStoppedOn(node)
		}
		if ns.Boot != "" {
			g.Inherited = slices.DeleteFunc(g.Inherited, func(n string) bool { return n == node })
		}
	}
	ns.endBoot()
}

func (s *State) fenceNode(req *appliedRequest) {
	req.notice.Text = req.Node + " will be fenced at an operator's request"
	switch ns := s.Nodes[req.Node]; {
	case ns == nil:
		req.noOp = true
	case !s.hasExecutor(req.Node):
		req.notice.Text = req.Node + " cannot be fenced: all other nodes are waiting to be fenced themselves"
	case ns.MayBeRunning(ns.Boot):
		ns.Fencing = &FenceJob{Index: req.index, Boot: ns.Boot, Cause: "requested by " + req.By, By: req.By, EvenIfOnline: true}
	}
}

func (s *State) confirmOff(req *appliedRequest) {
	ns := s.Nodes[req.Node]
	if ns == nil {
		req.noOp = true
		return
	}
	req.notice.Level = api.LevelWarn
	req.notice.Text = req.Node + " is powered off: confirmed by an operator"
	s.forgetLeaveInMaintenance(req.Node)
	if ns.MayBeRunning(ns.Boot) {
		s.recoverIfLastUnconfirmed(ns, req.notice.Timestamp)
		s.markOff(req.Node, ns)
	}
	s.clearBlocksOn(req.Node)
}

func (s *State) forgetNode(req *appliedRequest) {
	s.confirmOff(req)
	if ns := s.Nodes[req.Node]; ns != nil {
		ns.Forgotten = true
		ns.RunID = ""
		req.notice.Text = req.Node + " was forgotten: it loses its vote, and rejoins if it returns"
	}
}

// hasExecutor reports whether a node other than the target has joined, and is not waiting to be fenced.
func (s *State) hasExecutor(target string) bool {
	for name, n := range s.Nodes {
		if name != target && n.Joined && n.Fencing == nil {
			return true
		}
	}
	return false
}

// DevicesOf returns a node's fence devices, even if the node is no longer configured.
func (s *State) DevicesOf(node string) []config.FenceDevice {
	if ns := s.Nodes[node]; ns != nil && ns.Retired != nil {
		return slices.Clone(ns.Devices)
	}
	return s.Config.Devices(node)
}

// HasFenceAgent reports whether a fence device has an agent that another node can run. A watchdog has none.
func HasFenceAgent(d config.FenceDevice) bool { return d.Agent != config.FenceWatchdog }

// FenceIndex returns the entry of the current attempt to fence the node, or 0.
func (n *Node) FenceIndex() uint64 {
	if n.Fencing == nil {
		return 0
	}
	return n.Fencing.Index
}

// RaceDelay returns how long a node of a two-node cluster waits before fencing the peer, so that the two do not fence
// each other.
//
// The node that is listed second in [nodes] always waits one RaceUnit. The node that is listed first does not wait, or
// waits two units when owning fewer groups than the peer. Only one node chooses, so the delays differ by a unit even if
// the two disagree about who owns which groups.
//
// fencingTakes is how long the peer is expected to need for fencing. The two nodes may also notice the silence up to
// deadtime apart. If a unit is shorter than the sum of both times, the node that goes second also waits for the
// difference. If the two agree about the owners, the extra wait only widens the gap.
//
// During a change of timing the two nodes may have different units and deadtimes. The node that is listed first then
// does not wait, and the other node waits three of the longer units. So the delays differ whichever configuration the
// peer knows.
func (s *State) RaceDelay(self, boot, peer string, fencingTakes time.Duration) time.Duration {
	unit := s.RaceUnit()
	turn, second := s.raceTurn(self, peer)
	if job := s.Node(self).Fencing; job != nil && job.Boot == boot {
		turn += 4 // the log wants this node fenced
	}
	delay := time.Duration(turn) * unit
	if second {
		delay += max(0, s.Config.Deadtime+fencingTakes-unit)
	}
	return delay
}

// raceTurn returns a node's delay in units, and whether the peer is expected to go first.
func (s *State) raceTurn(self, peer string) (turn int, second bool) {
	mine, theirs := 0, 0
	for _, g := range s.Groups {
		switch g.Owner {
		case self:
			mine++
		case peer:
			theirs++
		}
	}
	later := s.Config.Rank(self) > s.Config.Rank(peer)
	switch {
	case later && s.TimingIsChanging():
		return 3, true
	case later:
		return 1, mine <= theirs
	case mine < theirs && !s.TimingIsChanging():
		return 2, true
	}
	return 0, false
}

// RaceUnit returns the unit of RaceDelay, which depends only on the configuration, and so is the same on both nodes.
// During a change of timing, the longer of the old and the new unit applies.
func (s *State) RaceUnit() time.Duration {
	unit := max(s.Config.FenceDelay, s.Config.Deadtime)
	if s.TimingIsChanging() {
		return max(unit, s.Pending.Config.FenceDelay, s.Pending.Config.Deadtime)
	}
	return unit
}
