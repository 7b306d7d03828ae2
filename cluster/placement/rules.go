package placement

import (
	"cmp"
	"fmt"
	"slices"

	"haven/internal/phrase"
)

// choice is the working state of the decision about one group. reset and avoidLastResorts exclude nodes, and decide
// picks one of the rest.
type choice struct {
	*Group
	options       []option // one for each candidate
	wait          string   // the node whose first check result the group waits for
	holderFailure string   // the failing check for which the holder must give the group away
}

// option is a candidate together with the results of the rules so far.
type option struct {
	*Candidate
	position     int // among the candidates
	ruledOut     bool
	reason       Reason
	taken        bool   // the node is ruled out because of a group that must be apart
	weight       int    // by how much the node ranks lower, for checks and for groups that should be apart
	weightReason string // one cause of the weight
}

// eligible reports whether the node may still be chosen. o may be nil.
func (o *option) eligible() bool { return o != nil && !o.ruledOut }

func (o *option) exclude(reason Reason) {
	o.ruledOut = true
	o.reason = reason
}

// reset makes c the choice for a group, and excludes the nodes that must not run the group, even if no node remains.
func (c *choice) reset(g *Group) *choice {
	n := len(g.Candidates)
	*c = choice{Group: g, options: slices.Grow(c.options[:0], n)[:n]}
	for i := range g.Candidates {
		o := &c.options[i]
		*o = option{Candidate: &g.Candidates[i], position: i}
		o.weight = o.Checks.Weight
		o.weightReason = o.Checks.WeightReason
		if reason := c.whyForbidden(o); reason.Code != "" {
			o.exclude(reason)
		} else {
			o.reason = Reason{Node: o.Node, Code: ReasonReady, Text: o.Node + " could run it"}
			if o.Checks.Failing {
				o.reason.Text += ", but ranks lower: " + o.weightReason
			}
			if o.Suspected != "" {
				o.reason.Text += ", but seems unreliable, so it is not a switchover target: " + o.Suspected
			}
		}
	}
	c.admitDisklessNode()
	return c
}

// admitDisklessNode lets a node without a disk serve the data of its peer, if the peer has a usable copy but cannot start
// the group. A peer that is absent or leaving would take the data away.
func (c *choice) admitDisklessNode() {
	onlyLendsDisk := func(o option) bool {
		cannotStart := o.Excluded.Code == ReasonFailed || o.Excluded.Code == ReasonMissingDependency
		return cannotStart && o.Copy.Unfit == "" && o.OldData == "" && o.Copy.Rank == 0
	}
	for i := range c.options {
		o := &c.options[i]
		if !o.MayUsePeer || o.reason.Code != ReasonUnfit || o.Checks.Strict.Code != "" {
			continue
		}
		if !c.anyEligible(func(*option) bool { return true }) && slices.ContainsFunc(c.options, onlyLendsDisk) {
			o.ruledOut = false
			o.reason = Reason{Node: o.Node, Code: ReasonReady, Text: o.Node + " could run it with the disk of its peer"}
		}
	}
}

// whyForbidden returns why a node must not run the group, or a zero Reason. Neither the state of the data nor a pending
// check forbids the owner. A failing strict check excludes even an owner with the only complete copy, because a stop
// loses no data.
func (c *choice) whyForbidden(o *option) Reason {
	switch {
	case o.Excluded.Code != "":
		return o.Excluded
	case o.Checks.Strict.Code == ReasonStrict:
		return o.Checks.Strict
	case o.Node == c.Owner:
		return Reason{}
	case o.Copy.Unfit != "" && !o.Copy.Stale:
		return ReasonOn(o.Node, ReasonUnfit, "its data", o.Copy.Unfit)
	case o.OldData != "" || o.Copy.Stale:
		text := fmt.Sprintf("its data on %s may be outdated: %s (`haven resource move %s --force`, only if the newer data is permanently lost)",
			o.Node, cmp.Or(o.OldData, o.Copy.Unfit), phrase.Shell(c.Name, o.Node))
		return Reason{Node: o.Node, Code: ReasonOlder, Text: text}
	case o.Checks.Strict.Code != "":
		return o.Checks.Strict
	}
	return Reason{}
}

// find returns the option for a node, or nil.
func (c *choice) find(node string) *option {
	for i := range c.options {
		if c.options[i].Node == node {
			return &c.options[i]
		}
	}
	return nil
}

