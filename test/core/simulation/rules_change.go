package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// I18: a new configuration changes exactly what its dry run predicts, and never stops the unchanged prefix of a
// group's resources.

// changeTimeout is longer than a change takes on a cluster without faults.
const changeTimeout = 15 * time.Second

// change makes a dry run of the newest file, applies it, and checks I18. The cluster must be at rest.
func (c *command) change() error {
	w := c.w
	n, err := c.node()
	if err != nil {
		return err
	}
	if !n.responsive() {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	if err := w.validateFile(); err != nil {
		return err
	}
	before := n.activeConfig()
	foreign := w.foreignGroups()
	owners := map[string]string{}
	returns := map[string]bool{}
	for _, g := range n.daemon.status().Groups {
		returns[g.Name] = g.Home != ""
	}
	for _, g := range before.Groups {
		owners[g.Name], _ = n.ownerOf(g.Name)
	}

	dry := w.apply(n, true)
	w.Run(time.Second)
	w.rules.changeOps = map[string][]*operation{}
	done := w.apply(n, false)
	w.Run(changeTimeout + 2*w.file.Keepalive)
	if before.Keepalive != w.file.Keepalive || before.Deadtime != w.file.Deadtime {
		w.Run(leaseGrace(config.Timing{Keepalive: before.Keepalive, Deadtime: before.Deadtime})) // the old leases expire first
	}
	touched := w.rules.changeOps
	w.rules.changeOps = nil
	if !dry.succeeded() || !done.succeeded() {
		return nil
	}

	predicted := map[string]api.Transition{}
	for _, t := range dry.result.Changes {
		predicted[t.Group] = t
	}
	for _, name := range w.rules.groupNames() {
		old, known := before.Group(name)
		if !known && foreign[name] {
			continue // a dry run probes nothing, and says that a new group may be adopted
		}
		next, _ := w.file.Group(name)
		if hasDatabase(&next) && owners[name] == "" {
			continue // only its election can tell whether a server may be promoted
		}
		mayMove := w.mayMoveDuringChange(name, before, returns)
		if w.applies("I18", exemptIf(mayMove || predicted[name].What == api.TransitionWait, "it may move or wait")) {
			w.checkDryRun(name, before, owners[name], predicted[name], touched[name])
			if !mayStopWholeToRegroup(&old, before, &w.file) {
				w.checkPrefixKept(old, next, predicted[name], touched[name])
			}
		}
	}
	return nil
}

// mayStopWholeToRegroup reports whether a regrouping may stop even the unchanged prefix of a group, because its primary is
// demoted or a prerequisite stops. I50 knows when that is necessary.
func mayStopWholeToRegroup(old *config.Group, before, after *config.Cluster) bool {
	return (hasDatabase(old) || len(old.After) > 0) && exchangesResources(old.Name, before, after)
}

// mayMoveDuringChange reports whether a group may move although no dry run can predict that. A failback, the end of a
// timed move (returns, by group) and the result of a check may come at any time. A group that a new check moves
// displaces those that are kept apart from it.
func (w *World) mayMoveDuringChange(name string, before *config.Cluster, returns map[string]bool) bool {
	old, _ := before.Group(name)
	next, _ := w.file.Group(name)
	moves := func(g config.Group) bool { return movesAutomatically(g) || returns[g.Name] }
	newNeed := slices.ContainsFunc(append(keptApartFrom(&w.file, name), next), func(g config.Group) bool {
		was, _ := before.Group(g.Name)
		return slices.ContainsFunc(g.Needs, func(need config.Need) bool { return !slices.Contains(was.Needs, need) })
	})
	return newNeed || slices.ContainsFunc(append(prerequisites(&w.file, name), old, next), moves)
}

// keptApartFrom returns the groups that anti-affinities connect with a group, directly or through others.
func keptApartFrom(c *config.Cluster, name string) (all []config.Group) {
	neighbours := func(name string) (names []string) {
		for _, g := range c.Groups {
			for _, a := range g.Apart {
				switch name {
				case g.Name:
					names = append(names, a.Group)
				case a.Group:
					names = append(names, g.Name)
				}
			}
		}
		return names
	}
	for _, other := range config.Reachable(neighbours, name) {
		g, _ := c.Group(other)
		all = append(all, g)
	}
	return all
}

// recordChange records a start or a stop for change, and checks that a stop has the definition of the start.
func (r *rules) recordChange(o *operation) {
	if r.changeOps == nil || o.op.Action != api.Start && o.op.Action != api.Stop {
		return
	}
	r.changeOps[o.op.Group] = append(r.changeOps[o.op.Group], o)
	if !sameResource(o.op.Resource, o.r.def) {
		r.w.violate("I18", "%s stops %s with %v, but has started it with %v",
			o.n.name, o.r.key, o.op.Resource.Args, o.r.def.Args)
	}
}

func sameResource(a, b config.Resource) bool {
	return a.Name == b.Name && sameDefinition(a, b)
}

// checkDryRun compares a group's operations with the dry run. Addresses may go in any order. oldOwner is the owner
// before the change: the group's own resources stop on that node, even if it takes over others that run on t.From.
func (w *World) checkDryRun(group string, before *config.Cluster, oldOwner string, t api.Transition, ops []*operation) {
	old, _ := before.Group(group)
	regroups := exchangesResources(group, before, &w.file)
	var want, got []string
	for _, name := range t.Stops {
		want = append(want, "stop "+name+" on "+t.From)
	}
	for _, name := range t.Starts {
		want = append(want, "start "+name+" on "+t.To)
	}
	for _, o := range ops {
		node := o.n.name
		stopsOwnResource := o.op.Action == api.Stop && node == oldOwner && hasDefinition(&old, o.op.Resource)
		if stopsOwnResource && regroups {
			node = t.From
		}
		got = append(got, fmt.Sprintf("%s %s on %s", o.op.Action, o.op.Resource.Name, node))
	}
	ordered := func(steps []string) []string {
		return slices.DeleteFunc(slices.Clone(steps), func(s string) bool { return strings.Contains(s, ".") })
	}
	sameSteps := slices.Equal(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(got)))
	sameOrder := slices.Equal(ordered(want), ordered(got))
	if !sameSteps || !sameOrder {
		w.violate("I18", "the dry run has said %q of %s, but the change was %q", want, group, got)
	}
}

