package simulation

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// I26: a database loses no acknowledged write.

// writeRules is what clients know of a database.
type writeRules struct {
	acknowledged history       // every acknowledged write
	promised     uint64        // up to here it was acknowledged synchronously
	ackedAt      time.Duration // when that last grew
	lost         uint64        // how many acknowledged writes promotions have cost

	promotions     int
	primary        *server        // the one that was promoted last
	request        promotionOrder // of its promotion
	identity       string         // of its database
	initialHistory history        // its history when it was promoted
	demotedAt      time.Duration  // when it was stopped on purpose, in good health; zero: it was not
	excused        int            // the newest promotion that was allowed to lose writes

	undone     history // what the primary had before an operator rolled it back
	undoneFrom uint64  // the position of that backup

	overruled *server // the former primary whose writes a forced move has given up, until its node is in contact again

	dropped bool // a removal of the database has come in force, after which its servers were not monitored
}

func (r *writeRules) recordDemotion(s *server) {
	w := s.db.w
	at, failed := w.rules.group(s.resource().group).failedAt[s.n.name]
	failedRecently := failed && w.now-at <= lookback
	if s == r.primary && s.responsive() && !failedRecently {
		r.demotedAt = w.now
	}
}

// recordRollback withdraws the promise for the writes after a server's backup.
func (r *writeRules) recordRollback(s *server) {
	r.undone = slices.Clone(s.history)
	r.undoneFrom = s.backup.position()
	r.acknowledged.setPrefix(r.acknowledged, r.acknowledged.commonPrefix(s.backup))
	r.promised = min(r.promised, r.undoneFrom)
}

// hasUndoneWrites reports whether a server still has writes that an operator has rolled back on the primary.
func (r *writeRules) hasUndoneWrites(s *server) bool {
	return s.history.commonPrefix(r.undone) > r.undoneFrom
}

// checkRewound checks that a rewind does not destroy the last copy of acknowledged writes.
func (db *database) checkRewound(s, primary *server) {
	kept := s.history.commonPrefix(s.mustKeep)
	remaining := s.history.commonPrefix(primary.history)
	switch {
	case db.writes.hasUndoneWrites(s):
		db.w.violate("I26", "%s rewinds its server of %s, which has acknowledged writes that a restore has undone", s.n.name, db.group)
	case kept > remaining:
		db.w.violate("I26", "%s rewinds its server of %s, which has %d acknowledged writes from before a forced move or from before Haven",
			s.n.name, db.group, kept-remaining)
	}
}

// recordWritesToKeep notes which servers must keep the acknowledged writes that a forced promotion gives up. A former
// primary may be rewound. So may a node of another lineage, because the log must assume that it has had a primary.
func (db *database) recordWritesToKeep(promoted *server) {
	acknowledged := db.writes.acknowledged
	for _, s := range db.servers {
		wasPrimary := s == db.writes.primary || promoted.agent.lastPrimary.Is(s.n.name)
		hasMore := s.history.commonPrefix(acknowledged) > promoted.history.commonPrefix(acknowledged)
		switch {
		case wasPrimary:
			s.mustKeep = nil
		case promoted.agent.task.Forced && hasMore && s.n.lineage() == promoted.n.lineage():
			s.mustKeep = slices.Clone(acknowledged)
		}
	}
}

// checkPromoted checks that a new primary has what clients were promised, and numbers the promotion.
func (db *database) checkPromoted(s *server, foreign bool) {
	w := db.w
	r := &db.writes
	r.promotions++
	s.promotion = r.promotions
	s.superseded = !foreign && s.agent.start.supersededBy(r.request)
	if s.superseded {
		return // harmless, as long as it acknowledges nothing
	}
	r.identity = s.identity
	if foreign {
		return
	}
	r.request = s.agent.start
	has := s.history.commonPrefix(r.acknowledged)
	missing := r.acknowledged.position() - has
	why := db.whyMayLoseWrites(s)
	switch {
	case !w.applies("I26", why):
		r.excused = r.promotions
	case r.hasUndoneWrites(s):
		w.violate("I26", "%s promotes its server of %s, which undoes a restore", s.n.name, db.group)
	case has < r.promised:
		w.violate("I26", "%s promotes its server of %s, which lacks %d acknowledged writes",
			s.n.name, db.group, r.promised-has)
	case missing > 0 && db.isSwitchover():
		w.violate("I26", "%s loses %d acknowledged writes in a planned move from %s to %s",
			db.group, missing, r.primary.n.name, s.n.name)
	}
	if r.hasUndoneWrites(s) {
		r.undone = nil
	}
	if missing > 0 {
		w.tracef("%s loses %d acknowledged writes", db.group, missing)
	}
	db.recordWritesToKeep(s)
	r.overruled = nil
	if missing > 0 && why == exemptForced {
		r.overruled = r.primary
	}
	r.acknowledged.setPrefix(r.acknowledged, has)
	r.lost += missing
	r.promised = min(r.promised, has)
	r.primary = s
	r.initialHistory = slices.Clone(s.history)
	r.demotedAt = 0
}

