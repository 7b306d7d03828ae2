package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/config"
)

// shot is what the log says of a node that is to be fenced. Every try is an
// entry of its own: its index is what the executor asks permission for, and
// what its result is bound to, together with the boot that is meant.
type shot struct {
	Index    uint64 `json:"index"`
	Boot     string `json:"boot"`               // the life of the node that is meant
	Executor string `json:"executor,omitempty"` // who tries now; empty: nobody
	Start    string `json:"start,omitempty"`    // of the executor's daemon: another knows nothing of the try
	Why      string `json:"why"`
	By       string `json:"by,omitempty"`
	// Live says that the node is shot though it answers: an operator wants it, or
	// something on it cannot be stopped.
	Live   bool   `json:"live,omitempty"`
	Tries  int    `json:"tries,omitempty"`  // that failed
	Reason string `json:"reason,omitempty"` // of the newest failure
}

// ShotResult is an executor's report of one try.
type ShotResult struct {
	Index  uint64 `json:"i"`
	Begun  bool   `json:"b,omitempty"` // it is under way, and the rest is not known
	Off    bool   `json:"o"`
	Reason string `json:"t"`
}

// fencePause is how long after a failed try the next one begins.
const fencePause = 10 * time.Second

func (s *state) applyShoot(n Notice, index uint64, r *record) (Notice, bool) {
	ns := s.Nodes[r.Node]
	executor := cmp.Or(s.Nodes[r.Executor], &nodeState{}) // none where the node resets itself
	if !ns.mayLive(r.Boot) || executor.Shot != nil {
		return n, false // who is to be shot shoots nobody: one of two would be enough
	}
	next := shot{Boot: r.Boot, Why: r.Why, Live: r.Live}
	switch {
	case ns.Shot == nil && r.Prev != 0, ns.Shot != nil && ns.Shot.Index != r.Prev:
		return n, false
	case ns.Shot != nil:
		next = *ns.Shot
		if next.Executor != "" {
			next.Tries, next.Reason = next.Tries+1, next.Executor+" was lost before it could say what came of it"
		}
	}
	s.fencedFor(r)
	next.Index, next.Executor, next.Start = index, r.Executor, executor.Start
	ns.Shot = &next
	n.Level, n.Kind = "warn", "fencing"
	n.Text = fmt.Sprintf("%s is to be fenced by %s: %s", r.Node, cmp.Or(r.Executor, "its watchdog"), next.Why)
	if next.Tries > 0 {
		n.Text += fmt.Sprintf(" (try %d)", next.Tries+1)
	}
	return n, true
}

// applyFenced takes the result of a try. It counts only for the life of the
// node that was meant: a shot's late success says nothing of the next one.
func (s *state) applyFenced(n Notice, r *record) (Notice, bool) {
	ns := s.Nodes[r.Node]
	if !ns.mayLive(r.Boot) || r.Prev != 0 && (ns.Shot == nil || ns.Shot.Index != r.Prev) {
		return n, false
	}
	n.Kind = "fencing"
	if !r.Off {
		ns.Shot.Tries++
		ns.Shot.Executor, ns.Shot.Reason = "", r.Why
		n.Level = "error"
		n.Text = fmt.Sprintf("fencing of %s by %s failed: %s; what requires it stays where it is (if you have made sure that %s is off: `haven node confirm-fenced %s`)",
			r.Node, r.Executor, r.Why, r.Node, r.Node)
		return n, true
	}
	s.fencedFor(r)
	s.off(r.Node, ns)
	n.Level = "warn"
	n.Text = fmt.Sprintf("%s has been fenced: %s", r.Node, r.Why)
	return n, true
}

// fencedFor remembers the group for which a node that answers is fenced.
func (s *state) fencedFor(r *record) {
	if g := s.Groups[r.Group]; g != nil && r.Live {
		g.Fenced = r.Node
	}
}

// mustFence names a group that asks for a node to be fenced although it answers: it
// cannot be stopped there, or failed under on_failure = "fence".
func (s *state) mustFence(node string) (group string, block *FailureOn) {
	for _, g := range s.groups() {
		for i := range g.Blocks {
			if b := &g.Blocks[i]; b.Node == node && b.Fence && !s.frozen(g) && s.spares(g, node) == "" {
				return g.Group.Name, b
			}
		}
	}
	return "", nil
}

