package goal

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/control/health"
	"haven/internal/diag"
	"haven/internal/phrase"
)

// Activity follows the stops and starts of groups while a command waits, and measures their downtime as the
// history does. The zero value is ready for use. It is not safe for concurrent use.
type Activity struct {
	outages  health.Outages
	groups   map[string]*groupActivity
	resets   []string // the nodes whose reset has been announced
	latest   api.Status
	latestAt time.Time
}

// groupActivity is what has been seen of one group.
type groupActivity struct {
	last     api.GroupStatus
	changed  bool
	updated  bool // the group has got a new definition in place
	downtime time.Duration
	atMost   bool // downtime is an upper bound: no status fell between a stop and the start
}

// Observe takes the next status with its time, and returns a line for each stop and start that has begun
// since the one before, and one for each node that is about to be reset. The first status must be from before the command.
func (a *Activity) Observe(s api.Status, at time.Time) (steps, resets []string) {
	notices := a.outages.Observe(&s, at, math.MaxInt64)
	if a.groups == nil {
		a.groups = map[string]*groupActivity{}
	}
	for _, g := range s.Groups {
		resets = append(resets, a.observeResets(g)...)
		x := a.groups[g.Name]
		if x == nil {
			a.groups[g.Name] = &groupActivity{last: g}
			continue
		}
		sameOwner := g.Owner == x.last.Owner
		switch {
		case sameOwner && g.Grant == x.last.Grant:
		case updatedInPlace(x.last, g):
			steps = append(steps, x.observeUpdate(g)...)
			x.changed = true
		case sameOwner && g.Kept:
		default:
			steps = append(steps, x.observeGrant(s, g, at.Sub(a.latestAt))...)
			x.changed = true
		}
		x.last = g
	}
	for _, n := range notices {
		if n.Kind == api.NoticeUp && n.Since > 0 {
			a.groups[n.Group].downtime += time.Duration(n.Timestamp-n.Since) * time.Millisecond
		}
	}
	a.latest = s
	a.latestAt = at
	return steps, resets
}

// observeResets announces the reset of a node at once, because the command may be running on that node.
func (a *Activity) observeResets(g api.GroupStatus) (steps []string) {
	for _, w := range g.Why {
		if w.Code == placement.ReasonResetting && !slices.Contains(a.resets, w.Node) {
			a.resets = append(a.resets, w.Node)
			steps = append(steps, w.Text+"; all groups of that node fail over afterwards")
		}
	}
	return steps
}

// updatedInPlace reports whether a new grant only gives the owner the group's new definition.
func updatedInPlace(before, after api.GroupStatus) bool {
	outdated := before.HasReason(placement.ReasonOldLine) || after.HasReason(placement.ReasonOldLine)
	sameOwner := after.Owner != "" && after.Owner == before.Owner
	return sameOwner && (outdated || before.Line != after.Line)
}

// observeUpdate returns one step for an update in place, although that takes several grants.
func (x *groupActivity) observeUpdate(g api.GroupStatus) (steps []string) {
	if x.updated {
		return nil
	}
	x.updated = true
	return []string{fmt.Sprintf("updating %s on %s", g.Name, g.Owner)}
}

// observeGrant returns the steps of a release, a grant or both. elapsed is the time since the previous status.
func (x *groupActivity) observeGrant(s api.Status, g api.GroupStatus, elapsed time.Duration) (steps []string) {
	if s.IsPresent(x.last.Owner) {
		steps = append(steps, fmt.Sprintf("stopping %s on %s", g.Name, x.last.Owner))
	}
	if g.Kept || !s.IsPresent(g.Owner) {
		return steps
	}
	steps = append(steps, fmt.Sprintf("starting %s on %s", g.Name, g.Owner))
	if x.last.State == api.GroupRunning && g.State == api.GroupRunning {
		x.downtime += elapsed
		x.atMost = true
	}
	return steps
}

// Outcomes returns the newest state of each group that has been stopped or started.
func (a *Activity) Outcomes() (outcomes []api.GroupOutcome) {
	for _, g := range a.latest.Groups {
		x := a.groups[g.Name]
		if !x.changed {
			continue
		}
		outcome := api.GroupOutcome{Group: g.Name, Text: describeGroup(g) + a.Remarks(g.Name)}
		if StateOf(g) == api.GroupRunning {
			outcome.Node = g.Owner
			outcome.Downtime = x.downtime.Milliseconds()
		}
		outcomes = append(outcomes, outcome)
	}
	return outcomes
}

