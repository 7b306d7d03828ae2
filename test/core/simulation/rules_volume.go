package simulation

import (
	"slices"
	"time"

	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// I27: replicated storage loses no acknowledged write.

// The documented reasons for which writes may be lost.
const (
	exemptForced      exemption = "forced move"
	exemptOverruled   exemption = "unaware of a forced move"
	exemptOverwritten exemption = "overwritten by an operator"
	exemptSplitBrain  exemption = "split_brain accepted"
	exemptRemoved     exemption = "removed from the configuration"
	exemptUnreported  exemption = "not reported yet"
	exemptPaused      exemption = "paused without handlers"
	exemptNoDisk      exemption = "paused, and the other disk has failed"
)

// volumeAudit is what clients know of a volume.
type volumeAudit struct {
	acknowledged writeSet // without those whose loss was exempted
	server       *volumeCopy
	inSyncAt     time.Duration
	accepted     exemption // why the copies may differ since then, by an operator's choice
}

// copyAudit is what I27 knows of one copy.
type copyAudit struct {
	servedAt     time.Duration
	reportedSole bool // by its node's last report, the peer's copy is not up to date

	// These end when the copies are in sync again.
	protected      bool          // the cluster must know by now that this copy is written alone
	reportingSince time.Duration // since when nothing keeps its node from reporting that
	overtaken      bool          // the peer was Primary while this node was a paused Primary
	overruled      bool          // a forced move has given up its writes, and its node has not been in contact since
}

// checkAcknowledged checks that a node which acknowledges a write has all earlier ones on the disk that it reads.
func (c *volumeCopy) checkAcknowledged(disk *volumeCopy) {
	v, w := c.v, c.v.w
	if missing := disk.data.countMissing(&v.audit.acknowledged); missing > 0 {
		why := disk.whyMayLackWrites()
		if why == "" && disk.forcedMove() != nil {
			w.violate("I27", "%s serves %s without writes that were acknowledged after the move there was forced", c.n.name, v.name)
			return
		}
		if why == "" {
			w.violate("I27", "%s serves %s without %d acknowledged writes", c.n.name, v.name, missing)
			return
		}
		if !c.peer.primary || w.now-c.audit.servedAt > volumeTick {
			w.tracef("%s serves %s without %d acknowledged writes: %s", c.n.name, v.name, missing, why)
		}
		v.exempt(why, &disk.data)
		if why == exemptForced {
			disk.peer.audit.overruled = true
		}
	}
	w.countCheck("I27")
	if v.audit.server == c.peer && w.now-c.audit.servedAt > volumeTick {
		w.tally.Takeovers++
		if !v.inSync() {
			w.tally.Degraded++
		}
	}
	v.audit.acknowledged.add(v.lastWrite)
	v.audit.server = c
	c.audit.servedAt = w.now
}

// exempt gives up the acknowledged writes that are not among those kept. The rule still holds for all others.
func (v *volume) exempt(why exemption, kept *writeSet) {
	if lost := kept.countMissing(&v.audit.acknowledged); lost > 0 {
		v.w.tally.count("I27", why, lost)
		v.audit.acknowledged.keepOnly(kept)
	}
}

// whyMayLackWrites returns why the copy may be served without the writes that only its peer has, or "".
func (c *volumeCopy) whyMayLackWrites() exemption {
	switch {
	case c.forced():
		return exemptForced
	case c.audit.overruled && c.n.mayStartUninformed(c.peer.n, c.peer.audit.servedAt):
		return exemptOverruled
	case c.v.audit.accepted != "":
		return c.v.audit.accepted
	case !c.peer.audit.protected:
		return exemptUnreported
	case !c.v.handlers && (c.audit.overtaken || c.peer.audit.overtaken):
		return exemptPaused
	case c.audit.overtaken && c.connected && c.peer.detached:
		return exemptNoDisk
	}
	return ""
}

// mayStartUninformed reports whether the node is one of a pair, and may start after a boot without hearing or fencing its
// peer: by a takeover, or because an operator has confirmed to the node that the peer is off. Any other node learns of a
// forced move from the majority, or presumes that the peer which it fences has newer data. servedAt is when the peer
// last acknowledged a write.
func (n *node) mayStartUninformed(peer *node, servedAt time.Duration) bool {
	confirmed := slices.ContainsFunc(n.w.ops.requests, func(req *issuedRequest) bool {
		confirmsPeer := req.request.Verb == api.RequestConfirm && req.request.Node == peer.name
		return confirmsPeer && req.node == n.name && req.at >= servedAt
	})
	return n.w.anyConfig(func(f *config.Cluster) bool {
		return len(f.Voters()) == 2 && (f.TwoNode == config.Takeover || f.BootAlone == config.BootTakeover || confirmed)
	})
}

// forced reports whether an operator has given up the writes that this copy lacks: a move to it was forced, and no
// node has acknowledged a write since that request.
func (c *volumeCopy) forced() bool {
	o := c.forcedMove()
	return o != nil && c.peer.audit.servedAt <= o.at
}

// forcedMove returns the newest forced move to this copy since it has last served, or nil.
func (c *volumeCopy) forcedMove() *issuedRequest {
	w := c.v.w
	for _, req := range slices.Backward(w.ops.requests) {
		if req.mayForceMoveTo(c.n) && req.at >= c.audit.servedAt && c.n.copyOf(w.rules.group(req.request.Group).def.Resources...) == c {
			return req
		}
	}
	return nil
}

// observe keeps track of the exemptions. They all end when the copies are in sync.
func (v *volume) observe() {
	if v.inSync() {
		v.audit.inSyncAt = v.w.now
		v.audit.accepted = ""
		for _, c := range v.copies {
			c.audit = copyAudit{servedAt: c.audit.servedAt, reportedSole: c.audit.reportedSole}
		}
		return
	}
	inForce := &v.w.rules.inForce // the operator's newest file may have been refused
	_, _, configured := drbd.GroupOf(&inForce.config, v.name)
	for _, c := range v.copies {
		switch {
		case inForce.digest != "" && !configured:
			v.audit.accepted = exemptRemoved
		case c.n.falselyOffAt > 0 && c.isSplitFromPeer():
			v.audit.accepted = exemptFalselyOff
		case c.primary && c.isSplitFromPeer() && (c.acceptsSplitBrain() || c.peer.acceptsSplitBrain()):
			v.audit.accepted = exemptSplitBrain
		}
		if c.primary && c.n.suspended && c.peer.primary {
			c.audit.overtaken = true
		}
		if c.n.powered && c.peer.n.powered && !c.isSplitFromPeer() {
			c.audit.overruled = false
		}
		c.audit.protected = c.audit.protected || c.hadTimeToReport()
	}
}

// acceptsSplitBrain reports whether split_brain is accepted in the configuration that the copy's node has last used. The
// operator's newest file may have been refused, or may not have reached the node.
func (c *volumeCopy) acceptsSplitBrain() bool {
	g, _, _ := drbd.GroupOf(c.n.lastConfig(), c.v.name)
	return g.SplitBrain
}

// isSplitFromPeer reports whether both machines are on, and their daemons may not act as one cluster.
func (c *volumeCopy) isSplitFromPeer() bool {
	a, b := c.n, c.peer.n
	if !a.powered || !b.powered {
		return false
	}
	bothPrimary := c.primary && c.peer.primary
	return bothPrimary || !a.isInContactWith(b)
}

// isInContactWith reports whether the daemons of both nodes answer, and this one holds a lease on a faultless network.
func (n *node) isInContactWith(other *node) bool {
	return n.responsive() && other.responsive() && n.leaseValid() && !n.w.net.faulty()
}

// hadTimeToReport reports whether the copy has been written alone for so long that the log must say so, even though
// DRBD has called no handler.
func (c *volumeCopy) hadTimeToReport() bool {
	w := c.v.w
	server := c.v.audit.server
	served := server != nil && w.now-server.audit.servedAt <= volumeTick
	written := served && (server == c || !server.upToDate())
	canReport := c.n.responsive() && c.n.leaseValid() && c.agent.latency == 0
	slowNetwork := w.net.loss > 0 || w.net.delay > 0 || w.net.mtu > 0
	slowLog := slowNetwork || slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.disk.full || n.disk.extraLatency > 0
	})
	// The lease of a node that is cut off stays valid for the grace.
	limit := copyInterval + w.rules.graceWithDrift() + time.Second
	return w.trueFor(&c.audit.reportingSince, written && c.upToDate() && canReport && !slowLog) > limit
}

