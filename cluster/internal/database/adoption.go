package database

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

// A new database normally gets its first primary on the group's first node, where a running server is adopted
// unchanged. But servers that already replicate have a primary, and only that primary is known to have every write. An
// existing primary therefore keeps the role, on whichever node. And an empty server gives way to any other, because the
// data of the other servers is later replaced with a copy of the primary's.

// initialCandidates returns the nodes whose servers may become the first primary, in the group's order. Those are the
// servers that are not known to be empty, or all if all are empty. So an empty server waits for a node that is late.
func (db Rules) initialCandidates(g *state.Group) []string {
	isEmpty := func(n string) bool { return db.Nodes.Report(g, n).Empty }
	mayHaveData := slices.DeleteFunc(slices.Clone(g.Spec.Nodes), isEmpty)
	if len(mayHaveData) == 0 {
		return slices.Clone(g.Spec.Nodes)
	}
	return mayHaveData
}

// isEmptyBesideData reports whether a node's server is empty, and another server may have data.
func (db Rules) isEmptyBesideData(g *state.Group, node string) bool {
	return db.Nodes.Report(g, node).Empty && !slices.Contains(db.initialCandidates(g), node)
}

// RunsForAdoption reports whether a node runs enough of a group for an adoption: either the whole group, or the
// resources up to and including the database server that is to stay the primary. The remaining resources, such as a new
// virtual IP, are started after the adoption.
func (db Rules) RunsForAdoption(g *state.Group, node string, r protocol.GroupReport) bool {
	if db.dependsOnRoles(g, r) {
		return db.runningPrimary(g) == node
	}
	return r.State == api.GroupRunning && !db.isEmptyBesideData(g, node)
}

// dependsOnRoles reports whether an adoption on the reporting node depends on which server is the primary. Distribution
// packages start servers and services on every node. So for a new database, a completely running group shows where the
// data is only if the group includes an address or storage.
func (db Rules) dependsOnRoles(g *state.Group, r protocol.GroupReport) bool {
	if r.State != api.GroupRunning {
		return runsUpToPrimary(g, r)
	}
	isExclusive := func(res config.Resource) bool { return res.Address || res.Exclusive }
	return db.State.HasNewDatabase(g) && !slices.ContainsFunc(g.Spec.Resources, isExclusive)
}

// runningPrimary returns the node whose writable server is to stay the primary of a group without an owner, or "".
func (db Rules) runningPrimary(g *state.Group) string {
	candidates := db.initialCandidates(g)
	writable := slices.DeleteFunc(slices.Clone(candidates), func(n string) bool {
		return db.Nodes.Report(g, n).Role != replication.RolePrimary
	})
	replicated := slices.DeleteFunc(slices.Clone(writable), func(n string) bool { return !db.hasReplica(g, n) })
	switch {
	case len(writable) == 1 && db.State.DatabaseOf(g).Primary.Is(writable[0]):
		return writable[0] // the database was removed from the configuration, and has been added again
	case len(writable) == 0, len(replicated) > 1, !db.State.HasNewDatabase(g):
		return ""
	case len(replicated) == 1:
		return replicated[0]
	case writable[0] == candidates[0]:
		return writable[0]
	}
	return ""
}

// hasReplica reports whether another node runs a read-only copy of a node's server.
func (db Rules) hasReplica(g *state.Group, node string) bool {
	identity := db.Nodes.Report(g, node).Identity
	return slices.ContainsFunc(g.Spec.Nodes, func(n string) bool {
		other := db.Nodes.Report(g, n)
		readOnly := other.Role == replication.RoleReplica || other.Role == replication.RoleDetached
		isCopy := other.Source == node || identity != "" && other.Identity == identity
		return readOnly && isCopy
	})
}

// AwaitsRoles reports whether RunsForAdoption depends on a server that has not reported its role yet. That report
// comes later than the probes.
func (db Rules) AwaitsRoles(g *state.Group, r protocol.GroupReport) bool {
	if !db.dependsOnRoles(g, r) && !db.State.HasNewDatabase(g) {
		return false
	}
	unreported := func(n string) bool {
		return db.Nodes.Present(n) && db.Nodes.Report(g, n).Role == replication.RoleUnknown
	}
	if !slices.ContainsFunc(g.Spec.Nodes, unreported) {
		return false
	}
	return !db.SurelyElapsed(db.Elections.Since(g.Spec.Name, db.Now), electionTimeout)
}

// runsUpToPrimary reports whether a database was found running as a primary, and the rest of the group only needs to be
// started. The group must have no prerequisites, because an adoption does not wait for other groups.
func runsUpToPrimary(g *state.Group, r protocol.GroupReport) bool {
	res, ok := g.Spec.Database()
	if !ok || len(g.Spec.After) > 0 {
		return false
	}
	afterPrimary := false
	for _, x := range r.Resources {
		startsLater := afterPrimary && x.State == api.ResourceStopped
		if x.State != api.ResourceRunning && !startsLater {
			return false
		}
		if x.Name == res.Name {
			afterPrimary = true
		}
	}
	return afterPrimary
}

// initialPrimary returns the node whose data counts in the first election: the first of nodes, unless its server is a
// replica of another one's. A replica that is ahead of its source has been promoted since. Of two servers that
// replicate from each other and are level, the first one counts.
func initialPrimary(nodes []string, answers map[string]replication.Report) string {
	first := answers[nodes[0]]
	if !slices.Contains(nodes, first.Source) {
		return nodes[0]
	}
	source := answers[first.Source]
	bothKnown := first.Position.Known && source.Position.Known
	ahead := first.Position.Offset > source.Position.Offset
	level := first.Position.Offset == source.Position.Offset
	if bothKnown && (ahead || level && source.Source == nodes[0]) {
		return nodes[0]
	}
	return first.Source
}
