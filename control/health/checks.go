package health

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

var checkFailing = problem.Declare(api.ProblemCheckFailing, problem.Kind{
	Meaning: "A health check is failing on a node, and the groups that need it avoid that node. It is a check in `needs`, or " +
		"that of a service that runs on all nodes.",
	Advice: "Run `haven check NAME` to see the result on each node, and correct the cause. Haven then recovers automatically. " +
		"See [health checks](checks.md).",
	Delay:             problem.AtOnce,
	Hold:              time.Minute,
	EndangersFailover: true,
})

// assessChecks reports the failing checks. A failure that affects no group is not reported.
func (a *assessment) assessChecks() {
	if !a.status.Quorum {
		return
	}
	var failures []checkFailure
	nodes := map[string][]string{} // by check
	worst := map[string]problem.Level{}
	for _, c := range a.status.Checks {
		f := a.rateCheck(c)
		if f.level == problem.OK || f.level == problem.Warn && a.faultyServer(c.Group, c.Node) {
			continue
		}
		failures = append(failures, f)
		worst[c.Name] = max(worst[c.Name], f.level)
		nodes[c.Name] = append(nodes[c.Name], c.Node)
	}
	for _, f := range failures {
		if f.Everywhere != "" {
			f.level = worst[f.Name] // so that the instances of one service share one alert
		}
		a.reportCheck(f, nodes[f.Name])
	}
}

// checkFailure is a check that fails on one node.
type checkFailure struct {
	api.CheckStatus
	level  problem.Level
	impact string
}

// rateCheck rates a check's result by its effect on the groups that need it.
func (a *assessment) rateCheck(c api.CheckStatus) checkFailure {
	f := checkFailure{CheckStatus: c}
	if c.State != api.CheckFailed {
		return f
	}
	var effects []string
	groups := map[string][]string{}
	for _, g := range a.status.Groups {
		i := slices.IndexFunc(g.Needs, func(n config.Need) bool { return n.Check == c.Name })
		if i < 0 || !g.ShouldRun() {
			continue
		}
		level, effect := a.checkEffect(g, g.Needs[i], c.Node)
		if level == problem.OK {
			continue
		}
		f.level = max(f.level, level)
		if groups[effect] == nil {
			effects = append(effects, effect)
		}
		groups[effect] = append(groups[effect], g.Name)
	}
	for _, effect := range effects {
		f.impact = lines(f.impact, fmt.Sprintf(effect, c.Node, abbreviate(groups[effect])))
	}
	return f
}

// reportCheck reports a check on one of the nodes where it fails.
func (a *assessment) reportCheck(f checkFailure, nodes []string) {
	name := f.Name
	p := problem.Problem{
		Code: checkFailing,
		Node: f.Node, Part: name,
		Level:    f.level,
		Headline: headline("check %s is failing on %s", name, abbreviate(nodes)),
		Cause:    f.Reason,
		Output:   f.Output,
		Impact:   f.impact,
		Since:    f.Since,
	}
	p.Fix = lines("correct the cause; Haven then recovers automatically", "to see the result on each node: haven check "+phrase.Shell(name))
	if f.Everywhere != "" {
		p.Fix = instanceFix(f.CheckStatus, p.Fix)
	} else if g := a.passesOnlyWith(name); g != "" {
		p.Fix = lines(p.Fix, fmt.Sprintf("the check passes only where %s is running; if it tests a service of that group, "+
			"remove it from needs, and make it the check of that service in [resources.NAME]", g))
	}
	a.report(p)
}

// instanceFix adds to the general fix for a failing check what applies to a service that runs on all nodes.
func instanceFix(c api.CheckStatus, general string) string {
	unit := phrase.Shell(c.Everywhere)
	switch c.Instance {
	case api.InstanceRestarting:
		return lines("wait: the service is being started or restarted", "if that hangs, "+runOn(c.Node, "systemctl status "+unit))
	case api.InstanceDown:
		// The service may also hang since the start that has followed its end.
		return lines(general, "for details, "+runOn(c.Node, "systemctl status "+unit),
			"if the service is active, but hangs, "+runOn(c.Node, "systemctl restart "+unit))
	}
	return lines(general, "if the service hangs, "+runOn(c.Node, "systemctl restart "+unit))
}