// supersededBy reports whether another start has the later grant.
func (o promotionOrder) supersededBy(other promotionOrder) bool {
	return o.lineage == other.lineage && o.grant < other.grant
}

// isSwitchover reports whether the last primary was stopped in good health, and has been reachable ever since.
func (db *database) isSwitchover() bool {
	w := db.w
	r := &db.writes
	if r.demotedAt <= 0 || !r.primary.responsive() || r.primary.history.countMissing(r.acknowledged) != 0 {
		return false
	}
	since := w.now - r.demotedAt + w.rules.graceWithDrift()
	return r.primary.n.upFor(since) && w.rules.faultFreeFor(since)
}

// whyMayLoseWrites returns how an operator has accepted that a promotion of this server loses writes.
func (db *database) whyMayLoseWrites(s *server) exemption {
	w := db.w
	forced := slices.ContainsFunc(w.ops.requests, func(req *issuedRequest) bool {
		// The request gives up no write that was acknowledged after it.
		return req.mayForceMoveTo(s.n) && req.database == db && db.writes.ackedAt <= req.at
	})
	maySplit := s.unprotected() && !db.wasUndisturbed()
	unaware := s == db.writes.overruled && s.n.mayStartUninformed(db.writes.primary.n, db.writes.ackedAt)
	return cmp.Or(exemptIf(forced, exemptForced), exemptIf(maySplit, "a split was accepted, and may have happened"),
		exemptIf(unaware, exemptOverruled))
}

// trackOverruled ends the exemption of an overruled primary as soon as its node can learn of the forced move.
func (r *writeRules) trackOverruled() {
	if r.overruled != nil && r.overruled.n.isInContactWith(r.primary.n) {
		r.overruled = nil
	}
}

// wasUndisturbed reports whether the primary has acknowledged writes in a cluster that has been whole since well before.
func (db *database) wasUndisturbed() bool {
	w := db.w
	calm := w.now - db.writes.ackedAt + lookback
	if db.writes.ackedAt == 0 || !w.rules.faultFreeFor(calm) || w.rules.isRedefining(w.rules.group(db.group)) {
		return false
	}
	return !slices.ContainsFunc(w.nodes, func(n *node) bool { return !n.upFor(calm) })
}

// unprotected reports whether the server's cluster may have had two logs, or has lost the end of its log, by an
// operator's choice.
func (s *server) unprotected() bool {
	return s.db.writes.dropped || s.db.w.ops.causedSplit || s.n.mayBootAlone()
}

// mayBootAlone reports whether boot_alone lets the node continue without its peer, in the configuration that the node has
// last used or in its own file. The operator's newest file may not have reached the node.
func (n *node) mayBootAlone() bool {
	return n.lastConfig().BootAlone != config.BootWait || n.file.BootAlone != config.BootWait
}

// checkAcknowledged is called when a primary has acknowledged more writes.
func (db *database) checkAcknowledged(s *server) {
	w := db.w
	r := &db.writes
	isCurrent := s == r.primary && !s.superseded
	switch {
	case s.resource().foreign, s.superseded && r.excused > 0:
	case r.primary == nil || isCurrent || db.adopted(s):
		r.primary = s
		r.ackedAt = w.now
		r.acknowledged.setPrefix(s.history, s.confirmed)
		if s.mode != config.Asynchronous {
			r.promised = s.confirmed
		}
	case s.mode == config.Asynchronous: // nothing but its stop ends its writes, and the rules on owners bound that
	case s.promotion < r.excused || s.unprotected():
	case s.history.commonPrefix(r.initialHistory) < s.confirmed:
		w.violate("I26", "%s acknowledges a write to %s after %s has been promoted",
			s.n.name, db.group, r.primary.n.name)
	}
}

// adopted reports whether a primary has come from another manager, and none has been promoted since.
func (db *database) adopted(s *server) bool {
	return s.promotion == db.writes.promotions && !s.superseded
}

