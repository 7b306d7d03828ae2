package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// I18: a new configuration changes exactly what its dry run predicts, and never stops the unchanged prefix of a group's resources.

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
	owned := map[string]bool{}
	returns := map[string]bool{}
	for _, g := range n.daemon.status().Groups {
		returns[g.Name] = g.Home != ""
	}
	for _, g := range before.Groups {
		owner, _ := n.ownerOf(g.Name)
		owned[g.Name] = owner != ""
	}

	dry := w.apply(n, true)
	w.Run(time.Second)
	w.rules.changeOps = map[string][]*operation{}
	done := w.apply(n, false)
	w.Run(changeTimeout + 2*w.file.Keepalive)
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
		if hasDatabase(&next) && !owned[name] {
			continue // only its election can tell whether a server may be promoted
		}
		// A failback, the end of a timed move and the result of a check may come at any time.
		moves := func(g config.Group) bool { return movesAutomatically(g) || returns[g.Name] }
		newNeed := slices.ContainsFunc(next.Needs, func(need config.Need) bool { return !slices.Contains(old.Needs, need) })
		mayMove := newNeed || slices.ContainsFunc(append(prerequisites(&w.file, name), old, next), moves)
		if !mayMove && predicted[name].What != api.TransitionWait {
			w.checkDryRun(name, predicted[name], touched[name])
			w.checkPrefixKept(old, next, predicted[name], touched[name])
		}
	}
	return nil
}

// recordChange records a start or a stop for change, and checks that a stop has the definition of the start.
func (r *rules) recordChange(o *operation) {
	if r.changeOps == nil || o.op.Action != api.Start && o.op.Action != api.Stop {
		return
	}
	r.changeOps[o.op.Group] = append(r.changeOps[o.op.Group], o)
	if !sameResource(o.op.Resource, o.r.def) {
		r.w.violate("I18", "%s stops %s with %v, but has started it with %v", o.n.name, o.r.key, o.op.Resource.Args, o.r.def.Args)
	}
}

func sameResource(a, b config.Resource) bool {
	sameArguments := slices.Equal(a.Args, b.Args) && maps.Equal(a.Params, b.Params)
	return a.Name == b.Name && a.Agent == b.Agent && sameArguments
}

// checkDryRun compares a group's operations with the dry run. Addresses may go in any order.
func (w *World) checkDryRun(group string, t api.Transition, ops []*operation) {
	var want, got []string
	for _, name := range t.Stops {
		want = append(want, "stop "+name+" on "+t.From)
	}
	for _, name := range t.Starts {
		want = append(want, "start "+name+" on "+t.To)
	}
	for _, o := range ops {
		got = append(got, fmt.Sprintf("%s %s on %s", o.op.Action, o.op.Resource.Name, o.n.name))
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
	restartsAsDependent := t.What == api.TransitionRestart && len(next.After) > 0
	if t.What == api.TransitionMove || t.What == api.TransitionStop || restartsAsDependent {
		return
	}
	line := slices.DeleteFunc(slices.Clone(next.Resources), func(r config.Resource) bool {
		return r.Address && !slices.ContainsFunc(old.Resources, func(x config.Resource) bool { return x.Name == r.Name })
	})
	for _, r := range keptResources(old.Resources, line) {
		if slices.ContainsFunc(ops, func(o *operation) bool { return o.op.Action == api.Stop && o.op.Resource.Name == r.Name }) {
			w.violate("I18", "%s/%s was stopped for a change further on in its line", old.Name, r.Name)
		}
	}
}

// keptResources returns the common prefix of two resource lists. Nothing is kept if a database is to start: its election may choose another node.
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

// edits changes running groups one resource at a time, during the faults and after the cluster has settled.
func (d *generator) edits(seed uint64) {
	d.random = newRandom(seed, 40)
	lines := slices.DeleteFunc(slices.Clone(d.script.Setup), func(line string) bool { return !strings.HasPrefix(line, "group ") })
	at := 5*time.Second + d.upTo(d.script.Length-5*time.Second)
	for range pick(d, 0, 0, 0, 1, 2, 4) {
		d.set++
		n := pick(d, d.workers...)
		d.edit(at, lines)
		d.add(at, "apply %s", pick(d, d.nodes...))
		soon := at + d.upTo(pick(d, 20*time.Millisecond, time.Second))
		switch d.random.IntN(6) {
		case 0:
			d.isolateAround(at)
		case 1:
			d.add(soon, "cut %s", n)
			d.add(soon+d.faultDuration(), "heal %s", n)
		case 2:
			d.add(soon, "kill %s", n)
			d.add(soon+pick(d, 10*time.Millisecond, d.faultDuration()), "restart %s", n)
		}
		at = min(pick(d, soon, at+d.faultDuration()), d.script.Length)
	}
	if d.chance(0.7) || d.ended() {
		return
	}
	at = slices.MaxFunc(d.script.Actions, func(a, b Action) int { return cmp.Compare(a.At, b.At) }).At
	at = max(at, d.script.Length) + time.Millisecond
	d.set++
	d.add(at, "settle")
	for range 1 + d.random.IntN(4) {
		d.edit(at, lines)
		d.add(at, "change %s", pick(d, d.nodes...))
	}
}

// edit changes one of the lines, which are group commands, and puts it into the operator's file.
func (d *generator) edit(at time.Duration, lines []string) {
	k := d.random.IntN(len(lines))
	parts := strings.SplitN(lines[k], "\"", 3)
	node, rest, _ := strings.Cut(parts[1], " ")
	words := strings.Fields(rest)
	i := d.random.IntN(len(words))
	j := d.random.IntN(len(words) + 1)
	number := len(d.script.Actions)
	address := fmt.Sprintf("10.9.%d.%d", number/250, number%250+1)
	service := fmt.Sprintf("service%d", number)
	switch d.random.IntN(8) {
	case 0, 1:
		words = slices.Insert(words, j, address)
	case 2:
		words = slices.Insert(words, j, service)
	case 3:
		words[i] = pick(d, address, service)
	case 4:
		if len(words) > 1 {
			words = slices.Delete(words, i, i+1)
		}
	case 5:
		j = max(i-1, 0)
		words[i], words[j] = words[j], words[i]
	case 6:
		if !strings.Contains(words[i], ".") && !strings.HasPrefix(words[i], "ipvs") {
			words[i] += "::more"
		}
	default:
		node = pick(d, d.workers...)
		parts[2] += pick(d, " start=6s", " monitor=7s", " limit=4")
	}
	lines[k] = fmt.Sprintf("%s\"%s %s\"%s", parts[0], node, strings.Join(words, " "), parts[2])
	d.add(at, "%s", lines[k])
}
