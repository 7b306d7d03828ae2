package health

import (
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// The status is not OK while the line "failover:" of a group with several nodes says that the group would not survive
// the loss of one. So that one fault makes one problem, and needs one acknowledgement, the group gets a problem of its
// own only if no other problem is the cause.

// plannedWorkDelay is how long planned work may last before it is alerted.
const plannedWorkDelay = 4 * time.Hour

var (
	noFailover = problem.Declare("group-no-failover", problem.Kind{
		Meaning: "A group is running, but it would not fail over if its node failed, or would fail over only with the help of an " +
			"operator.",
		Advice:            "Run `haven what-if NODE down` to see why, and follow the fix that `haven status` shows.",
		EndangersFailover: true,
	})
	failoverSuspended = problem.Declare("failover-suspended", problem.Kind{
		Meaning: "A running group cannot fail over because of planned work: a standby, a reboot, a ban, a maintenance, or " +
			"because the group is unmanaged.",
		Advice: "When the work is done, run the command that the status shows. If it is meant to last, acknowledge the problem.",
		Delay:  plannedWorkDelay,
	})
)

const acknowledgeIfIntended = "or, if that is meant to last, acknowledge this problem; see haven problem ack --help"

// assessFailovers reports the running groups that cannot fail over. It must run after the problems that may be the cause.
func (a *assessment) assessFailovers() {
	stranded := findStranded(a.status)
	for _, o := range ActiveOverrides(a.status) {
		a.assessPlannedWork(o, stranded)
	}

	explained := map[string]bool{}
	for _, p := range a.problems {
		for _, name := range stranded.causedBy(p) {
			explained[name] = true
		}
	}
	for _, g := range stranded.groups {
		if expectsFailover(g) && !explained[g.Name] {
			a.report(a.lackOfFailover(*g))
		}
	}
}

// expectsFailover reports whether a group has another node that ought to be ready for it. A strict check lets a group
// follow the leader that another program elects, and so fails on a healthy standby too.
func expectsFailover(g *api.GroupStatus) bool {
	return slices.ContainsFunc(g.Why, func(w api.Reason) bool {
		return w.Node != "" && w.Node != g.Owner && w.Code != placement.ReasonStrict
	})
}

// assessPlannedWork reports an override that keeps groups from failing over.
func (a *assessment) assessPlannedWork(o ActiveOverride, stranded strandedGroups) {
	suspending := []api.Verb{api.RequestStandby, api.RequestReboot, api.RequestBan, api.RequestMaintenance, api.RequestUnmanage}
	if !slices.Contains(suspending, o.Verb) || o.Automatic { // a script's standby is a fault, and reported already
		return
	}
	p := problem.Problem{
		Code:    failoverSuspended,
		Subject: o.Subject,
		Level:   problem.Warn,
		Cause:   o.Text,
		Fix:     lines("to undo that: "+o.Undo, acknowledgeIfIntended),
		Since:   o.Timestamp,
	}
	p.Part = string(o.Verb)
	names := stranded.causedBy(p)
	if len(names) == 0 {
		return
	}
	p.Headline = headline("%s cannot fail over", abbreviate(names))
	if p.Group != "" && len(names) == 1 {
		p.Plural = "cannot fail over"
	}
	a.report(p)
}

// lackOfFailover returns the problem of a group that cannot fail over for a cause that is not reported elsewhere.
func (a *assessment) lackOfFailover(g api.GroupStatus) problem.Problem {
	p := problem.Problem{
		Code:     noFailover,
		Group:    g.Name,
		Level:    problem.Warn,
		Headline: headline("%s cannot fail over", g.Name),
		Plural:   "cannot fail over",
		Cause:    g.Stranded,
	}
	i := slices.IndexFunc(g.Why, func(w api.Reason) bool {
		return w.Code == placement.ReasonNoWatchdog || isDataReason(w)
	})
	switch {
	case i < 0 && g.ManualFailover:
		p.Part = "manual"
		p.Headline = headline("%s would not fail over automatically", g.Name)
		p.Plural = "would not fail over automatically"
		p.Cause, p.Fix = a.explainManualFailover(g)
	case i < 0:
		p.Part = "placement"
		p.Fix = lines("correct the cause; for details: haven status --why "+phrase.Shell(g.Name), acknowledgeIfIntended)
	case g.Why[i].Code == placement.ReasonNoWatchdog:
		p.Part = "watchdog"
		p.Fix = runOn(g.Why[i].Node, "haven doctor")
	case g.Database == nil:
		p.Fix = runOn(g.Why[i].Node, detailsCommand(g))
	default:
		p.Fix = "haven database " + phrase.Shell(g.Name)
	}
	return p
}

// strandedGroups are the running groups of a status that would not survive the loss of some node.
type strandedGroups struct {
	groups     []*api.GroupStatus
	named      map[string]*api.GroupStatus
	dependents map[string][]string // by group: those that start after it
	isFragile  bool                // the quorum tolerates no further failure
}

func findStranded(s api.Status) strandedGroups {
	x := strandedGroups{named: map[string]*api.GroupStatus{}, dependents: map[string][]string{}, isFragile: s.FailureTolerance == 0}
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Stranded == "" || g.State != api.GroupRunning || !g.ShouldRun() {
			continue
		}
		x.groups = append(x.groups, g)
		x.named[g.Name] = g
		for _, prerequisite := range g.After {
			x.dependents[prerequisite] = append(x.dependents[prerequisite], g.Name)
		}
	}
	return x
}

// causedBy names the groups that a problem keeps from failing over, followed by the groups that depend on those.
func (x strandedGroups) causedBy(p problem.Problem) (names []string) {
	if p.Code != failoverSuspended && p.Code != standbyByScript && !mayCause(p.Code, noFailover) {
		return nil
	}
	candidates := x.groups
	if p.Group != "" {
		candidates = nil
		if g := x.named[p.Group]; g != nil {
			candidates = append(candidates, g)
		}
	}
	for _, g := range candidates {
		if x.isCause(p, g) {
			names = append(names, g.Name)
		}
	}
	return append(names, config.Reachable(func(name string) []string { return x.dependents[name] }, names...)...)
}

// isCause reports whether a problem of a group, of a node or of the cluster is why that group cannot fail over. If a node
// is to blame, the group's placement must agree, so that an acknowledged problem does not hide an unrelated one.
func (x strandedGroups) isCause(p problem.Problem, g *api.GroupStatus) bool {
	isOverride := p.Code == failoverSuspended || p.Code == standbyByScript
	costsVote := slices.Contains(absence, p.Code) || slices.Contains(unreachable, p.Code) || p.Code == diskFault
	switch {
	case p.Node == "", costsVote && x.isFragile:
		return true
	case isOverride && p.Node == g.Owner:
		return p.Part == string(api.RequestMaintenance)
	}
	overridden := []placement.ReasonCode{placement.ReasonStandby, placement.ReasonBanned, placement.ReasonMaintenance}
	return !g.Movable() && slices.ContainsFunc(g.Why, func(w api.Reason) bool {
		return w.Node == p.Node && w.Excludes() && slices.Contains(overridden, w.Code) == isOverride
	})
}

// GroupsWithoutFailover names the running groups that would not survive the loss of some node, or returns "".
func GroupsWithoutFailover(s api.Status) string {
	var names []string
	for _, g := range s.Groups {
		if g.Stranded != "" {
			names = append(names, g.Name)
		}
	}
	if len(names) > maxListed {
		return phrase.Count(len(names), "group")
	}
	return strings.Join(names, ", ")
}
