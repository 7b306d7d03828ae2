package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/phrase"
)

// One rule covers DRBD, shared disks and databases: a group fails over if its disk has completed no I/O on the owner for
// storage_timeout, while its disk on a standby answers. Each node measures its own disks (internal/disk). Whenever a
// failover would not help, or would harm another group, the group waits for its disk as a single server would.

// hangRemedy is the way in which a group is taken from a node whose disk hangs.
type hangRemedy int

const (
	remedyNone  hangRemedy = iota
	remedyKill             // a database server that has been killed answers no client, even if its processes linger
	remedyReset            // storage cannot be stopped on a disk that hangs
	remedyFence
)

// hangPlan says what happens if a group's disk stays stuck on the node that runs the group.
type hangPlan struct {
	node     string
	standby  string // see api.StuckDisk
	remedy   hangRemedy
	obstacle string // why no remedy is possible
}

// pendingHang is a plan, with the time of the plan's last change.
type pendingHang struct {
	hangPlan
	since   clock.Instant
	checked clock.Instant // when the plan was last made
	doubted clock.Instant // when the hang may last have affected another node; zero if never
}

// hangRecheckInterval is how often a plan is recomputed. Polling is needed because a plan also depends on other groups
// and on the delays of placement.
const hangRecheckInterval = time.Second

// maxHangCheckGap is the longest pause between two checks of a plan. During a longer pause, for example while the
// cluster state could not be written, the standby's disk may have hung unnoticed.
const maxHangCheckGap = 3 * hangRecheckInterval

// maxConsecutiveResets is how many nodes in a row are reset or fenced for a group whose disk hangs wherever the group runs.
const maxConsecutiveResets = 4

// decideHungStorage carries out the plan for a group whose disk hangs.
func (c *Coordinator) decideHungStorage(name string, g *state.Group) {
	node := c.hostWithStuckDisk(g)
	if node == "" {
		delete(c.hangs, name)
		return
	}
	c.WakeIn(hangRecheckInterval)
	plan := c.planForHang(g, node)
	pending := c.hangs[name]
	unobserved := !pending.checked.IsZero() && c.Now.Longest(pending.checked) > maxHangCheckGap
	if unobserved || c.isStuckElsewhere(g, node) {
		pending.doubted = c.Now
	}
	if unobserved || pending.hangPlan != plan {
		pending.hangPlan = plan
		pending.since = c.Now
		c.InvalidateGroup(name)
		if plan.remedy != remedyNone && c.diskOn(g, c.Self).Phase.IsStuck() {
			c.probeOwnDisk()
		}
	}
	pending.checked = c.Now
	c.hangs[name] = pending

	disk := c.diskOn(g, node)
	if disk.Phase != protocol.DiskHung || !c.hasWaitedForHang(g, pending) {
		return
	}
	if c.diskOn(g, plan.standby).Phase == protocol.DiskSlow {
		return // the hang may have reached the standby just now
	}

	reason := fmt.Sprintf("the disk %s has completed no I/O for %s, while the disk on %s answers",
		disk.Disk, config.FormatDuration(c.consensus.Config().EffectiveStorageTimeout()), plan.standby)
	hung := state.HungDisk{Group: name, Node: node, Boot: c.peers[node].boot, Prev: g.Index, Reason: reason}
	switch {
	case plan.remedy == remedyKill && g.FailedOn(node) == nil:
		c.proposeOnce(&state.KillDatabaseRecord{HungDisk: hung})
	case plan.remedy == remedyReset && !c.isResetting(node) && !c.mayFenceOtherNode(node):
		c.proposeOnce(&state.ResetNodeRecord{HungDisk: hung})
	case plan.remedy == remedyFence && !c.mayFenceOtherNode(node):
		c.fencer.hung[node] = fenceCause{group: name, reason: name + ": " + reason}
	}
}