// anyEligible reports whether a node that is still eligible meets a condition.
func (c *choice) anyEligible(meets func(*option) bool) bool {
	for i := range c.options {
		if o := &c.options[i]; o.eligible() && meets(o) {
			return true
		}
	}
	return false
}

// ownsOnlyCopy reports whether the node is the owner, and has the only complete copy of the data.
func (c *choice) ownsOnlyCopy(o *option) bool { return o.Node == c.Owner && o.Copy.Sole != "" }

// avoidLastResorts excludes the nodes that get the group only as a last resort, if another one remains.
func (c *choice) avoidLastResorts() {
	c.avoidFailingChecks()
	if c.wait != "" {
		return
	}
	if h := c.find(c.Holder()); h != nil && h.ruledOut {
		absent := slices.Contains([]ReasonCode{ReasonSilent, ReasonNotIn, ReasonAwaited}, h.Excluded.Code)
		if !absent {
			c.holderFailure = h.Checks.Fails.Text
		}
	}
	c.avoidShortages()
	c.avoidFailedDisks()
	c.avoidInstallations()
	c.avoidLowerRanks()
	c.avoidUnfitOwner()
}

// avoidUnfitOwner excludes an owner whose own copy of the data has become unusable, if another node can serve the clients.
// Such an owner depends on the network for every request. It does not give the group again to a node on which the start
// has failed, because each attempt interrupts the service.
func (c *choice) avoidUnfitOwner() {
	owner := c.find(c.Owner)
	if !owner.eligible() || owner.Copy.Unfit == "" {
		return
	}
	if c.anyEligible(func(o *option) bool { return o != owner && o.canServe() }) {
		owner.exclude(ReasonOn(owner.Node, ReasonUnfit, "its data", owner.Copy.Unfit))
	}
}

// canServe reports whether nothing is known that could keep an eligible node from serving the group's clients.
func (o *option) canServe() bool {
	return o.Copy.Rank == 0 && !o.LinkDown && !o.Shortage && o.Suspected == "" && !o.FailedStart
}

// avoidInstallations lets a node whose packages are being changed have the group only as a last resort. So the group
// leaves an owner on which a package has stopped a service, unless the other nodes are being upgraded too.
func (c *choice) avoidInstallations() {
	if !c.anyEligible(func(o *option) bool { return !o.Installing && o.canServe() }) {
		return
	}
	for i := range c.options {
		if o := &c.options[i]; o.eligible() && o.Installing && !c.ownsOnlyCopy(o) {
			o.exclude(Reason{Node: o.Node, Code: ReasonInstalling, Text: "packages are being installed on " + o.Node})
		}
	}
}

// avoidLowerRanks leaves only the best servers of a database.
func (c *choice) avoidLowerRanks() {
	for i := range c.options {
		o := &c.options[i]
		for k := 0; k < len(c.options) && !o.ruledOut; k++ {
			other := &c.options[k]
			if other.ruledOut || o.PromotionRank == other.PromotionRank {
				continue
			}
			if reason := o.PromotionRank.whyBelow(other.PromotionRank); reason != "" {
				text := fmt.Sprintf("the server on %s ranks above the one on %s: it %s", other.Node, o.Node, reason)
				o.exclude(Reason{Node: o.Node, Code: ReasonPromotionRank, Text: text})
			}
		}
	}
}

// avoidFailingChecks excludes the nodes where a needed check fails, unless one fails on every eligible node.
// An address without its service is no worse than no address, and a broken check must not cause an
// outage. A group without an owner waits for a first result.
func (c *choice) avoidFailingChecks() {
	ownerMayStay := c.find(c.Owner).eligible()
	passes := func(o *option) bool {
		pending := o.Checks.Awaited != "" && o.Node != c.Owner || o.Checks.Unconfirmed != "" && ownerMayStay
		return o.Checks.Fails.Code == "" && !pending || c.ownsOnlyCopy(o)
	}
	anyPasses := c.anyEligible(passes)
	for i := range c.options {
		o := &c.options[i]
		if o.ruledOut || passes(o) {
			continue
		}
		o.reason = o.Checks.Fails
		if o.reason.Code == "" {
			o.reason = o.whyPending()
			if !anyPasses && c.Owner == "" {
				c.wait = o.Node
				return
			}
		}
		o.ruledOut = anyPasses
	}
}

