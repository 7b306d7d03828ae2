package cluster

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/replication"
	"haven/config"
	"haven/internal/phrase"
)

// A replicated database has the problem of newest_data.go, but its servers cannot tell by themselves
// which copy is newer. So the log always says where the acknowledged writes are, and the servers follow
// it (local_database.go). Only the coordinator changes that: by a promotion (promotion.go), and from the
// primary's reports. Anything else that happens to the cluster can only make the log count on less.

// databaseState is the log's record of a group's database. Its slices are never changed in place.
type databaseState struct {
	// Index is the newest entry that has changed it. A server's report counts only if it follows from that one.
	Index uint64 `json:"index,omitempty"`
	// Changes rises with each promotion and set. Of the records of two lineages, the one with more is the newer.
	Changes  uint64 `json:"changes,omitempty"`
	Primary  string `json:"primary,omitempty"` // the node that has the primary, or had it last
	Identity string `json:"identity,omitempty"`
	replication.Set
	AloneSince int64 `json:"alone_since,omitempty"` // since when InSync is empty, in Unix milliseconds; 0: unknown

	Position replication.Position `json:"position,omitzero"` // of Primary at its promotion

	Electing    bool `json:"electing,omitempty"`    // all servers are to detach, and tell their positions
	Uncontested bool `json:"uncontested,omitempty"` // at the promotion, all other nodes were known to have stopped the group
	Failed      bool `json:"failed,omitempty"`      // the primary has failed since its promotion
	// Doubted lists the nodes that may have gone on in another lineage, which this log knows nothing of.
	Doubted []string `json:"doubted,omitempty"`
	// Diverged is a copy that was also written during a partition, until it is in sync again.
	Diverged *DivergedCopy `json:"diverged,omitempty"`
}

// shelvedDatabase is the record of a database that is in no group now. Removing a line does not bring an old copy up to date.
type shelvedDatabase struct {
	Of config.Resource `json:"of"`
	databaseState
}

// sameDatabase reports whether two resources mean the same servers. Their names and parameters may differ.
func sameDatabase(a, b config.Resource) bool {
	return a.Agent == b.Agent && a.DatabaseUnit() == b.DatabaseUnit()
}

func (g *groupState) hasDatabase() bool {
	_, ok := g.Group.Database()
	return ok
}

// hasNewDatabase reports whether the group has a database that has never had a primary. It is normal to find
// its servers running and writable: their packages have started them.
func (g *groupState) hasNewDatabase() bool { return g.hasDatabase() && g.Database.Primary == "" }

// databases returns all records, in no order.
func (s *state) databases() (all []*databaseState) {
	for _, g := range s.Groups {
		if g.hasDatabase() {
			all = append(all, &g.Database)
		}
	}
	for i := range s.Shelved {
		all = append(all, &s.Shelved[i].databaseState)
	}
	return all
}

// countOnPrimary makes the log count on no replica, until the primary reports one that has caught up.
func (d *databaseState) countOnPrimary(index uint64) {
	if d.Index = index; !d.Alone() {
		d.InSync, d.AloneSince = nil, 0
	}
}

// lose records that a node's copy is gone. Another machine may get its name.
func (d *databaseState) lose(index uint64, node string) {
	if slices.Contains(d.InSync, node) {
		d.countOnPrimary(index) // it may be the only replica that had a write
	}
	gone := Rename{Old: node, New: "the old " + node} // no node has such a name
	d.Index, d.Primary, d.Doubted = index, gone.of(d.Primary), gone.ofAll(d.Doubted)
}

func (d *databaseState) rename(rn Rename) {
	d.Primary, d.WaitFor, d.InSync, d.Doubted = rn.of(d.Primary), rn.ofAll(d.WaitFor), rn.ofAll(d.InSync), rn.ofAll(d.Doubted)
	slices.Sort(d.WaitFor)
	slices.Sort(d.InSync)
	if c := d.Diverged; c != nil {
		d.Diverged = &DivergedCopy{Node: rn.of(c.Node), Served: c.Served, Kept: c.Kept}
	}
}

