package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// parseApart parses the value of apart=db,mail:5.
func parseApart(value string) (all []config.Apart, err error) {
	for _, word := range strings.Split(value, ",") {
		name, weight, soft := strings.Cut(word, ":")
		a := config.Apart{Group: name}
		if soft {
			a.Weight, err = strconv.Atoi(weight)
			if err != nil {
				return nil, err
			}
		}
		all = append(all, a)
	}
	return all, nil
}

// areApart reports whether two groups have an anti-affinity, and whether it is mandatory (has no weight).
func areApart(c *config.Cluster, a, b string) (found, hard bool) {
	for _, g := range c.Groups {
		for _, x := range g.Apart {
			forward := g.Name == a && x.Group == b
			backward := g.Name == b && x.Group == a
			if forward || backward {
				found = true
				hard = hard || x.Weight == 0
			}
		}
	}
	return found, hard
}

func mustBeApart(c *config.Cluster, a, b string) bool {
	_, hard := areApart(c, a, b)
	return hard
}

// hasHardAntiAffinity reports whether some group must be apart from this one.
func hasHardAntiAffinity(c *config.Cluster, group string) bool {
	return slices.ContainsFunc(c.Groups, func(g config.Group) bool { return mustBeApart(c, group, g.Name) })
}

// ---- I23

// checkApart checks a start against the configuration that its node knows. A resource that runs
// without the daemon's knowledge does not count.
func (r *rules) checkApart(o *operation) {
	for _, p := range o.n.resources {
		if p.knownPresent() && p.group != o.op.Group && mustBeApart(o.n.activeConfig(), o.op.Group, p.group) {
			r.w.violate("I23", "%s starts %s/%s beside %s", o.n.name, o.op.Group, o.op.Resource.Name, p.key)
			return
		}
	}
}

// mayBeDisplaced reports whether g may have to move because of a group that is linked to it by anti-affinities.
func (r *rules) mayBeDisplaced(inForce *config.Cluster, g *groupState) bool {
	w := r.w
	set := []string{g.name}
	for i := 0; i < len(set); i++ {
		for _, name := range r.groupNames() {
			now, _ := areApart(inForce, set[i], name)
			next, _ := areApart(&w.file, set[i], name)
			if (now || next) && !slices.Contains(set, name) {
				set = append(set, name)
			}
		}
	}
	if len(set) == 1 {
		return false
	}
	return !r.faultFreeFor(lookback) || slices.ContainsFunc(set, r.placementMayChange)
}

// placementMayChange reports whether anything has happened that may move the group.
func (r *rules) placementMayChange(group string) bool {
	g := r.group(group)
	if g.version != 1 || g.def.AutoFailback {
		return true
	}
	return slices.ContainsFunc(r.w.nodes, func(n *node) bool {
		if !n.upFor(lookback) || n.hasFault(&g.def) || len(g.failedAt) > 0 {
			return true
		}
		needsChanged := len(g.def.Needs) > 0 && n.failingChangedAt > 0
		return needsChanged || r.w.recent(n.repairedAt, lookback) || r.stopExpected(n, g)
	})
}

// checkApartSettled checks that no two groups that must be apart have one owner.
func (w *World) checkApartSettled(s *api.Status) *Violation {
	file := w.activeConfigOf(s)
	for i, a := range s.Groups {
		for _, b := range s.Groups[:i] {
			if a.Owner != "" && a.Owner == b.Owner && mustBeApart(file, a.Name, b.Name) {
				text := fmt.Sprintf("%s and %s are both on %s", b.Name, a.Name, a.Owner)
				return &Violation{Rule: "I23", At: w.now, Text: text}
			}
		}
	}
	return nil
}

func (w *World) activeConfigOf(s *api.Status) *config.Cluster {
	if c, ok := w.ops.configs[s.Digest]; ok {
		return &c
	}
	return &w.file
}

