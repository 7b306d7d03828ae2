package simulation

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// What clients know of a database, and I26: no rewind destroys the last copy of acknowledged writes.

// writeRules is what clients know of a database.
type writeRules struct {
	acknowledged history       // every acknowledged write
	promised     uint64        // up to here it was acknowledged synchronously
	ackedAt      time.Duration // when that last grew
	lost         uint64        // how many acknowledged writes promotions have cost

	confirmed map[int]uint64 // by promotion: the position up to which that primary has acknowledged its writes

	promotions     int
	primary        *server        // the one that was promoted last
	request        promotionOrder // of its promotion
	identity       string         // of its database
	initialHistory history        // its history when it was promoted

	undone     history // what the primary had before an operator rolled it back
	undoneFrom uint64  // the position of that backup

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

// recordConfirmed notes that clients were told that a primary's writes up to a position have succeeded.
func (r *writeRules) recordConfirmed(promotion int, position uint64) {
	if r.confirmed == nil {
		r.confirmed = map[int]uint64{}
	}
	r.confirmed[promotion] = position
}

// checkRewound checks that a rewind undoes no write that any primary has acknowledged, whoever has promoted it.
func (db *database) checkRewound(s, primary *server) {
	undoneFrom := s.history.commonPrefix(primary.history)
	for _, t := range s.history {
		if acknowledged := min(t.end, db.writes.confirmed[t.promotion]); acknowledged > undoneFrom {
			db.w.violate("I26", "%s rewinds its server of %s, which has %d acknowledged writes that the primary lacks",
				s.n.name, db.group, acknowledged-undoneFrom)
			return
		}
		undoneFrom = max(undoneFrom, t.end)
	}
}

// recordPromotion numbers a promotion, and records the acknowledged writes that the new primary lacks.
func (db *database) recordPromotion(s *server, foreign bool) {
	w := db.w
	r := &db.writes
	r.promotions++
	s.promotion = r.promotions
	s.overtaken = false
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
	if r.hasUndoneWrites(s) {
		w.tracef("%s gets back the writes that a restore has undone", db.group)
		r.undone = nil
	}
	switch {
	case has < r.promised:
		w.tracef("%s loses %d acknowledged writes, %d of them synchronous", db.group, missing, r.promised-has)
	case missing > 0:
		w.tracef("%s loses %d acknowledged writes", db.group, missing)
	}
	r.acknowledged.setPrefix(r.acknowledged, has)
	r.lost += missing
	r.promised = min(r.promised, has)
	r.primary = s
	r.initialHistory = slices.Clone(s.history)
}

// supersededBy reports whether another start has the later grant.
func (o promotionOrder) supersededBy(other promotionOrder) bool {
	return o.lineage == other.lineage && o.grant < other.grant
}

// recordAcknowledged is called when a primary has acknowledged more writes.
func (db *database) recordAcknowledged(s *server) {
	w := db.w
	r := &db.writes
	isCurrent := s == r.primary && !s.superseded
	switch {
	case s.resource().foreign:
	case r.primary == nil || isCurrent || db.adopted(s):
		r.primary = s
		r.ackedAt = w.now
		r.acknowledged.setPrefix(s.history, s.confirmed)
		if s.mode != config.Asynchronous {
			r.promised = s.confirmed
		}
	case s.mode == config.Asynchronous: // nothing but its stop ends its writes, and the rules on owners bound that
	case !s.overtaken && s.history.commonPrefix(r.initialHistory) < s.confirmed:
		s.overtaken = true
		w.tracef("%s acknowledges a write to %s after %s has been promoted", s.n.name, db.group, r.primary.n.name)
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
			return w.notSettled("the server of %s on %s is no replica of %s, and %s names no remedy",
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
		return w.notSettled("%s has %d replicas, and none is in sync", gs.Name, replicas)
	case w.now-db.writes.ackedAt > 3*time.Second && writable:
		return w.notSettled("%s acknowledges no writes on %s, and waits for %v",
			gs.Name, gs.Owner, primary.waitFor)
	}
	return nil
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