// carryDatabases is the part of configure that lets each record follow its database: into Shelved, back, or to another group.
// A group whose database is a new one keeps its record too, for that may only be another name. It returns the records by group.
func (s *state) carryDatabases(index uint64, next *config.Cluster) map[string]databaseState {
	carried := map[string]databaseState{}
	for _, g := range s.groups() {
		old, had := g.Group.Database()
		if !had || g.Removed {
			continue
		}
		def, _ := next.Group(g.Group.Name)
		now, has := def.Database()
		d := g.Database
		if slices.ContainsFunc(d.InSync, func(n string) bool { return !slices.Contains(def.Nodes, n) }) || !sameDatabase(old, now) {
			d.countOnPrimary(index) // nobody watches those servers any more
		}
		if old.Replication == config.Asynchronous && now.Replication != config.Asynchronous {
			d.countOnPrimary(index) // its replicas were in sync without having every write
		}
		if has {
			carried[def.Name] = d
		}
		if !sameDatabase(old, now) && (d.Primary != "" || d.Doubted != nil) {
			s.Shelved = append(s.Shelved, shelvedDatabase{Of: config.Resource{Agent: old.Agent, Args: []string{old.DatabaseUnit()}}, databaseState: d})
		}
		g.Database = databaseState{}
	}
	for i := range next.Groups {
		res, has := next.Groups[i].Database()
		if k := slices.IndexFunc(s.Shelved, func(x shelvedDatabase) bool { return has && sameDatabase(x.Of, res) }); k >= 0 {
			d := s.Shelved[k].databaseState
			if now, ok := carried[next.Groups[i].Name]; ok && now.Identity == d.Identity && now.Changes >= d.Changes {
				d = now // the same servers have gone on under another name
			}
			d.Index, d.Electing = index, false
			carried[next.Groups[i].Name], s.Shelved = d, slices.Delete(s.Shelved, k, k+1)
		}
	}
	return carried
}

// doubtDatabase records that a node may have changed the record, and written, in another lineage.
func (g *groupState) doubtDatabase(node string) {
	if d := &g.Database; g.hasDatabase() && slices.Contains(g.Group.Nodes, node) && !slices.Contains(d.Doubted, node) {
		d.Doubted = append(slices.Clip(d.Doubted), node)
	}
}

// otherPrimaries returns, as Doubted, the nodes on which a database is found as a primary although its record names
// another. A person has promoted them while it was in no group, and the record's primary would undo their writes.
func (c *coordinator) otherPrimaries(g *groupState, finders []string) *databaseState {
	res, ok := g.Group.Database()
	if !ok || g.Database.Primary == "" {
		return nil
	}
	return &databaseState{Doubted: slices.DeleteFunc(slices.Clone(finders), func(n string) bool {
		runs := func(x ResourceStatus) bool { return x.Name == res.Name && x.State == ResourceRunning }
		return n == g.Database.Primary || !slices.ContainsFunc(c.peers[n].report[g.Group.Name].Resources, runs)
	})}
}

// outdateOtherLineages makes the records that are not in doubt newer than those of the node that is left
// behind. That one may have one more change, which was never committed.
func (s *state) outdateOtherLineages() {
	for _, d := range s.databases() {
		if len(d.Doubted) == 0 {
			d.Changes += 2
		}
	}
}

// meetDatabase takes in what a joining node knows from the lineage that it has given up. former is nil if it
// has no such record. kept means that it goes on with the group. It returns a text for the history, or "".
func (g *groupState) meetDatabase(index uint64, node string, former *databaseState, kept bool) string {
	d := &g.Database
	doubted := slices.Contains(d.Doubted, node)
	if former != nil || d.Primary == "" || d.Primary == node {
		d.Doubted = slices.DeleteFunc(slices.Clone(d.Doubted), func(n string) bool { return n == node })
	}
	switch {
	case former == nil && doubted && d.Primary == node:
		d.countOnPrimary(index) // it may have gone on alone
	case former == nil:
	case kept, former.Changes > d.Changes && (g.Owner == "" || !g.Wanted || g.Owner == former.Primary):
		// Positions cannot be compared across two histories, so only the primary counts.
		*d = databaseState{Index: index, Changes: max(d.Changes, former.Changes), Primary: former.Primary, Identity: former.Identity,
			Set: replication.Set{WaitFor: former.WaitFor}, Doubted: d.Doubted}
	case former.Primary == node && slices.Contains(d.InSync, node):
		d.countOnPrimary(index)
	}
	if former == nil || former.Diverged == nil {
		return ""
	}
	d.Diverged = former.Diverged
	return fmt.Sprintf("; both sides have written %s: the copy of %s is kept, which has served for %s since they parted; %s has served for %s",
		g.Group.Name, d.Primary, formatMillis(d.Diverged.Kept), d.Diverged.Node, formatMillis(d.Diverged.Served))
}

