package health

import (
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// assessCheck rates a failing check by its effect on the groups that need it. A check without effect is
// not reported.
func (a *assessment) assessCheck(c api.CheckStatus) {
	if c.State != api.CheckFailed || !a.status.Quorum {
		return
	}
	level := OK
	var effects []string
	groups := map[string][]string{}
	for _, g := range a.status.Groups {
		i := slices.IndexFunc(g.Needs, func(n config.Need) bool { return n.Check == c.Name })
		if i < 0 || !g.ShouldRun() {
			continue
		}
		l, what := a.checkEffect(g, g.Needs[i], c.Node)
		if l == OK {
			continue
		}
		level = max(level, l)
		if groups[what] == nil {
			effects = append(effects, what)
		}
		groups[what] = append(groups[what], g.Name)
	}
	if level == OK || level == Warn && a.faultyServer(c.Group, c.Node) {
		return
	}

	text := fmt.Sprintf("check %s fails on %s: %s", c.Name, c.Node, c.Reason)
	for _, what := range effects {
		text += fmt.Sprintf("; "+what+" %s", c.Node, strings.Join(groups[what], ", "))
	}
	fix := fmt.Sprintf("fix the cause on %s, and Haven recovers automatically; haven check %s shows every node",
		c.Node, c.Name)
	if g := a.passesOnlyWith(c.Name); g != "" {
		fix += fmt.Sprintf("; it passes only where %s runs: if it tests a service of that group, take it out of needs, "+
			"and write it as check = { … } in [resources.NAME] of that service", g)
	}
	a.problems = append(a.problems, Problem{Level: level, Headline: text, Since: c.Since, Fix: fix})
}

// passesOnlyWith returns a group with services that needs the check, if its owner is the only node
// where the check passes; otherwise "".
func (a *assessment) passesOnlyWith(check string) string {
	var passes []string
	for _, c := range a.status.Checks {
		if c.Name == check && c.State == api.CheckOK {
			passes = append(passes, c.Node)
		}
	}
	for _, g := range a.status.Groups {
		needed := slices.ContainsFunc(g.Needs, func(n config.Need) bool { return n.Check == check })
		if needed && g.HasServices && slices.Equal(passes, []string{g.Owner}) {
			return g.Name
		}
	}
	return ""
}

// checkEffect returns the level and the format of the message for a check that a group needs and
// that fails on node. The level is OK if the group would not run there anyway.
func (a *assessment) checkEffect(g api.GroupStatus, need config.Need, node string) (Level, string) {
	var here api.Reason
	if i := slices.IndexFunc(g.Why, func(w api.Reason) bool { return w.Node == node }); i >= 0 {
		here = g.Why[i]
	}
	runs := g.Owner == node && (g.State == api.GroupRunning || g.State == api.GroupStarting)
	unmanaged, _ := a.unmanagedReason(g)
	forced := g.Moved == node && g.Movable()
	switch {
	case need.Weight > 0 && here.Node != "" && !here.Excludes():
		return Warn, "%s ranks lower for"
	case need.Weight > 0:
		return OK, ""
	case runs && (unmanaged != "" || forced):
		return Warn, "by order %s keeps"
	case runs && !g.Movable():
		return Crit, "%s is the only node left for"
	case runs:
		return Crit, "%s still runs"
	case here.Code == placement.ReasonNeeds:
		return Warn, "%s cannot run"
	}
	return OK, ""
}
