package legacy

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// FenceJob is the log's record of a node that must be fenced. Each attempt has its own
// entry. The executor asks permission for that index, and the result counts only for that
// index and Boot.
type FenceJob struct {
	Index    uint64 `json:"index"`
	Boot     string `json:"boot"`               // the target's boot id
	Executor string `json:"executor,omitempty"` // the node that is trying now, if any
	Start    string `json:"start,omitempty"`    // of the executor's daemon; a restarted one does not know the attempt
	Cause    string `json:"why"`                // why the node must be fenced
	Group    string `json:"group,omitempty"`    // whose failure is the reason, if any
	By       string `json:"by,omitempty"`       // who ordered it, if anybody
	// EvenIfOnline means that the node is fenced although it answers: by order, or because a resource
	// cannot be stopped.
	EvenIfOnline bool       `json:"even_if_online,omitempty"`
	Tries        int        `json:"tries,omitempty"`  // failed attempts
	LastError    string     `json:"reason,omitempty"` // of the newest failed attempt
	LastOutput   api.Output `json:"output,omitempty"`
}

// FenceRecord begins an attempt to fence Node. It is a no-op if the node has rebooted or is off, or if
// another attempt came first.
type FenceRecord struct {
	Node         string `json:"n,omitempty"`
	Boot         string `json:"b,omitempty"`
	Prev         uint64 `json:"p,omitempty"` // the entry of the previous attempt, or 0
	Executor     string `json:"e,omitempty"` // empty if the node resets itself
	Group        string `json:"g,omitempty"` // whose failure is the reason, if any
	EvenIfOnline bool   `json:"l,omitempty"` // see FenceJob
	Reason       string `json:"y,omitempty"`
}

func (r *FenceRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	executor := cmp.Or(s.Nodes[r.Executor], &Node{}) // none if the node resets itself
	if !ns.MayBeRunning(r.Boot) || executor.Fencing != nil {
		return api.Notice{}, false // a target must not be an executor, or two nodes could fence each other
	}
	if FenceIndex(ns) != r.Prev {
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
	next.Start = executor.Start
	ns.Fencing = &next

	n := api.Notice{Level: api.LevelWarn, Kind: api.NoticeFencing, Fence: api.FenceDecided, Group: r.Group, Node: r.Node}
	n.Text = fmt.Sprintf("%s will be fenced by %s: %s", r.Node, cmp.Or(r.Executor, "its watchdog"), next.Cause)
	if next.Tries > 0 {
		n.Text += fmt.Sprintf(" (attempt %d)", next.Tries+1)
	}
	return n, true
}

// FenceResultRecord is the result of an attempt. It counts only for the targeted boot: a late success proves
// nothing about the next one.
type FenceResultRecord struct {
	Node         string     `json:"n,omitempty"`
	Boot         string     `json:"b,omitempty"`
	Prev         uint64     `json:"p,omitempty"` // the entry of the attempt, or 0
	Executor     string     `json:"e,omitempty"`
	Off          bool       `json:"x,omitempty"` // the attempt has succeeded
	Group        string     `json:"g,omitempty"` // whose failure is the reason, if any
	EvenIfOnline bool       `json:"l,omitempty"` // see FenceJob
	Reason       string     `json:"y,omitempty"`
	Output       api.Output `json:"u,omitempty"`
}

func (r *FenceResultRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	stale := !ns.MayBeRunning(r.Boot) || r.Prev != 0 && FenceIndex(ns) != r.Prev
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
	overrule(s, ns, at.timestamp)
	s.markOff(r.Node, ns)
	n.Level = api.LevelWarn
	n.Fence = api.FenceSucceeded
	n.Text = fmt.Sprintf("%s has been fenced: %s", r.Node, r.Reason)
	return n, true
}

// CancelFenceRecord cancels fencing that is no longer needed, unless an operator ordered it.
type CancelFenceRecord struct {
	Node   string `json:"n,omitempty"`
	Prev   uint64 `json:"p,omitempty"` // the entry of the current attempt
	Reason string `json:"y,omitempty"`
}

func (r *CancelFenceRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil || ns.Fencing == nil || ns.Fencing.Index != r.Prev || ns.Fencing.By != "" {
		return api.Notice{}, false
	}
	ns.Fencing = nil
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeFencing, Node: r.Node, Text: r.Reason}
	n.Fence = api.FenceCancelled
	return n, true
}

// recordFencedNode remembers the group for which an online node is fenced.
func (s *State) recordFencedNode(group, node string) {
	if g := s.Groups[group]; g != nil {
		g.FencedNode = node
	}
}