// mayKeepDatabase reports whether a joining node may go on with the group: it has had the primary in its own
// lineage, and that still runs, or this lineage has no newer one.
func mayKeepDatabase(g *groupState, node string, r *GroupReport) bool {
	if !g.hasDatabase() {
		return true
	}
	former := r.Database.former()
	return former != nil && former.Primary == node && (r.State == GroupRunning || former.Changes >= g.Database.Changes)
}

// formerDatabases returns the records that a joining node brings along, by group. If both sides have
// written a database, the same copy counts as the newer one as for storage (split_brain.go).
func (c *coordinator) formerDatabases(node string, p *peer, kept []keptGroup) map[string]*databaseState {
	all := map[string]*databaseState{}
	for _, g := range c.log.state.groups() {
		known := p.report[g.Group.Name].Database.former()
		if known == nil {
			continue
		}
		former := *known
		former.Diverged, all[g.Group.Name] = nil, &former
		if winner, diverged := c.keptCopy(g, node, p, kept); winner == node && former.Primary == node {
			former.Diverged, former.Changes = &diverged, g.Database.Changes+1
		} else if winner != "" && winner != node {
			former.Diverged, former.Changes = &diverged, 0
		}
	}
	return all
}

// meetDatabases is the part of a recordIn for databases. It adds to the notice.
func (s *state) meetDatabases(index uint64, r *record, n *Notice) {
	for _, g := range s.groups() {
		if !g.hasDatabase() || g.Removed {
			continue
		}
		if text := g.meetDatabase(index, r.Node, r.Former[g.Group.Name], g.Owner == r.Node && g.Index == index); text != "" {
			n.Level, n.Text = LevelWarn, n.Text+text
		}
	}
}

// applySynchronous applies a recordSynchronous. It is void if the record has changed since the report, or the primary was released.
func (g *groupState) applySynchronous(index uint64, r *record) bool {
	d, next := &g.Database, r.Database
	if g.Removed || g.Owner != r.Node || d.Primary != r.Node || d.Index != next.Index {
		return false
	}
	if next.Alone() && !d.Alone() {
		d.AloneSince = r.Timestamp
	}
	d.Index, d.Changes, d.Set, d.Identity = index, d.Changes+1, next.Set, next.Identity
	if d.Diverged != nil && slices.Contains(d.InSync, d.Diverged.Node) {
		d.Diverged = nil
	}
	return true
}

func aboutDatabase(group string) string { return "database " + group }

// databaseReport returns what a node has reported of its server, if it answers.
func (c *coordinator) databaseReport(g *groupState, node string) DatabaseReport {
	if p := c.peers[node]; p != nil && (c.presenceOf(node) == present || c.leavingNode(node)) {
		if r := p.report[g.Group.Name].Database; r != nil {
			return *r
		}
	}
	return DatabaseReport{}
}

// primaryReport returns what the owner has reported of its server, if that is a working primary. A server
// that ends loses its replicas, and must not count as alone for that.
func (c *coordinator) primaryReport(g *groupState) replication.Report {
	if r := c.databaseReport(g, g.Owner); g.Owner == g.Database.Primary && r.Role == replication.RolePrimary && !r.Spent {
		return r.Report
	}
	return replication.Report{}
}

// inSyncNow reports whether the log counts on a replica, and the primary sees that it keeps up.
func (c *coordinator) inSyncNow(g *groupState, node string) bool {
	return g.Database.Current(node) && slices.ContainsFunc(c.primaryReport(g).Replicas, func(x replication.Replica) bool { return x.Node == node && x.KeepsUp })
}