// mayBeRefused reports whether a start may fail for the state of the copy.
func (c *volumeCopy) mayBeRefused() bool {
	return !c.upToDate() || c.needsHandler() || c.peer.primary
}

func isOlderOn(gs *api.GroupStatus, n *node) bool {
	return slices.ContainsFunc(gs.Why, func(r api.Reason) bool {
		return r.Node == n.name && r.Code == placement.ReasonOlder
	})
}

// waitsForPeerCopy reports whether a group rightly stays away from a node while the other copy's node is off.
func (n *node) waitsForPeerCopy(gs *api.GroupStatus, def *config.Group) bool {
	c := n.copyOf(def.Resources...)
	if c == nil || c.primary || c.peer.n.powered {
		return false
	}
	// If the peer was lost between the end of a resync and its next report, nobody has evidence that this copy is current.
	lacksEvidence := n.w.logMayBeLost() || c.peer.audit.reportedSole
	presumedOld := lacksEvidence && isOlderOn(gs, n)
	return c.behind() || !c.upToDate() || presumedOld
}

// checkVolume checks the volume of a group that runs at rest: it acknowledges writes, and can fail over.
func (w *World) checkVolume(gs *api.GroupStatus, def *config.Group) *Violation {
	c := w.byName[gs.Owner].copyOf(def.Resources...)
	switch {
	case c == nil:
		return nil
	case w.now-c.audit.servedAt > volumeTick:
		return w.notSettled("%s acknowledges no writes on %s: %s", c.v.name, c.n.name, c.status())
	case c.peer.n.powered && !c.v.inSync():
		return w.notSettled("the copies of %s are not in sync: %s is %s", c.v.name, c.n.name, c.status())
	case c.peer.n.powered && (isOlderOn(gs, c.peer.n) || c.hasNewestRecord(gs, def)):
		return w.notSettled("the copies of %s are in sync, but that on %s counts as old", c.v.name, c.peer.n.name)
	}
	return nil
}