// probeOwnDisk writes to the log, in case the cluster state is on a disk that hangs too. The coordinator then hands over
// now, and not at its next decision. That matters because a successor begins the wait of hasWaitedForHang anew.
func (c *Coordinator) probeOwnDisk() {
	canTakeOver := func(voter string) bool { return voter != c.Self && c.isHealthyVoter(voter) }
	if c.consensus.IsMajority(canTakeOver) && c.admission.mayAppendEntries() {
		c.consensus.ProbeDisks()
	}
}

// hasWaitedForHang reports whether a plan has lasted long enough. A hang that affects all nodes does not end everywhere at
// the same moment. So the standby's disk must have been answering for as long as a stalled disk takes to count as hung.
//
// The plan changes after remedyKill, and the second wait gives the group time to stop without a reset. A failed stop ends
// that wait, because the standby has been proven for the kill, possibly by an earlier coordinator.
func (c *Coordinator) hasWaitedForHang(g *state.Group, pending pendingHang) bool {
	cfg := c.consensus.Config()
	wait := cfg.EffectiveStorageTimeout() - cfg.StorageStallTime()
	if c.SurelyElapsed(pending.since, wait) {
		return true
	}
	proofHolds := pending.doubted.IsZero() || c.SurelyElapsed(pending.doubted, wait)
	return proofHolds && c.stopFailedAfterKill(g, pending.node)
}

// stopFailedAfterKill reports whether remedyKill has been tried on a node, and a resource of the group has failed to stop.
func (c *Coordinator) stopFailedAfterKill(g *state.Group, node string) bool {
	wasKilled := g.FailedOn(node) != nil && withoutKilledServers(g).FailedOn(node) == nil
	stopFailed := func(r api.ResourceStatus) bool { return r.State == api.ResourceStopFailed }
	return wasKilled && slices.ContainsFunc(c.peers.report(node, g.Spec.Name).Resources, stopFailed)
}

// isStuckElsewhere reports whether a group's disk is stuck on a node other than the given one.
func (c *Coordinator) isStuckElsewhere(g *state.Group, node string) bool {
	return slices.ContainsFunc(g.Spec.Nodes, func(other string) bool { return other != node && c.diskOn(g, other).Phase.IsStuck() })
}

// diskOn returns the condition of a group's disks on a node. Nothing is known of a node that is not present.
func (c *Coordinator) diskOn(g *state.Group, node string) protocol.DiskReport {
	disk := c.peers.report(node, g.Spec.Name).Disk
	if disk.Phase == protocol.DiskNone || c.presenceOf(node) != Present {
		return protocol.DiskReport{}
	}
	return disk
}

// hostWithStuckDisk returns the node that may run a group on a stuck disk, or "". That node is the owner, or the last
// owner while the group is still stopping.
func (c *Coordinator) hostWithStuckDisk(g *state.Group) string {
	node := cmp.Or(g.Owner, g.Last)
	if !c.diskOn(g, node).Phase.IsStuck() || !g.MayRunOn(node) {
		return ""
	}
	if c.peers.report(node, g.Spec.Name).State == api.GroupStopped {
		return ""
	}
	return node
}

// planForHang returns how a group can be taken from a node whose disk is stuck, or the obstacle to doing so.
func (c *Coordinator) planForHang(g *state.Group, node string) hangPlan {
	standby, obstacle := c.standbyForHang(g, node)
	if obstacle != "" {
		return hangPlan{node: node, obstacle: obstacle}
	}
	plan := hangPlan{node: node, standby: standby}
	if node == g.Owner && g.HasDatabase() && !state.HasStorage(g.WithOldResources()) {
		plan.remedy = remedyKill
		return plan
	}
	if obstacle := c.whyIndispensable(node); obstacle != "" {
		return hangPlan{node: node, obstacle: obstacle}
	}

	// If the group has not come up since the last reset, the fault may follow the group from node to node, as with
	// storage that still reads but no longer writes. Such a fault must not reset one node after another.
	s := c.log.State
	switch {
	case c.hangsInStart(g, node) && s.WhyNotFenced(g, node) != "":
		return hangPlan{node: node, obstacle: s.WhyNotFenced(g, node)}
	case g.FencedBefore(s.Node(node).Boot) >= maxConsecutiveResets:
		obstacle := fmt.Sprintf("its disk has hung again after each failover: no further node is reset or fenced "+
			"until `haven resource cleanup %s`", phrase.Shell(g.Spec.Name))
		return hangPlan{node: node, obstacle: obstacle}
	case s.Node(node).Watchdog > 0 && c.requiredProof(g) != config.RequiresFencing:
		plan.remedy = remedyReset
	case c.fencer.fenceable(node):
		plan.remedy = remedyFence
	default:
		plan.obstacle = node + " cannot stop the group, and has neither a watchdog nor a fence device"
	}
	return plan
}