// instanceDelay returns how long the failing check of a service that runs on all nodes waits for its alert, or 0 for any
// other problem. A restart is planned work. A fault waits until all nodes that have it can share the alert.
func instanceDelay(s *api.Status, p problem.Problem) time.Duration {
	if p.Code != checkFailing {
		return 0
	}
	i := slices.IndexFunc(s.Checks, func(c api.CheckStatus) bool { return c.Name == p.Part && c.Node == p.Node })
	switch {
	case i < 0 || s.Checks[i].Everywhere == "":
		return 0
	case s.Checks[i].Instance == api.InstanceRestarting:
		return plannedDelay
	}
	return problem.CritDelay
}

// reportUnhealthy reports a resource that keeps running although its check fails. The problem belongs to no node, so
// that there is only one incident while the group is tried on one node after the other. The problem has the usual
// delay, so that a fault which a restart or a move cures pages nobody.
func (a *assessment) reportUnhealthy(g api.GroupStatus, r api.ResourceStatus) {
	p := problem.Problem{
		Code:     resourceDegraded,
		Resource: r.Name, Part: "check",
		Level:    problem.Crit,
		Headline: headline("the check of %s/%s is failing on %s", g.Name, r.Name, r.Node),
		Cause:    r.Reason,
		Output:   r.Output,
		Impact:   r.Name + " keeps running, but its clients may be affected",
		Fix:      lines("correct the cause; Haven detects the repair automatically", "to see the result: haven check "+phrase.Shell(g.Name+"/"+r.Name)),
	}
	var tried []string
	for _, f := range g.Failures {
		if f.Resource == r.Name && f.IsPersistent() {
			tried = append(tried, f.Node)
		}
	}
	if len(tried) > 0 {
		p.Impact = r.Name + " keeps running, because starting it again on " + abbreviate(tried) + " has not helped"
		p.Fix = lines(p.Fix, "to try a restart and the other nodes again: haven resource cleanup "+phrase.Shell(g.Name)+"/"+phrase.Shell(r.Name))
	}
	a.report(p)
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
		if g.NeedsCheck(check) && g.HasServices && slices.Equal(passes, []string{g.Owner}) {
			return g.Name
		}
	}
	return ""
}

// checkEffect returns the level and the impact, as a format for the node and the groups, of a check that a group needs
// and that fails on node. The level is OK if the group would not run on that node anyway.
func (a *assessment) checkEffect(g api.GroupStatus, need config.Need, node string) (problem.Level, string) {
	var here api.Reason
	if i := slices.IndexFunc(g.Why, func(w api.Reason) bool { return w.Node == node }); i >= 0 {
		here = g.Why[i]
	}
	runs := g.Owner == node && (g.State == api.GroupRunning || g.State == api.GroupStarting)
	unmanaged, _ := a.unmanagedReason(g)
	forced := g.Moved == node && g.Movable()
	switch {
	case runs && unmanaged == "" && a.isOfService(need.Check):
		return problem.Crit, "%s is running %s, although the service does not work there"
	case need.Weight > 0 && here.Node != "" && !here.Excludes():
		return problem.Warn, "%s is now a less preferred node for %s"
	case need.Weight > 0:
		return problem.OK, ""
	case runs && (unmanaged != "" || forced):
		return problem.Warn, "%s keeps running %s because of an operator's override"
	case runs && !g.Movable():
		return problem.Crit, "%s keeps running %s, because no other node can take over"
	case runs:
		return problem.Crit, "%s is still running %s"
	case here.Code == placement.ReasonNeeds, a.isKeptDownByService(g, need, here):
		return problem.Warn, "%s cannot run %s"
	}
	return problem.OK, ""
}

// isKeptDownByService reports whether a group has no owner, and a node is ruled out by the strict check of a service that
// runs on all nodes. The fix of that check names the restart that may bring the group back.
func (a *assessment) isKeptDownByService(g api.GroupStatus, need config.Need, here api.Reason) bool {
	return g.Owner == "" && here.Code == placement.ReasonStrict && a.isOfService(need.Check)
}

// isOfService reports whether a check is that of a service that runs on all nodes.
func (a *assessment) isOfService(check string) bool {
	return slices.ContainsFunc(a.status.Checks, func(c api.CheckStatus) bool { return c.Name == check && c.Everywhere != "" })
}