// whyPending returns why a node on which no check fails does not count as passing them yet.
func (o *option) whyPending() Reason {
	if o.Checks.Awaited != "" {
		return ReasonPending(o.Node, o.Checks.Awaited)
	}
	text := fmt.Sprintf("check %s passes on %s, but may be about to fail there too", o.Checks.Unconfirmed, o.Node)
	return Reason{Node: o.Node, Code: ReasonCheckPending, Text: text}
}

// avoidShortages lets a node that may be unable to run its agents start the group only as a last resort.
func (c *choice) avoidShortages() {
	if !c.anyEligible(func(o *option) bool { return !o.Shortage }) {
		return
	}
	for i := range c.options {
		if o := &c.options[i]; o.eligible() && o.Shortage && !c.ownsOnlyCopy(o) {
			o.exclude(Reason{Node: o.Node, Code: ReasonShortage, Text: o.Node + " is short of system resources"})
		}
	}
}

// avoidFailedDisks excludes the nodes that cannot write the cluster's log, if another node remains. The owner and the
// target of a manual move stay eligible.
func (c *choice) avoidFailedDisks() {
	if !c.anyEligible(func(o *option) bool { return o.Disk == "" }) {
		return
	}
	for i := range c.options {
		o := &c.options[i]
		exempt := o.Node == c.Owner || o.Node == c.Moved
		if o.eligible() && o.Disk != "" && !exempt {
			text := fmt.Sprintf("%s cannot write the cluster state: %s", o.Node, o.Disk)
			o.exclude(Reason{Node: o.Node, Code: ReasonDisk, Text: text})
		}
	}
}

// decide picks among the eligible nodes. The target of a manual move comes first. Otherwise the group stays on the
// holder, unless a rule prefers another node. Without an eligible holder, the best remaining node is chosen.
func (c *choice) decide() Decision {
	moved, holder := c.find(c.Moved), c.find(c.Holder())
	switch {
	case c.Down.Code != "":
		return Decision{Reasons: []Reason{c.Down}}
	case c.wait != "":
		return c.waitFor(c.wait)
	case moved.eligible():
		text := fmt.Sprintf("moved to %s manually (`haven resource clear %s`)", c.Moved, phrase.Shell(c.Name))
		return c.choose(moved, ReasonMoved, text)
	case c.HolderAwaited:
		return c.waitFor(c.Holder())
	case !holder.eligible():
		return c.placeWithoutHolder()
	case c.ownsOnlyCopy(holder):
		return c.choose(holder, ReasonPinned, "it must stay here for now: "+holder.Copy.Sole)
	}

	if o := c.nodeWithLinkUp(holder); o != nil {
		return c.choose(o, ReasonLink, "its interface is up here, and down on "+holder.Node)
	}
	if o, reason := c.failback(holder); o != nil {
		return c.choose(o, ReasonFailback, reason)
	}
	if o := c.betterCopy(holder); o != nil && c.Owner == "" {
		return c.choose(o, ReasonBest, "this node has newer data than "+holder.Node)
	}
	return c.choose(holder, ReasonOwner, c.whyStays(holder))
}

// ranked returns the options sorted by weight, the lowest first. Options of equal weight keep the configured order.
func (c *choice) ranked() []*option {
	ranked := make([]*option, len(c.options))
	for i := range c.options {
		ranked[i] = &c.options[i]
	}
	slices.SortStableFunc(ranked, func(a, b *option) int { return cmp.Compare(a.weight, b.weight) })
	return ranked
}

// nodeWithLinkUp returns the node that takes the group from a holder whose link is down, or nil.
func (c *choice) nodeWithLinkUp(holder *option) *option {
	if !holder.LinkDown {
		return nil
	}
	for _, o := range c.ranked() {
		if o.eligible() && !o.LinkDown {
			return o
		}
	}
	return nil
}

// betterCopy returns the first eligible node with the best copy of the data, or nil if no copy is better than the given
// node's. A node on which the group would lose the link is skipped, because the group would move back at once.
func (c *choice) betterCopy(than *option) *option {
	if !c.anyEligible(func(o *option) bool { return o.Copy.better(than.Copy) }) {
		return nil // the usual case needs no sorting
	}
	var best *option
	for _, o := range c.ranked() {
		losesLink := o.LinkDown && !than.LinkDown
		if o.eligible() && !losesLink && o.Copy.better(cmp.Or(best, than).Copy) {
			best = o
		}
	}
	return best
}