// hasNewestRecord reports whether the status says that one node alone has the volume's newest data. The reasons for
// placement do not show that for a node which is excluded anyway.
func (c *volumeCopy) hasNewestRecord(gs *api.GroupStatus, def *config.Group) bool {
	return slices.ContainsFunc(def.Resources, func(r config.Resource) bool {
		return c.n.copyOf(r) == c && gs.Newest[r.Name] != ""
	})
}

// repairVolumes has an operator do what Haven leaves to one: replace disks, resolve a split brain, and accept the
// loss of the only current copy.
func (w *World) repairVolumes() {
	for _, v := range w.volumes {
		v.removeObsoleteHandlers()
		if !v.reachable() || w.violation != nil {
			continue
		}
		for _, c := range v.copies {
			c.repair()
		}
		v.forceAfterRetirement()
	}
}

// removeObsoleteHandlers takes the fencing policy from a volume whose other node has been removed and switched off, as
// docs/reference/drbd.md requires. The operator does so only where the handler prevents a promotion, because a Primary
// must continue without help.
func (v *volume) removeObsoleteHandlers() {
	for _, c := range v.copies {
		needsPermission := !c.primary && c.upToDate() && c.needsHandler()
		if !needsPermission || !c.n.responsive() || c.peer.n.powered || c.peer.n.inNewestFile() {
			continue
		}
		if _, peerIsMember := c.n.activeConfig().Node(c.peer.n.name); !peerIsMember {
			v.w.tracef("an operator removes the handlers of %s on %s", v.name, c.n.name)
			v.handlers = false
		}
	}
}

