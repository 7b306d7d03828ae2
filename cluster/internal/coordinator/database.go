package coordinator

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/phrase"
)

// otherPrimaries returns the nodes on which a database is found as a primary although its record names
// another. A person has promoted them while it was in no group, and the record's primary would undo their writes.
func (c *Coordinator) otherPrimaries(g *state.Group, finders []string) []string {
	res, ok := g.Spec.Database()
	if !ok || g.Database.Primary.IsZero() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(finders), func(n string) bool {
		runs := func(x api.ResourceStatus) bool { return x.Name == res.Name && x.State == api.ResourceRunning }
		return g.Database.Primary.Is(n) || !slices.ContainsFunc(c.peers[n].report[g.Spec.Name].Resources, runs)
	})
}

// mayKeepDatabase reports whether a joining node may keep the group: it has had the primary in its own
// lineage, and that still runs, or this lineage has no newer one.
func mayKeepDatabase(g *state.Group, node string, r *protocol.GroupReport) bool {
	if !g.HasDatabase() {
		return true
	}
	former := r.Database.FormerState()
	if former == nil || !former.Primary.Is(node) {
		return false
	}
	return r.State == api.GroupRunning || !g.Database.Version.After(former.Version)
}

// formerDatabases returns the records that a joining node brings along, by group. If both sides have
// written a database, keptCopy chooses the newer copy, as it does for storage.
func (c *Coordinator) formerDatabases(node string, p *peer, kept []state.KeptGroup) map[string]*state.Database {
	all := map[string]*state.Database{}
	for _, g := range c.log.State.OrderedGroups() {
		known := p.report[g.Spec.Name].Database.FormerState()
		if known == nil {
			continue
		}
		former := *known
		former.Diverged = nil
		all[g.Spec.Name] = &former
		if winner, diverged := c.keptCopy(g, node, p, kept); winner == node && former.Primary.Is(node) {
			former.Diverged = &diverged
			former.Version = g.Database.Version.Next()
		} else if winner != "" && winner != node {
			former.Diverged = &diverged
			former.Version = state.Version{}
		}
	}
	return all
}

func aboutDatabase(group string) string { return "database " + group }

// databaseReport returns what a node has reported of its server, if it answers.
func (c *Coordinator) databaseReport(g *state.Group, node string) protocol.DatabaseReport {
	if p := c.peers[node]; p != nil && (c.presenceOf(node) == Present || c.isLeaving(node)) {
		if r := p.report[g.Spec.Name].Database; r != nil {
			return *r
		}
	}
	return protocol.DatabaseReport{}
}

// primaryReport returns what the owner has reported of its server, if that is a working primary. A server
// that ends loses its replicas, and must not count as alone for that.
func (c *Coordinator) primaryReport(g *state.Group) replication.Report {
	r := c.databaseReport(g, g.Owner)
	if g.Database.Primary.Is(g.Owner) && r.Role == replication.RolePrimary && !r.PrimaryEnded {
		return r.Report
	}
	return replication.Report{}
}

// inSyncNow reports whether the log counts on a replica, and the primary sees that it keeps up.
func (c *Coordinator) inSyncNow(g *state.Group, node string) bool {
	return g.Database.Current(node) && slices.ContainsFunc(c.primaryReport(g).Replicas, func(x replication.Replica) bool {
		return x.Node == node && x.KeepsUp
	})
}