// hangsInStart reports whether a group's start on a node with a stuck disk is still under way or has failed.
func (c *Coordinator) hangsInStart(g *state.Group, node string) bool {
	if failure := g.FailedOn(node); failure != nil && failure.Action == api.Start {
		return true
	}
	report := c.peers.report(node, g.Spec.Name)
	isStarting := func(r api.ResourceStatus) bool { return r.State == api.ResourceStarting }
	return report.Since == 0 && slices.ContainsFunc(report.Resources, isStarting)
}

// standbyForHang returns the standby that would run a group if the given node were lost, provided that the standby's
// disk answers. Otherwise obstacle says why no standby qualifies.
func (c *Coordinator) standbyForHang(g *state.Group, node string) (standby, obstacle string) {
	if c.log.State.Frozen(g) {
		return "", "the group is unmanaged or in maintenance"
	}
	if slices.ContainsFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node != node || !b.IsFailedStop() }) {
		return "", "the group is blocked"
	}
	p := c.copyWithout(node).placer.place(withoutKilledServers(g))
	report := c.peers.report(p.Node, g.Spec.Name)
	switch {
	case p.Node == "":
		return "", whyNoStandby(p, node)
	case !report.Disk.Phase.Works():
		return "", "Haven cannot confirm that the group's disk answers on " + p.Node
	case report.State != api.GroupStopped:
		return "", "the group is not known to be stopped on " + p.Node
	case report.CopyState.NeedsPeer != "":
		return "", fmt.Sprintf("%s could not start it without %s: %s", p.Node, node, report.CopyState.NeedsPeer)
	case report.NoLink:
		return "", "the group's virtual IP has no link on " + p.Node
	}
	return p.Node, ""
}

// withoutKilledServers returns a group without the failures that remedyKill leaves. Otherwise a database could not return
// to a node whose disk has recovered. decideRetry forgets such a failure when no other node is left.
func withoutKilledServers(g *state.Group) *state.Group {
	database, ok := g.Spec.Database()
	if !ok || state.HasStorage(g.Spec) {
		return g
	}
	copied := *g
	copied.Failures = slices.DeleteFunc(slices.Clone(g.Failures), func(f api.Failure) bool {
		return f.Resource == database.Name && f.Action == api.Monitor && f.Check == ""
	})
	return &copied
}

// whyNoStandby returns placement's first reason against a node other than lost. The advice to force a move is omitted,
// because a disk that merely hangs still has the newest data.
func whyNoStandby(p placement.Decision, lost string) string {
	for _, r := range p.Reasons {
		switch {
		case r.Node == lost:
		case r.Code == placement.ReasonOlder, r.Code == placement.ReasonUnfit:
			return "the data on " + r.Node + " is not up to date, or not usable"
		default:
			return r.ShortText()
		}
	}
	return "the group has no other node"
}