func (c *volumeCopy) repair() {
	v := c.v
	hasAll := c.data.countMissing(&v.audit.acknowledged) == 0
	diverged := c.behind() && c.peer.behind() && c.disk != diskInconsistent
	bothLost := c.disk == diskInconsistent && c.peer.disk == diskInconsistent
	isBetter := c.peer.behind() && hasAll || !c.peer.upToDate()
	switch {
	case bothLost && !c.primary && !c.peer.primary:
		v.w.tracef("an operator restores %s on %s from a backup", v.name, c.n.name)
		c.peer.erase()
		c.blank = false
		c.disk = diskUpToDate
		c.attach()
		v.exempt(exemptOverwritten, &c.data)
	case c.staysFrozen():
		c.reboot()
	case c.detached && !c.blank && isBetter:
		c.reboot() // the better copy is on the disk that has failed
	case c.detached, diverged && !hasAll:
		_ = c.overwrite() // it is tried again
	}
}

// staysFrozen reports whether the node is a former owner that nothing resets: after a split without a watchdog, or
// because the group runs nowhere.
func (c *volumeCopy) staysFrozen() bool {
	superseded := c.frozen() && (c.behind() || c.peer.primary)
	unguarded := !c.n.watchdog.open && c.v.audit.accepted != ""
	blocksGroup := !c.peer.primary && c.n.hasFailedStop()
	return superseded && (unguarded || blocksGroup)
}

func (n *node) hasFailedStop() bool {
	return slices.ContainsFunc(n.resources, func(r *resource) bool { return n.w.rules.group(r.group).failedStops[n] != nil })
}

func (c *volumeCopy) reboot() {
	c.v.w.rules.recordDisturbance()
	_ = c.n.crash()
	_ = c.n.powerOn()
}

// forceAfterRetirement forces a move if the newest data was recorded for a machine that has been replaced or removed.
func (v *volume) forceAfterRetirement() {
	w := v.w
	replaced := slices.ContainsFunc(w.ops.requests, func(req *issuedRequest) bool { return req.request.Verb == api.RequestReplace })
	removed := !v.copies[0].n.inNewestFile() || !v.copies[1].n.inNewestFile()
	if !replaced && !removed || !v.inSync() {
		return
	}
	s := w.quorateStatus()
	if s == nil {
		return
	}
	coordinator := w.byName[s.Coordinator]
	g, _, _ := drbd.GroupOf(coordinator.activeConfig(), v.name) // the operator's newest file may have been refused
	gs := coordinator.groupStatus(g.Name)
	if gs == nil || gs.Owner != "" {
		return
	}

	var occupied *node
	for _, c := range v.copies {
		_, peerIsMember := coordinator.activeConfig().Node(c.peer.n.name)
		if peerIsMember && !replaced {
			continue
		}
		if !isOlderOn(gs, c.n) || !c.n.responsive() {
			continue
		}
		if len(w.conflictingGroups(s, g.Name, c.n)) > 0 {
			occupied = c.n
			continue // the move would be refused, and the other copy has the same data
		}
		w.request(c.n, api.Request{Verb: api.RequestMove, Group: g.Name, Node: c.n.name, Force: true})
		return
	}
	if occupied != nil && gs.Wanted && !w.isDisplaced(s, g.Name) {
		w.makeRoomAndForce(s, g.Name, occupied)
	}
}

// conflictingGroups returns the groups that the node owns, and that must be apart from the named group.
func (w *World) conflictingGroups(s *api.Status, group string, n *node) (names []string) {
	inForce := w.byName[s.Coordinator].activeConfig()
	for _, other := range s.Groups {
		if other.Owner == n.name && mustBeApart(inForce, group, other.Name) {
			names = append(names, other.Name)
		}
	}
	return names
}

// makeRoomAndForce follows the advice with which Haven refuses a forced move to an occupied node: the operator stops
// the conflicting groups, forces the move, and starts those groups again.
func (w *World) makeRoomAndForce(s *api.Status, group string, target *node) {
	order := func(req api.Request) {
		if target.responsive() {
			w.request(target, req)
			w.Run(5*w.timing.Deadtime + 2*time.Second)
		}
	}

	conflicting := w.conflictingGroups(s, group, target)
	for _, name := range conflicting {
		order(api.Request{Verb: api.RequestStop, Group: name})
	}
	order(api.Request{Verb: api.RequestMove, Group: group, Node: target.name, Force: true})
	for _, name := range conflicting {
		order(api.Request{Verb: api.RequestStart, Group: name})
	}
}