// decideSynchronous lets the record follow the replicas that the primary sees. It does so in maintenance too,
// or a lost replica would stop all writes.
func (c *coordinator) decideSynchronous(name string, g *groupState) {
	res, ok := g.Group.Database()
	d, asked := &g.Database, c.goingAlone[name]
	delete(c.goingAlone, name)
	if !ok || d.Primary == "" || g.Removed {
		return
	}
	r := c.primaryReport(g)
	if res.Replication == config.Synchronous && len(r.Replicas) == 0 && c.replicasBoot(g) {
		c.awaitBoot(g, res)
		return
	}
	if r.Index != d.Index {
		return
	}
	replicas := slices.DeleteFunc(slices.Clone(r.Replicas), func(x replication.Replica) bool { return !slices.Contains(g.Group.Nodes, x.Node) })
	able := func(node string) bool { return !c.placer.excluded(g, node).Excludes() }
	next := databaseState{Index: d.Index, Identity: d.Identity, Set: d.Next(replicas, able, res.Replication == config.Strict)}
	if r.Identity != "" && r.Identity != d.Identity {
		next.Identity, next.InSync = r.Identity, nil
	}
	if next.Alone() && !d.Alone() && !c.ownerHears(g, asked) {
		return
	}
	if !next.Equal(d.Set) || next.Identity != d.Identity {
		c.proposeOnce(aboutDatabase(name), record{Kind: recordSynchronous, Group: name, Resource: res.Name, Node: g.Owner, Database: &next,
			Why: describeSet(name, g.Owner, d.Set, next.Set)})
	}
}

// ownerHears reports whether the owner has answered a beat since asked; if that is zero, it asks now. A primary that can send and not
// receive loses its replicas too. It would never learn that it is alone, and no replica could take over.
func (c *coordinator) ownerHears(g *groupState, asked Instant) bool {
	if asked.IsZero() {
		asked = c.now
		c.leaderLease.sendBeats()
	}
	c.goingAlone.set(g.Group.Name, asked)
	c.open++
	if g.Owner == c.node { // the others store its entries before it notices that it is deaf
		return c.leaderLease.heardMajority().Boot >= asked.Boot
	}
	return c.peers[g.Owner].answered.Boot >= asked.Boot
}

// How long after a promotion commits wait for replicas that are still starting, as PostgreSQL's former primary is after a move.
const (
	bootWait = 400 * time.Millisecond
	// bootWaitBeforeRunning applies until the whole group runs. If a later resource fails, the group can go back only to a replica in sync.
	bootWaitBeforeRunning = 5 * time.Second
)

// replicasBoot reports whether the record is that of the promotion, and all replicas that it counts on are starting.
func (c *coordinator) replicasBoot(g *groupState) bool {
	d := &g.Database
	return g.Owner == d.Primary && d.Index == g.Index && !d.Alone() &&
		!slices.ContainsFunc(d.InSync, func(n string) bool { return c.databaseReport(g, n).Role != replication.RoleStarting })
}

// awaitBoot lets a new primary go on alone if its replicas take too long to start. That needs no report on them: an empty set promises nothing.
func (c *coordinator) awaitBoot(g *groupState, res config.Resource) {
	d, name, wait := &g.Database, g.Group.Name, bootWaitBeforeRunning
	if c.ownersReport(g).State == GroupRunning {
		wait = bootWait
	}
	if c.surelyElapsed(c.placer.elections.start(name, c.now), wait) && c.primaryReport(g).Role == replication.RolePrimary {
		c.proposeOnce(aboutDatabase(name), record{Kind: recordSynchronous, Group: name, Resource: res.Name, Node: g.Owner,
			Database: &databaseState{Index: d.Index, Identity: d.Identity},
			Why:      fmt.Sprintf("%s takes writes for %s while the server on %s starts", g.Owner, name, phrase.And(d.InSync))})
	}
}

// describeSet returns the text for the history about a new set, or "" for a step between two others.
func describeSet(name, primary string, old, next replication.Set) string {
	switch {
	case next.Alone() && !old.Alone():
		return fmt.Sprintf("%s goes on alone with %s: no replica keeps up, so none can take over", primary, name)
	case !next.Alone() && slices.Equal(next.InSync, next.WaitFor):
		return fmt.Sprintf("%s is in sync on %s", name, phrase.And(slices.Sorted(slices.Values(append([]string{primary}, next.InSync...)))))
	}
	return ""
}