// spares says why a node is not fenced although a group that cannot be stopped there
// asks for it; empty: it is. A doubt about what never ran there is no reason, and what is
// wrong everywhere must not take one node after the other.
func (s *state) spares(g *groupState, node string) string {
	// An owner keeps its grant over a reboot, so the log alone cannot tell.
	stray := slices.ContainsFunc(g.Blocks, func(b FailureOn) bool { return b.Node == node && b.Stray })
	if !g.mayRunOn(node) || stray {
		return fmt.Sprintf("no start of %s on %s is on record, so nobody is fenced for it", g.Group.Name, node)
	}
	if group, before := s.fencedAlready(node); before != "" {
		return fmt.Sprintf("%s has been fenced for %s, and the cause may be the same: nobody else is fenced until `haven resource cleanup %s`", before, group, group)
	}
	return ""
}

// fencedAlready names another node that was fenced for a failure which may still be there.
func (s *state) fencedAlready(but string) (group, node string) {
	for _, g := range s.groups() {
		if g.Fenced != "" && g.Fenced != but {
			return g.Group.Name, g.Fenced
		}
	}
	return "", ""
}

// amnesty is how long a node that was fenced for a failure keeps others from that. Then the
// group has run elsewhere for so long that the cause is taken for gone.
const amnesty = time.Hour

// decideAmnesty forgets such a node after that time.
func (c *coordinator) decideAmnesty(name string, g *groupState) {
	if g.Fenced == "" {
		delete(c.fenced, name)
		return
	}
	since, known := c.fenced[name]
	if !known || len(g.Blocks) > 0 {
		since = c.now
		c.fenced[name] = since
	}
	if !c.due(since, amnesty) {
		return
	}
	r := record{Kind: recordExpire, Group: name, Node: g.Fenced, Failure: &FailureReport{},
		Why: fmt.Sprintf("%s has run for %v since %s was fenced for it: the cause is taken for gone", name, amnesty, g.Fenced)}
	c.decided(aboutFailure(&r), r)
}

// mayLive reports whether the node may be running something in that life: it is
// in, or was configured to be here and has never been heard.
func (n *nodeState) mayLive(boot string) bool {
	return n != nil && n.Boot == boot && (n.In || !n.Known)
}

// off notes that a node runs nothing any more, in the life it was in.
func (s *state) off(node string, ns *nodeState) {
	ns.Fenced = ns.Boot
	ns.In, ns.Known, ns.Shot, ns.Watchdog, ns.Thaw, ns.Unaware, ns.Budget = false, true, nil, 0, 0, 0, 0
	s.unblock(node)
}

// unblock forgets what could not be stopped on a node that has been off since.
func (s *state) unblock(node string) {
	for _, g := range s.Groups {
		g.Blocks = slices.DeleteFunc(g.Blocks, func(b FailureOn) bool { return b.Node == node })
		g.endedOn(node)
	}
}

// rebooted is told that a node is in another life than the log knew.
func (s *state) rebooted(node string, ns *nodeState) {
	for _, g := range s.Groups {
		// It did to itself what it was to be fenced for.
		g.Blocks = slices.DeleteFunc(g.Blocks, func(b FailureOn) bool { return b.Node == node && (b.Fence || ns.Shot != nil) })
		g.endedOn(node)
	}
	ns.Shot, ns.Watchdog, ns.Thaw, ns.Unaware, ns.Budget = nil, 0, 0, 0, 0
}

// applySpare ends a shot at a node that answers again.
func (s *state) applySpare(n Notice, r *record) (Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil || ns.Shot == nil || ns.Shot.Index != r.Prev || ns.Shot.By != "" {
		return n, false
	}
	ns.Shot = nil
	n.Kind = "fencing"
	return n, true
}

func (s *state) fenceNode(o *committed) {
	o.notice.Text = o.Node + " is to be fenced by order"
	switch ns := s.Nodes[o.Node]; {
	case ns == nil:
		o.void = true
	case !s.executorLeft(o.Node):
		o.notice.Text = o.Node + " is not fenced: every other node is to be fenced itself"
	case ns.mayLive(ns.Boot):
		ns.Shot = &shot{Index: o.index, Boot: ns.Boot, Why: "ordered by " + o.By, By: o.By, Live: true}
	}
}

func (s *state) confirmOff(o *committed) {
	ns := s.Nodes[o.Node]
	if o.void = ns == nil; o.void {
		return
	}
	o.notice.Level, o.notice.Text = "warn", o.Node+" is off: confirmed by an operator"
	if ns.mayLive(ns.Boot) {
		s.off(o.Node, ns)
	}
	s.unblock(o.Node)
}

func (s *state) forgetNode(o *committed) {
	s.confirmOff(o)
	if ns := s.Nodes[o.Node]; ns != nil {
		ns.Forgotten, ns.Start = true, ""
		o.notice.Text = o.Node + " is given up: it loses its vote and joins anew if it comes back"
	}
}