// whyIndispensable returns what else would be lost with a node, or "". A group that is configured for this node alone
// does not count, because such a group would prevent every failover.
func (c *Coordinator) whyIndispensable(node string) string {
	s := c.log.State
	switch {
	case !c.KeepsQuorumWithout(node):
		return "the cluster would lose quorum without " + node
	case s.Node(node).Maintenance || s.MayRunFrozen(node):
		return node + " may run a group that is unmanaged or in maintenance"
	}
	without := c.copyWithout(node)
	for _, g := range s.OrderedGroups() {
		if g.Owner != node || len(g.Spec.Nodes) < 2 {
			continue
		}
		report := c.ownersReport(g)
		serves := report.State == api.GroupRunning && !report.Disk.Phase.IsStuck()
		if serves && without.placer.place(g).Node == "" {
			return fmt.Sprintf("%s also runs %s, which is healthy and could not fail over", node, g.Spec.Name)
		}
	}
	return ""
}

// mayFenceOtherNode reports whether another responding node is about to be reset or fenced, or has a pending entry that
// may have that effect. Two nodes with one hung disk each must not both rely on the other as their standby.
func (c *Coordinator) mayFenceOtherNode(node string) bool {
	return slices.ContainsFunc(c.consensus.NodeNames(), func(other string) bool {
		_, marked := c.fencer.hung[other]
		return other != node && (marked || c.isProposed(aboutNode(other)))
	})
}

// whyDiskStuck returns a Reason if a group's start on a node would hang on the disk.
func (c *Coordinator) whyDiskStuck(g *state.Group, node string) api.Reason {
	disk := c.peers.report(node, g.Spec.Name).Disk
	if c.awaitsDiskTest(g, node) {
		return api.Reason{Node: node, Code: placement.ReasonStorageHung, Text: "the disk on " + node + " has not responded since its reset"}
	}
	if !disk.Phase.IsStuck() {
		return api.Reason{}
	}
	text := fmt.Sprintf("the disk %s on %s is not responding", disk.Disk, node)
	return api.Reason{Node: node, Code: placement.ReasonStorageHung, Text: text}
}

// awaitsDiskTest reports whether a node has just returned from a reset or fencing, and cannot know yet whether the
// group's disk still hangs. The wait is limited, because some disks cannot be tested on a standby.
func (c *Coordinator) awaitsDiskTest(g *state.Group, node string) bool {
	works := func(n string) bool { return c.diskOn(g, n).Phase.Works() }
	if works(node) || !slices.ContainsFunc(g.Spec.Nodes, works) {
		return false
	}
	causedReset := func(other *state.Group) bool { return other.FencedNode == node }
	if !slices.ContainsFunc(c.log.State.OrderedGroups(), causedReset) {
		return false
	}
	returned := c.startOf(c.returned, node)
	return !c.SurelyElapsed(returned, 2*c.consensus.Config().StorageStallTime())
}

// whyFencingStalls returns an obstacle if an attempt to fence a node has failed, or "".
func (c *Coordinator) whyFencingStalls(node string) string {
	job := c.log.State.Node(node).Fencing
	if job == nil || job.Tries == 0 {
		return ""
	}
	return "the fencing of " + node + " has failed, and is being retried"
}

// stuckDisks returns GroupStatus.StuckDisks.
func (c *Coordinator) stuckDisks(g *state.Group) (disks []api.StuckDisk) {
	cfg := c.consensus.Config()
	for _, node := range g.Spec.Nodes {
		report := c.diskOn(g, node)
		if !report.Phase.IsStuck() {
			continue
		}
		d := api.StuckDisk{
			Node: node, Disk: report.Disk,
			For: cfg.StorageStallTime().Milliseconds(), Timeout: cfg.EffectiveStorageTimeout().Milliseconds(),
		}
		if report.Phase == protocol.DiskHung {
			d.For = d.Timeout
		}
		if node == c.hostWithStuckDisk(g) {
			plan := c.planForHang(g, node)
			d.InUse = true
			d.Standby = plan.standby
			d.Obstacle = cmp.Or(plan.obstacle, c.logUnwritable(), c.whyFencingStalls(node))
		}
		disks = append(disks, d)
	}
	return disks
}