// Remarks returns clauses about a group that has been started and is running: its downtime, and the checks that the
// group needs and that fail on its node. Each clause begins with a semicolon.
func (a *Activity) Remarks(group string) string {
	x := a.groups[group]
	if x == nil || !x.changed || StateOf(x.last) != api.GroupRunning {
		return ""
	}
	text := cmp.Or(recoveryRemark(x.last), serviceRemark(a.latest, x.last))
	switch {
	case text != "": // the downtime has not ended
	case x.downtime > 0 && x.atMost:
		text = "; downtime at most " + phrase.Duration(x.downtime)
	case x.downtime > 0:
		text = "; downtime " + phrase.Duration(x.downtime)
	}
	for _, need := range x.last.Needs {
		failsThere := func(c api.CheckStatus) bool {
			return c.Name == need.Check && c.Node == x.last.Owner && c.State == api.CheckFailed && c.Everywhere == ""
		}
		if slices.ContainsFunc(a.latest.Checks, failsThere) {
			text += fmt.Sprintf("; check %s is failing on %s", need.Check, x.last.Owner)
		}
	}
	return text
}

// recoveryRemark returns a clause about what the clients of a running group must still wait for, or "".
func recoveryRemark(x api.GroupStatus) string {
	if r, ok := x.Recovery(); ok {
		return "; " + r.Recovering
	}
	return ""
}

// serviceRemark returns a clause about a service that runs on all nodes, if its check has not passed on the group's
// owner. Otherwise it returns "".
func serviceRemark(s api.Status, g api.GroupStatus) string {
	for _, c := range s.Checks {
		if g.NeedsCheck(c.Name) && c.Everywhere != "" && c.Node == g.Owner && c.State != api.CheckOK {
			return fmt.Sprintf("; %s does not pass its check there, so clients may not be served", c.Name)
		}
	}
	return ""
}

// progressRemark returns a clause about how far a long start has come, or "".
func progressRemark(x api.GroupStatus) string {
	for _, r := range x.Resources {
		if r.Progress != "" {
			return "; " + r.Progress
		}
	}
	return ""
}

// ShowsProgress reports whether the newest status has a start that goes on for as long as it makes progress.
func (a *Activity) ShowsProgress() bool {
	return slices.ContainsFunc(a.latest.Groups, func(g api.GroupStatus) bool { return progressRemark(g) != "" })
}

// unhealthyRemark returns a clause for each resource of a group that is running although its check fails.
func unhealthyRemark(x api.GroupStatus) (text string) {
	for _, r := range x.Resources {
		if r.IsUnhealthy() {
			text += fmt.Sprintf("; the check of %s is failing on %s", r.Name, x.Owner)
		}
	}
	return text
}

// describeGroup returns a sentence about the state of a group, with the operations that are in progress or the reasons
// why the group is not running.
func describeGroup(x api.GroupStatus) string {
	if names, node := operationsOf(x); len(names) > 0 {
		return fmt.Sprintf("%s is %s%s (%s)%s", x.Name, x.State, phrase.On(node), strings.Join(names, ", "), progressRemark(x))
	}
	if r, found := deadResource(x); found {
		return fmt.Sprintf("%s is DOWN%s: %s: %s", x.Name, phrase.On(x.Owner), r.Name, diag.Join(r.Reason, r.Output))
	}
	switch {
	case staysRunning(x):
		return x.Name + " is running" + phrase.On(x.Owner) + unhealthyRemark(x) + stoppedRemark(x)
	case health.SwitchoverWait(x) != "":
		return health.DescribeSwitchover(x)
	case x.State == api.GroupRunning:
		return x.Name + " is about to stop" + phrase.On(x.Owner) + health.ReasonSuffix(x)
	case x.State == api.GroupStopped && !x.ShouldRun():
		return x.Name + " is stopped"
	case x.IsExcludedEverywhere(), x.Owner == "" && x.HasReason(placement.ReasonWaitingAfter):
		return x.Name + " is DOWN" + health.ReasonSuffix(x)
	}
	return fmt.Sprintf("%s is %s%s%s", x.Name, x.State, phrase.On(x.Owner), health.ReasonSuffix(x))
}

// maxOperations limits the resources that a line names, because a group's addresses all start at once.
const maxOperations = 3

// operationsOf returns the first resources of a group that are being started or stopped, and their node.
func operationsOf(x api.GroupStatus) (names []string, node string) {
	for _, r := range x.Resources {
		inProgress := r.State == api.ResourceStarting || r.State == api.ResourceStopping
		if inProgress && len(names) < maxOperations {
			names = append(names, r.Name)
			node = r.Node
		}
	}
	return names, node
}