// executorLeft reports whether anybody could shoot the node: who is to be shot
// himself shoots nobody.
func (s *state) executorLeft(target string) bool {
	for name, n := range s.Nodes {
		if name != target && n.In && n.Shot == nil {
			return true
		}
	}
	return false
}

// blame notes that a group cannot start because a silent node has not been
// fenced.
func (c *coordinator) blame(node, why string) {
	if _, ok := c.blamed[node]; !ok {
		c.blamed[node] = why
	}
}

// fenceable reports whether a node may be shot at all: it is in, there is a
// device for it, and nobody works on it.
func (c *coordinator) fenceable(node string) bool {
	s := c.log.state
	ns := s.Nodes[node]
	return ns != nil && ns.mayLive(ns.Boot) && !s.Maintenance && !ns.Maintenance && len(c.log.state.devicesOf(node)) > 0
}

// decideFencing shoots, and takes the results of shots. A silent node is shot
// only when something waits for it; one that answers only for a failure that
// asks for it, or by order.
func (c *coordinator) decideFencing(node string) {
	s := c.log.state
	ns := s.Nodes[node]
	if ns == nil || !ns.mayLive(ns.Boot) || c.pending(aboutNode(node)) || c.replica.duel.op != 0 {
		return
	}
	if c.resetByWatchdog(node, ns) {
		group, _ := s.mustFence(node)
		c.decided(aboutNode(node), record{Kind: recordFenced, Node: node, Boot: ns.Boot, Prev: shotIndex(ns), Off: true, Live: group != "", Group: group,
			Why: "its watchdog must have reset it"})
		return
	}
	sh := ns.Shot
	if sh == nil {
		why, live := c.wantsShot(node)
		if why == "" || !c.fenceable(node) {
			return
		}
		if live && slices.ContainsFunc(c.replica.members(), func(n string) bool { return c.pending(aboutNode(n)) }) {
			return // that may be a shot for the same cause, which spares this node
		}
		sh = &shot{Why: why, Live: live}
	} else if !sh.Live && node != c.node && !c.isSilent(node) && !c.begun(sh) {
		// One that is under way is not called back: its result counts.
		c.decided(aboutNode(node), record{Kind: recordSpare, Node: node, Prev: sh.Index, Why: node + " answers again: it is not fenced"})
		return
	}
	if sh.Executor == "" && sh.Index > 0 && sh.By == "" && !c.stillWanted(node, sh) {
		c.decided(aboutNode(node), record{Kind: recordSpare, Node: node, Prev: sh.Index, Why: node + " is not fenced: nothing asks for it any longer"})
		return
	}
	if sh.Executor == "" && !c.fenceable(node) {
		return // it is in maintenance meanwhile
	}
	if sh.Executor != "" {
		if p := c.peers[sh.Executor]; p != nil {
			for _, res := range p.Shots {
				if res.Index == sh.Index && !res.Begun {
					c.decided(aboutNode(node), record{Kind: recordFenced, Node: node, Boot: sh.Boot, Executor: sh.Executor, Prev: sh.Index, Off: res.Off, Why: res.Reason})
					return
				}
			}
		}
		if at := s.Nodes[sh.Executor]; at != nil && at.In && at.Start == sh.Start && c.see(sh.Executor) <= present {
			return // it is at it
		}
	}
	if sh.Tries > 0 && !c.due(c.failedShot(node, sh, c.now), fencePause) {
		return
	}
	executor := c.executor(node, sh.Tries)
	if !slices.ContainsFunc(c.log.state.devicesOf(node), shootable) {
		executor = ""
	}
	if executor == "" && (ns.Shot != nil || !c.resetsItself(node, sh)) {
		return
	}
	c.decided(aboutNode(node), record{Kind: recordShoot, Node: node, Boot: ns.Boot, Prev: sh.Index, Executor: executor, Why: sh.Why, Live: sh.Live, Group: c.askedBy(node, sh)})
}

// resetsItself reports whether a node stops feeding its watchdog when it finds the shot in
// the log. That needs no executor, and cannot be called back.
func (c *coordinator) resetsItself(node string, sh *shot) bool {
	return sh.Live && c.log.state.node(node).Watchdog > 0 && watchdogFenced(c.replica.conf(), node)
}

// askedBy is the group for whose failure a node is fenced; empty: there is none.
func (c *coordinator) askedBy(node string, sh *shot) string {
	if !sh.Live || sh.By != "" {
		return ""
	}
	group, _ := c.log.state.mustFence(node)
	return group
}

// devicesOf are the devices that can fence a node, also one that is about to
// leave the configuration.
func (s *state) devicesOf(node string) []config.FenceDevice {
	if ns := s.Nodes[node]; ns != nil && ns.Gone != nil {
		return slices.Clone(ns.Devices)
	}
	return s.Config.Devices(node)
}