// electable reports whether the log and the servers that are present prove that a node has every acknowledged write.
func (w *World) electable(gs *api.GroupStatus, def *config.Group, n *node) bool {
	db := w.databaseIn(def)
	st := gs.Database
	if db == nil || st == nil {
		return true
	}
	s := db.serverOn(n)
	if gs.Owner == n.name && s.promotion > 0 {
		return true
	}

	primary := w.byName[cmp.Or(st.Primary, st.Servers[0].Node)]
	otherDatabase := st.Primary != "" && s.identity != db.writes.identity && db.writes.identity != ""
	outdated := func(r api.Reason) bool { return r.Node == n.name && r.Code == placement.ReasonOlder }
	inSync := func(o api.DatabaseServer) bool { return o.InSync && o.Node == n.name }
	switch {
	case !s.reportsPosition() || otherDatabase:
		return false
	case w.logMayBeLost() && slices.ContainsFunc(gs.Why, outdated):
		return false
	case primary == n:
		return st.Primary != "" || !db.hasNewerCopy(s)
	case st.Primary == "" || !slices.ContainsFunc(st.Servers, inSync):
		return false
	case primary != nil && s.hasAllOf(db.serverOn(primary)):
		return true
	}
	return db.replicasDecide(st, s)
}

// hasNewerCopy reports whether another server has more of the same database. Another manager may have written to it.
func (db *database) hasNewerCopy(s *server) bool {
	return slices.ContainsFunc(db.w.nodes, func(n *node) bool {
		o := db.serverOn(n)
		return o.hasAllOf(s) && !s.hasAllOf(o)
	})
}

// logMayBeLost reports whether a store is gone that may have had a newer record of a database. Only an operator
// can know.
func (w *World) logMayBeLost() bool {
	return w.ops.recovered > 0 || slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.disk.lostAt > 0 || n.disk.obsolete
	})
}

// replicasDecide reports whether a server is behind none of the replicas that the log counts on, and that is enough.
func (db *database) replicasDecide(st *api.DatabaseStatus, s *server) bool {
	primary := db.w.byName[st.Primary]
	if primary != nil && db.serverOn(primary).reportsPosition() && st.Replication == config.Asynchronous {
		return false
	}
	return !slices.ContainsFunc(st.Servers, func(o api.DatabaseServer) bool {
		return o.InSync && !s.hasAllOf(db.serverOn(db.w.byName[o.Node]))
	})
}

func (s *server) reportsPosition() bool {
	return s.n.powered && s.n.inNewestFile() && !s.damaged && !s.incomplete
}

func (s *server) hasAllOf(o *server) bool {
	return o.reportsPosition() && o.identity == s.identity && s.history.position() >= o.history.position()
}

// checkDatabase checks a database that runs at rest: it acknowledges writes, and each other server is a
// replica, or names a remedy.
func (w *World) checkDatabase(status *api.Status, gs *api.GroupStatus, def *config.Group) *Violation {
	db := w.databaseIn(def)
	if db == nil || gs.Database == nil {
		return nil
	}
	primary := db.serverOn(w.byName[gs.Owner])
	replicas, inSync := 0, 0
	for _, shown := range gs.Database.Servers {
		s := db.serverOn(w.byName[shown.Node])
		switch {
		case s == primary || !s.n.powered || shown.Fix != "":
		case primary.streamTo(s) == nil || !shown.Connected:
			return w.databaseViolation("the server of %s on %s is no replica of %s, and %s names no remedy",
				gs.Name, s.n.name, gs.Owner, status.Node)
		case shown.InSync:
			inSync++
			fallthrough
		default:
			replicas++
		}
	}

	writable := replicas > 0 || primary.mode != config.Strict
	switch {
	case replicas > 0 && inSync == 0:
		return w.databaseViolation("%s has %d replicas, and none is in sync", gs.Name, replicas)
	case w.now-db.writes.ackedAt > 3*time.Second && !primary.unprotected() && writable:
		return w.databaseViolation("%s acknowledges no writes on %s, and waits for %v",
			gs.Name, gs.Owner, primary.waitFor)
	}
	return nil
}

func (w *World) databaseViolation(format string, args ...any) *Violation {
	v := w.notSettled(format, args...)
	v.Rule = "I26"
	return v
}

// repairDatabases has an operator run the remedies that the status names.
func (w *World) repairDatabases() {
	for _, db := range w.databases {
		for _, s := range db.servers {
			if s.agent.reported.Fix == "" || w.violation != nil {
				continue
			}
			if err := s.reinitialize(); err == nil {
				w.Run(3 * time.Second)
			}
		}
	}
}