// WhyNotFenced returns why a node is not fenced for a group that cannot be stopped there, or "". A
// group that never ran there is no reason to fence, and a fault common to all nodes must not
// get them fenced one by one.
func (s *State) WhyNotFenced(g *Group, node string) string {
	// An owner keeps its grant over a reboot, so the log alone cannot tell.
	neverRan := slices.ContainsFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node == node && b.NeverRan })
	if !g.MayRunOn(node) || neverRan {
		return fmt.Sprintf("%s was never started on %s, so no node is fenced because of it", g.Spec.Name, node)
	}
	if group, before := s.previouslyFenced(node); before != "" {
		return fmt.Sprintf("%s was already fenced because of %s, and the cause may be the same: "+
			"no other node is fenced until `haven resource cleanup %s`",
			before, group, group)
	}
	return ""
}

// previouslyFenced returns another node that was fenced for a failure whose cause may persist.
func (s *State) previouslyFenced(except string) (group, node string) {
	for _, g := range s.OrderedGroups() {
		if g.FencedNode != "" && g.FencedNode != except {
			return g.Spec.Name, g.FencedNode
		}
	}
	return "", ""
}

// MayBeRunning reports whether the node may be running something in that boot: it has joined, it is
// configured and has never joined, or it is Unconfirmed. n may be nil.
func (n *Node) MayBeRunning(boot string) bool {
	if n == nil || n.Boot != boot {
		return false
	}
	return n.Joined || !n.EverJoined || n.Unconfirmed
}

// overrule is called when a node is known to be off. If it is the last that a sole voter of three or more waits for,
// that counts as a recovery. One of those nodes may have recovered meanwhile: its lineage would otherwise keep the
// witness, and win when it returns.
func overrule(s *State, off *Node, timestamp int64) {
	awaited := UnconfirmedNodes(s)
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
	ns.EverJoined = true
	ns.Unconfirmed = false
	ns.endBoot()
	s.unblock(node)
}

// endBoot clears the fields that hold only while the node's last known boot is running.
func (n *Node) endBoot() {
	n.Fencing = nil
	n.Watchdog = 0
	n.ThawIndex = 0
	n.SelfFenceIndex = 0
	n.OldStopTime = OldStopTime{}
}

// unblock clears the failed stops of a node that has been off since.
func (s *State) unblock(node string) {
	for _, g := range s.Groups {
		g.Blocks = slices.DeleteFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node == node })
		g.markStoppedOn(node)
	}
}

// applyReboot clears the state that belonged to a node's previous boot.
func (s *State) applyReboot(node, boot string, ns *Node) {
	for _, g := range s.Groups {
		// The reboot had the same effect as fencing, but not on a machine that this one has replaced.
		g.Blocks = slices.DeleteFunc(g.Blocks, func(b api.BlockingFailure) bool {
			ofEndedBoot := b.Node == node && b.Boot != boot && !b.Replaced
			return ofEndedBoot && (b.Fence || ns.Fencing != nil)
		})
		if ns.Boot != "" || !g.Adoption.FoundOn(node) { // a node reports what it finds before it first joins
			g.markStoppedOn(node)
		}
		if ns.Boot != "" {
			g.Inherited = slices.DeleteFunc(g.Inherited, func(n string) bool { return n == node })
		}
	}
	ns.endBoot()
}

func (s *State) fenceNode(o *appliedOrder) {
	o.notice.Text = o.Node + " will be fenced at an operator's request"
	switch ns := s.Nodes[o.Node]; {
	case ns == nil:
		o.noOp = true
	case !s.hasExecutor(o.Node):
		o.notice.Text = o.Node + " cannot be fenced: all other nodes are waiting to be fenced themselves"
	case ns.MayBeRunning(ns.Boot):
		ns.Fencing = &FenceJob{Index: o.index, Boot: ns.Boot, Cause: "requested by " + o.By, By: o.By, EvenIfOnline: true}
	}
}

func (s *State) confirmOff(o *appliedOrder) {
	ns := s.Nodes[o.Node]
	if ns == nil {
		o.noOp = true
		return
	}
	o.notice.Level = api.LevelWarn
	o.notice.Text = o.Node + " is powered off: confirmed by an operator"
	if ns.MayBeRunning(ns.Boot) {
		overrule(s, ns, o.notice.Timestamp)
		s.markOff(o.Node, ns)
	}
	s.unblock(o.Node)
}

func (s *State) forgetNode(o *appliedOrder) {
	s.confirmOff(o)
	if ns := s.Nodes[o.Node]; ns != nil {
		ns.Forgotten = true
		ns.Start = ""
		o.notice.Text = o.Node + " was forgotten: it loses its vote, and rejoins if it returns"
	}
}

// hasExecutor reports whether another node has joined, and is not to be fenced itself.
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

// FenceIndex returns the entry of the current attempt to fence a node, or 0.
func FenceIndex(ns *Node) uint64 {
	if ns.Fencing == nil {
		return 0
	}
	return ns.Fencing.Index
}

// RaceUnit returns the unit of RaceDelay. It is the same on both nodes, because it depends only on the
// configuration. During a change of timing it is the longest since the change began.
func (s *State) RaceUnit() time.Duration {
	unit := max(s.Config.FenceDelay, s.Config.Deadtime)
	if s.TimingIsChanging() {
		return max(unit, s.OldRaceUnit)
	}
	return unit
}