func shotIndex(ns *nodeState) uint64 {
	if ns.Shot == nil {
		return 0
	}
	return ns.Shot.Index
}

// shootable reports whether a device is something to be called.
func shootable(d config.FenceDevice) bool { return d.Agent != config.FenceWatchdog }

// failedShot is when this coordinator first saw that a try had failed.
func (l *coordinator) failedShot(node string, sh *shot, now Instant) Instant {
	key := fmt.Sprintf("%s %d %d", node, sh.Index, sh.Tries)
	if at, ok := l.failedShots[key]; ok {
		return at
	}
	l.failedShots[key] = now
	return now
}

// wantsShot says why a node has to be fenced; empty: it need not.
func (c *coordinator) wantsShot(node string) (why string, live bool) {
	if name, b := c.log.state.mustFence(node); b != nil && c.canSpare(node) {
		return fmt.Sprintf("%s/%s: %s", name, b.Resource, b.Reason), true
	}
	if node != c.node && c.isSilent(node) {
		return c.blamed[node], false
	}
	return "", false
}

// canSpare reports whether those that are left could still decide without a node that
// answers. Of two that go on alone each can.
func (c *coordinator) canSpare(node string) bool {
	s := c.log.state
	if ns := s.Nodes[node]; ns == nil || !s.isVoter(ns.RaftID) || len(s.Voters) <= 2 && c.replica.conf().TwoNode != config.StopAlone {
		return true
	}
	left := 0
	for _, id := range s.Voters {
		if name := s.nodeByID(id); name != node && c.dependable(name) {
			left++
		}
	}
	return left > len(s.Voters)/2
}

// dependable reports whether a majority can count on a voter: it is here, can write, and is
// not about to be fenced.
func (c *coordinator) dependable(node string) bool {
	return c.see(node) == present && c.diskFault(node) == "" && c.log.state.node(node).Shot == nil
}

// begun reports whether the executor has said that it is shooting.
func (c *coordinator) begun(sh *shot) bool {
	p := c.peers[sh.Executor]
	return p != nil && slices.ContainsFunc(p.Shots, func(r ShotResult) bool { return r.Index == sh.Index })
}

// stillWanted reports whether a shot that has failed is still asked for: by
// something that cannot be stopped, or by a group that could be there.
func (c *coordinator) stillWanted(node string, sh *shot) bool {
	if sh.Live {
		why, live := c.wantsShot(node)
		return why != "" && live || c.resetsItself(node, sh)
	}
	if c.blamed[node] != "" {
		return true
	}
	for name, g := range c.log.state.Groups {
		if !c.replica.frozen(g) && g.Wanted && c.required(g) == config.RequiresFencing && slices.Contains(c.mightRun(name, g), node) {
			return true
		}
	}
	return false
}

// executor is who shoots: the coordinator, unless it is the target; after a
// failed try the next node that is here.
func (c *coordinator) executor(target string, tries int) string {
	var able []string
	for _, n := range append([]string{c.node}, c.replica.others()...) {
		if n != target && c.see(n) == present && c.log.state.node(n).Shot == nil {
			able = append(able, n)
		}
	}
	if len(able) == 0 {
		return ""
	}
	return able[tries%len(able)]
}

// confirmShot answers a request for permission to fence a node.
func (c *coordinator) confirmShot(target string) (uint64, bool) {
	ns := c.log.state.Nodes[target]
	if ns == nil || ns.Shot == nil || c.pending(aboutNode(target)) || c.log.state.Maintenance || ns.Maintenance || !ns.Shot.Live && (target == c.node || !c.isSilent(target)) {
		return 0, false
	}
	return ns.Shot.Index, true
}

// resetByWatchdog reports whether a silent node must have been reset: it was
// fed no longer than its hold and the stop budget, and then its timeout. That
// holds only for a node that knows that its watchdog fences it, and that has
// nothing it may not touch: for that it is fed as long as its daemon lives.
func (c *coordinator) resetByWatchdog(node string, ns *nodeState) bool {
	if node == c.node || ns.Watchdog == 0 || !watchdogFenced(c.replica.conf(), node) || ns.Unaware > 0 || !c.isSilent(node) ||
		c.log.state.Maintenance || ns.Maintenance || ns.Thaw > 0 || c.log.state.keepsUntouched(node) {
		return false
	}
	if why, _ := c.wantsShot(node); why == "" && ns.Shot == nil {
		return false
	}
	return c.due(c.lastRenewal(node), c.replica.grace()+c.log.state.stopBudget(node)+ns.Watchdog)
}