// decideSynchronous updates the recorded set of synchronous replicas to those that the primary sees. It does
// so in maintenance too, or a lost replica would stop all writes.
func (c *Coordinator) decideSynchronous(name string, g *state.Group) {
	res, ok := g.Spec.Database()
	d := &g.Database
	asked := c.losingReplicas[name]
	delete(c.losingReplicas, name)
	if !ok || d.Primary.IsZero() || g.Removed {
		return
	}
	r := c.primaryReport(g)
	if res.Replication == config.Synchronous && len(r.Replicas) == 0 && c.replicasStarting(g) {
		c.awaitReplicaStart(g, res)
		return
	}
	if r.Index != d.Index {
		return
	}

	replicas := slices.DeleteFunc(slices.Clone(r.Replicas), func(x replication.Replica) bool {
		return !slices.Contains(g.Spec.Nodes, x.Node)
	})
	eligible := func(node string) bool { return !c.placer.whyExcluded(g, node).Excludes() }
	next := state.Database{
		Index: d.Index, Identity: d.Identity,
		Set: d.Next(replicas, eligible, res.Replication == config.Strict),
	}
	if r.Identity != "" && r.Identity != d.Identity {
		next.Identity = r.Identity
		next.InSync = nil
	}
	if next.Alone() && !d.Alone() && !c.ownerReceives(g, asked) {
		return
	}
	if !next.Equal(d.Set) || next.Identity != d.Identity {
		c.proposeOnce(&state.SynchronousRecord{
			Group: name, Resource: res.Name, Node: g.Owner, Prev: d.Index, Identity: next.Identity,
			Set:    next.Set,
			Reason: describeSet(name, g.Owner, d.Set, next.Set),
		})
	}
}

// ownerReceives reports whether the owner has answered a heartbeat since asked; if that is zero, it asks now.
// A primary that can send and not receive loses its replicas too. It would never learn that it is alone, and
// no replica could take over.
func (c *Coordinator) ownerReceives(g *state.Group, asked clock.Instant) bool {
	if asked.IsZero() {
		asked = c.Now
		c.SendHeartbeats()
	}
	c.losingReplicas.Set(g.Spec.Name, asked)
	c.PendingTimers++
	if g.Owner == c.Self { // the others store its entries before it notices that it is deaf
		return c.lease.heardMajority().Boot >= asked.Boot
	}
	return c.peers[g.Owner].answered.Boot >= asked.Boot
}

// How long after a promotion commits wait for replicas that are still starting, as PostgreSQL's former primary
// is after a move.
const (
	replicaStartTimeout = 400 * time.Millisecond
	// replicaStartTimeoutBeforeRunning applies until the whole group runs. If a later resource fails, the
	// group can go back only to a replica in sync.
	replicaStartTimeoutBeforeRunning = 5 * time.Second
)

// replicasStarting reports whether the record is that of the promotion, and all replicas that it counts on are
// starting.
func (c *Coordinator) replicasStarting(g *state.Group) bool {
	d := &g.Database
	if !d.Primary.Is(g.Owner) || d.Index != g.Index || d.Alone() {
		return false
	}
	return !slices.ContainsFunc(d.InSync, func(n string) bool {
		return c.databaseReport(g, n).Role != replication.RoleStarting
	})
}

// awaitReplicaStart lets a new primary continue without replicas that take too long to start. That needs no
// report on them: an empty set promises nothing.
func (c *Coordinator) awaitReplicaStart(g *state.Group, res config.Resource) {
	d, name := &g.Database, g.Spec.Name
	wait := replicaStartTimeoutBeforeRunning
	if c.ownersReport(g).State == api.GroupRunning {
		wait = replicaStartTimeout
	}
	since := c.placer.elections.Start(name, c.Now)
	if c.SurelyElapsed(since, wait) && c.primaryReport(g).Role == replication.RolePrimary {
		c.proposeOnce(&state.SynchronousRecord{
			Group: name, Resource: res.Name, Node: g.Owner, Prev: d.Index, Identity: d.Identity,
			Reason: fmt.Sprintf("%s takes writes for %s while the server on %s starts", g.Owner, name,
				phrase.And(d.InSync)),
		})
	}
}

// describeSet returns the text for the history about a new set, or "" for a step between two others.
func describeSet(name, primary string, old, next replication.Set) string {
	switch {
	case next.Alone() && !old.Alone():
		return fmt.Sprintf("%s goes on alone with %s: no replica keeps up, so none can take over", primary, name)
	case !next.Alone() && slices.Equal(next.InSync, next.WaitFor):
		servers := append([]string{primary}, next.InSync...)
		slices.Sort(servers)
		return fmt.Sprintf("%s is in sync on %s", name, phrase.And(servers))
	}
	return ""
}
