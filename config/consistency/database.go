package consistency

import (
	"fmt"
	"slices"

	"haven/config"
	"haven/config/services"
	"haven/problem"
)

// validateDatabase checks a group with a replicated database. Such a group needs neither fencing nor a watchdog: a
// partitioned primary acknowledges nothing, because it cannot continue without its replicas unless the log permits
// that.
func (v *validator) validateDatabase(g *config.Group) {
	for i := range g.Resources {
		r := &g.Resources[i]
		if r.Replication == "" {
			continue
		}
		where := v.at("groups", g.Name, "line").On(g.WordOf(r))
		if first, _ := g.Database(); first.Name != r.Name {
			v.fail(where,
				fmt.Sprintf("group %q has two databases, %s and %s: after a failure their newest writes may be on different nodes",
					g.Name, first.DatabaseUnit(), r.DatabaseUnit()), "give each database its own group and virtual IP")
			return
		}
		v.validateDatabaseUnit(g, r, where)
		v.validateOnePrimary(g, where)
		if r.OnFailure == config.FailIgnore {
			v.fail(v.at("resources", r.Name, "on_failure"),
				fmt.Sprintf(`on_failure = "ignore" would leave group %q without a primary: a failed server restarts read-only`,
					g.Name),
				`remove it, or use "block", which changes nothing until you run haven resource cleanup`)
		}
		if len(g.Nodes) == 1 {
			v.warn(where, fmt.Sprintf("the database of group %q has only one node, so it has no replica", g.Name),
				"add a second node to the group")
		}
		if j := slices.IndexFunc(g.Resources[:i], func(r config.Resource) bool { return r.Exclusive }); j >= 0 {
			v.warn(where,
				fmt.Sprintf("group %q has storage (%s) before its database, but the replicas run on the nodes that do not have that storage",
					g.Name, g.Resources[j].Name),
				fmt.Sprintf("keep each server's data on its own node; or, if the data moves with the storage, use plain %s",
					r.DatabaseUnit()))
		}
	}
}

// validateOnePrimary refuses a database that could get two primaries. An operator cannot accept that risk.
func (v *validator) validateOnePrimary(g *config.Group, where problem.Place) {
	if reason := databaseConflict(v.cluster, g); reason != "" {
		v.fail(where, reason, v.suggestDecider())
	}
	hasStorage := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
	if g.SplitBrain && !hasStorage {
		v.warn(v.at("groups", g.Name, "split_brain"),
			fmt.Sprintf(`split_brain = "accepted" has no effect on group %q: it applies to storage, and not to a replicated database`, g.Name),
			"remove it")
	}
}

// validateDatabaseUnit rejects anything else that starts or stops the server's unit.
func (v *validator) validateDatabaseUnit(g *config.Group, r *config.Resource, where problem.Place) {
	unit := config.UnitWithSuffix(r.DatabaseUnit())
	overlaps := func(nodes []string) bool {
		return slices.ContainsFunc(nodes, func(n string) bool { return slices.Contains(g.Nodes, n) })
	}
	earlier := true
	for i := range v.cluster.Groups {
		other := &v.cluster.Groups[i]
		earlier = earlier && other != g
		if !overlaps(other.Nodes) {
			continue
		}
		if same, ok := other.Database(); ok && earlier && config.UnitWithSuffix(same.DatabaseUnit()) == unit {
			v.fail(where, fmt.Sprintf("groups %q and %q both manage the primary of %s", other.Name, g.Name, r.DatabaseUnit()),
				"put all virtual IPs of the primary in one group")
		}
		if plain := services.ResourceForUnit(other, unit); plain != nil && plain.Replication == "" {
			v.fail(v.at("groups", other.Name, "line").On(other.WordOf(plain)),
				fmt.Sprintf("group %q starts and stops %s, which is the database of group %q and runs on all its nodes",
					other.Name, r.DatabaseUnit(), g.Name),
				fmt.Sprintf("remove %s from the group's line: Haven starts the server automatically", other.WordOf(plain)))
		}
	}
	for _, s := range v.cluster.Checks {
		runsCheck := func(node string) bool { return v.cluster.RunsCheck(node, s.Name) }
		if s.Everywhere != "" && config.UnitWithSuffix(s.Everywhere) == unit && slices.ContainsFunc(g.Nodes, runsCheck) {
			v.fail(v.at("resources", s.Name, "everywhere"),
				fmt.Sprintf("resource %q keeps %s running, which is the database of group %q: it would start a server that is being demoted or copied",
					s.Name, s.Everywhere, g.Name),
				`remove the setting "everywhere": Haven already runs that server on all nodes of the group`)
		}
	}
}