// isDisplaced reports whether the groups listed before this one leave no node for it. It tries every arrangement.
func (w *World) isDisplaced(s *api.Status, group string) bool {
	file := w.activeConfigOf(s)
	if !hasHardAntiAffinity(file, group) {
		return false
	}
	var names []string
	var nodes [][]string
	var fits func(at []string) bool
	fits = func(at []string) bool {
		i := len(at)
		return i == len(names) || slices.ContainsFunc(nodes[i], func(node string) bool {
			for j, other := range at {
				if other == node && mustBeApart(file, names[i], names[j]) {
					return false
				}
			}
			return fits(append(slices.Clip(at), node))
		})
	}
	admits := func(name string, on []string) bool {
		names = append(names, name)
		nodes = append(nodes, on)
		if fits(nil) {
			return true
		}
		names = names[:len(names)-1]
		nodes = nodes[:len(nodes)-1]
		return false
	}
	for _, gs := range s.Groups {
		def, _ := file.Group(gs.Name)
		_, eligible := w.locate(s, &gs, def)
		held := slices.DeleteFunc(slices.Clone(eligible), func(n string) bool { return n != gs.Moved })
		down := !gs.Wanted || !w.prerequisitesRun(&def) || hasReason(&gs, placement.ReasonHalted)
		runs := !down && (admits(gs.Name, held) || admits(gs.Name, eligible))
		if gs.Name == group {
			return !runs && !down
		}
	}
	return false
}

// ---- I24

// checkStrictStart checks a start against the results that its daemon has.
func (r *rules) checkStrictStart(o *operation) {
	def, _ := o.n.activeConfig().Group(o.op.Group)
	for _, need := range def.Needs {
		check, _ := o.n.activeConfig().ServiceCheck(need.Check)
		if need.Strict && check.AppliesTo(o.n.name) && !o.n.daemon.checkResults[need.Check] {
			r.w.violate("I24", "%s starts %s/%s, but check %s has not passed there", o.n.name, def.Name, o.op.Resource.Name, need.Check)
		}
	}
}

// watchStrict checks that a group stops within limit where a strict check fails.
func (r *rules) watchStrict(def *config.Group, limit time.Duration) {
	w := r.w
	wrong := slices.ContainsFunc(w.nodes, func(n *node) bool {
		fails := slices.ContainsFunc(def.Needs, func(need config.Need) bool { return need.Strict && n.failing[need.Check] })
		return fails && n.upFor(limit) && n.runs(def) && !n.hasFault(def)
	})
	if wrong {
		_, g := r.statusIfShouldRun(def)
		running := g != nil && g.State == api.GroupRunning
		wrong = running && r.faultFreeFor(limit+2*r.graceWithDrift()) && !hasReason(g, placement.ReasonFrozen)
	}
	lasts := w.trueFor(&r.group(def.Name).strictUnmetSince, wrong)
	if lasts > limit {
		w.violate("I24", "%s has run for %s where a strict check fails", def.Name, lasts)
	}
}

// dropApart removes the anti-affinities with groups that are no longer in the operator's file.
func (w *World) dropApart() {
	for i, g := range w.file.Groups {
		gone := func(a config.Apart) bool { _, there := w.file.Group(a.Group); return !there }
		if w.started() && slices.ContainsFunc(g.Apart, gone) {
			w.file.Groups[i].Apart = slices.DeleteFunc(slices.Clone(g.Apart), gone)
		}
	}
}

// antiAffinities keeps some groups apart, from the beginning or by a later configuration, and makes some needs strict.
func (d *generator) antiAffinities(seed uint64) {
	d.random = newRandom(seed, 71)
	some := d.chance(0.5)
	strict := d.chance(0.3)
	var earlier []string
	hard := 0
	for i, line := range d.script.Setup {
		if !strings.HasPrefix(line, "group ") {
			continue
		}
		if strict && d.chance(0.7) {
			d.script.Setup[i] = strings.Replace(line, "needs=proxy", "needs=proxy:strict", 1)
		}
		var from []string
		for _, other := range earlier {
			switch {
			case !some || d.chance(0.2):
			case d.chance(0.3) || hard == 2 && len(d.workers) == 2:
				// A third mandatory one would not fit on two nodes, and the file would be rejected.
				from = append(from, other+pick(d, ":3", ":10"))
			default:
				from = append(from, other)
				hard++
			}
		}
		name := strings.Fields(line)[1]
		earlier = append(earlier, name)
		if len(from) > 0 {
			d.keptApart = true
			d.addToMost(i, name, " apart="+strings.Join(from, ","))
		}
	}
}

// addToMost adds an option to most definitions of a group: that in a line of the setup, and the later ones.
func (d *generator) addToMost(line int, group, option string) {
	if d.chance(0.85) {
		d.script.Setup[line] += option
	}
	for i, a := range d.script.Actions {
		if strings.HasPrefix(a.Line, "group "+group+" ") && d.chance(0.8) {
			d.script.Actions[i].Line += option
		}
	}
}