// outranks reports whether a node has a lower weight than the holder, or has the same weight and is preferred under
// auto_failback.
func (c *choice) outranks(o, holder *option) bool {
	if o.weight != holder.weight {
		return o.weight < holder.weight
	}
	return c.AutoFailback && o.position < min(c.Preferred, holder.position)
}

// failback returns the node to which auto_failback or move_by_weight gives the group now, and why; or nil.
func (c *choice) failback(holder *option) (*option, string) {
	if !c.followsWeights() {
		return nil, ""
	}
	for _, o := range c.ranked() {
		if o.ruledOut || !c.outranks(o, holder) || !o.FailbackReady {
			continue
		}
		if o.Checks.Fails.Code != "" || o.Checks.Awaited != "" {
			continue // the node is eligible only because the holder fails too, so the move would gain nothing
		}
		losesLink := o.LinkDown && !holder.LinkDown
		if losesLink || c.betterCopy(o) != nil {
			continue
		}

		switch {
		case o.weight == holder.weight:
			return o, "preferred node, and auto_failback is on"
		case c.MoveByWeight:
			return o, holder.weightReason + ", and move_by_weight is on"
		default:
			return o, holder.weightReason + ", and auto_failback is on"
		}
	}
	return nil, ""
}

// whyStays explains why the group stays on its holder.
func (c *choice) whyStays(holder *option) string {
	ranksHigher := func(o *option) bool { return o.weight < holder.weight }
	switch {
	case c.Owner == "":
		return "it last ran here"
	case holder.Checks.Fails.Code != "" && c.anyEligible(func(o *option) bool { return o.Checks.Unconfirmed != "" }):
		return holder.Checks.Fails.Text + "; it moves in a few seconds, unless the fault is common to all nodes"
	case holder.Checks.Fails.Code != "":
		return holder.Checks.Fails.Text + "; checks are also failing on all other eligible nodes"
	case holder.weight > holder.Checks.Weight && holder.weightReason != holder.Checks.WeightReason:
		return "it is assigned here, although " + holder.weightReason
	case holder.Checks.Failing && !c.followsWeights() && c.anyEligible(ranksHigher):
		return "it is assigned here, although " + holder.weightReason + "; a weight moves it only with auto_failback or move_by_weight"
	}
	return "it is assigned here and has no reason to move"
}

// placeWithoutHolder picks the first eligible node with the best copy of the data. A suspected node is chosen only if
// no other node is as good. The decision waits for a better node that is about to be ready.
func (c *choice) placeWithoutHolder() Decision {
	var first, best *option
	for _, o := range c.ranked() {
		soon := c.Owner == "" && o.Checks.Soon && o.reason.Code == ReasonCheckPending
		switch {
		case first == nil && (o.Excluded.Code == ReasonAwaited || soon):
			return c.waitFor(o.Node)
		case o.ruledOut:
			continue
		case first == nil:
			first = o
			best = o
		case o.Copy.better(best.Copy):
			best = o
		case o.isMoreReliableThan(best):
			best = o
		}
	}

	switch {
	case first == nil:
		return c.waitFor("")
	case best.Copy.better(first.Copy):
		return c.choose(best, ReasonBest, "this node has newer data than "+first.Node)
	case first != best:
		return c.choose(best, ReasonFirst, "first eligible node that is reliably reachable")
	case c.holderFailure != "":
		return c.choose(first, ReasonChecksPass, c.holderFailure)
	}
	return c.choose(first, ReasonFirst, "first eligible node")
}

// isMoreReliableThan reports whether only the other node is suspected, and o is otherwise as good for the group.
func (o *option) isMoreReliableThan(suspect *option) bool {
	losesLink := o.LinkDown && !suspect.LinkDown
	asGood := o.weight == suspect.weight && !suspect.Copy.better(o.Copy) && !losesLink
	return asGood && suspect.Suspected != "" && o.Suspected == ""
}

// waitFor returns a decision without a node. With an empty argument, the group runs nowhere.
func (c *choice) waitFor(node string) Decision {
	d := Decision{Wait: node, Reasons: make([]Reason, len(c.options))}
	for i := range c.options {
		d.Reasons[i] = c.options[i].reason
	}
	return d
}

// choose returns the decision for a node, with the given reason.
func (c *choice) choose(o *option, code ReasonCode, text string) Decision {
	d := c.waitFor("")
	d.Node, d.Reasons[o.position] = o.Node, Reason{Node: o.Node, Code: code, Text: text}
	return d
}