// checkPrefixKept checks that a group that stays on its node keeps the common prefix of its old and new resources
// running. Added addresses do not count.
func (w *World) checkPrefixKept(old, next config.Group, t api.Transition, ops []*operation) {
	restartsAsDependent := t.What == api.TransitionRestart && len(old.After)+len(next.After) > 0
	if t.What == api.TransitionMove || t.What == api.TransitionStop || restartsAsDependent {
		return
	}
	line := slices.DeleteFunc(slices.Clone(next.Resources), func(r config.Resource) bool {
		return r.Address && !slices.ContainsFunc(old.Resources, func(x config.Resource) bool {
			return x.Name == r.Name
		})
	})
	for _, r := range keptResources(old.Resources, line) {
		if slices.ContainsFunc(ops, func(o *operation) bool { return o.op.Action == api.Stop && o.op.Resource.Name == r.Name }) {
			w.violate("I18", "%s/%s was stopped for a change further on in its line", old.Name, r.Name)
		}
	}
}

// keptResources returns the common prefix of two resource lists. Nothing is kept if a database is to start: its
// election may choose another node.
func keptResources(old, next []config.Resource) []config.Resource {
	same := 0
	for same < min(len(next), len(old)) && sameResource(next[same], old[same]) {
		same++
	}
	if hasDatabase(&config.Group{Resources: next[same:]}) {
		return nil
	}
	return next[:same]
}
