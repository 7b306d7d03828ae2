package simulation

import (
	"slices"
	"time"

	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// volumeAudit is what clients know of a volume.
type volumeAudit struct {
	acknowledged writeSet // without those that are lost
}

// copyAudit is what clients and the log know of one copy.
type copyAudit struct {
	servedAt     time.Duration
	reportedSole bool // by its node's last report, the peer's copy is not up to date
}

// recordAcknowledged records a write that the node acknowledges, and the loss of those that the disk which it reads lacks.
func (c *volumeCopy) recordAcknowledged(disk *volumeCopy) {
	v, w := c.v, c.v.w
	if missing := disk.data.countMissing(&v.audit.acknowledged); missing > 0 {
		if !c.peer.primary || w.now-c.audit.servedAt > volumeTick {
			w.tracef("%s serves %s without %d acknowledged writes", c.n.name, v.name, missing)
		}
		v.audit.acknowledged.keepOnly(&disk.data)
	}
	v.audit.acknowledged.add(v.lastWrite)
	c.audit.servedAt = w.now
}

// mayBeRefused reports whether a start may fail for the state of the copy.
func (c *volumeCopy) mayBeRefused() bool {
	return !c.upToDate() || c.diskHasFailed || c.needsHandler() || c.peer.primary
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
	return c.behind() || !c.upToDate() || c.diskHasFailed || presumedOld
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
// docs/how-to/drbd.md requires. The operator does so only where the handler prevents a promotion, because a Primary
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
	switch {
	case bothLost && !c.primary && !c.peer.primary:
		v.w.tracef("an operator restores %s on %s from a backup", v.name, c.n.name)
		c.peer.erase()
		c.blank = false
		c.disk = diskUpToDate
		c.attach()
		v.audit.acknowledged.keepOnly(&c.data)
	case c.detached, diverged && !hasAll:
		_ = c.overwrite() // it is tried again
	}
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
