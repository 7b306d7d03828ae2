package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

var (
	groupDown = problem.Declare("group-down", problem.Kind{
		Meaning: "A group should be running, but it is down, or Haven does not know whether it is running.",
		Advice: "Read the cause in `haven status`. `haven status --why` lists for each node why the group is not running there. " +
			"If the group is partly down, Haven retries the failing resource, and from time to time tries another node.",
		Hold: 5 * time.Second,
	})
	groupBlocked = problem.Declare("group-blocked", problem.Kind{
		Meaning: "A resource has failed and may still be active, usually because it could not be stopped. To keep it from running " +
			"twice, Haven does not start its group on any other node.",
		Advice: "Correct the cause; Haven retries a failed stop automatically. Run `haven resource cleanup GROUP` only after you " +
			"have verified that all resources of the group have stopped.",
		Hold: 5 * time.Second,
	})
	groupChanging = problem.Declare("group-changing", problem.Kind{
		Meaning: "A group is being started, stopped or moved as planned, and not because of a fault.",
		Advice:  "Wait. If the change takes long, `haven status` shows what the group is waiting for.",
		Delay:   plannedDelay,
		Hold:    shortHold,
	})
	resourceFailed = problem.Declare(api.ProblemResourceFailed, problem.Kind{
		Meaning: "A resource has failed on a node. Haven keeps counting the failure until you clean it up, or until " +
			"`failure_timeout` has passed.",
		Advice:            "Correct the cause that `haven status` shows. Then run `haven resource cleanup GROUP/RESOURCE`.",
		Delay:             3 * time.Second,
		Hold:              shortHold,
		EndangersFailover: true,
	})
	resourceDegraded = problem.Declare("resource-degraded", problem.Kind{
		Meaning: "A resource is running, but has a fault or a failing health check. Haven leaves the resource running, because a " +
			"restart or a move would not help, or has not helped.",
		Advice: "Correct the cause that `haven status` shows. If a health check fails on all nodes, look for a cause that they " +
			"share, such as a backend that is down or a wrong check.",
	})
	resourceRecovering = problem.Declare("resource-recovering", problem.Kind{
		Meaning: "A resource has started, but some requests of its clients still have to wait, for example during the grace period " +
			"of an NFS server.",
		Advice: "Wait. The problem clears when the resource has finished its recovery.",
		Delay:  plannedDelay,
		Hold:   shortHold,
	})
	notRecovering = problem.Declare("group-not-recovering", problem.Kind{
		Meaning: "A group has a fault, but Haven does not restart or move it, because the group is unmanaged, or the group, its " +
			"node or the cluster is in maintenance.",
		Advice: "Repair the group yourself, or let Haven manage it again with the command that the status shows. See [maintenance " +
			"mode](../how-to/maintenance.md).",
	})
	activeElsewhere = problem.Declare("group-active-elsewhere", problem.Kind{
		Meaning: "Resources of a group are running on a node that does not own the group.",
		Advice: "Normally nothing, because Haven stops these resources. If the group is in maintenance or unmanaged, Haven leaves " +
			"them running until you end that mode.",
	})
	mayStillRun = problem.Declare("group-may-still-run", problem.Kind{
		Meaning: "A node that ran a group does not respond, and may still be running the group.",
		Advice: "Restore contact with the node, so that Haven can stop the group there. Only if you have verified that the node " +
			"is powered off, run `haven node confirm-fenced NODE`.",
	})
	dataDiverged = problem.Declare("data-diverged", problem.Kind{
		Meaning: "During a split brain, two nodes wrote to their copies of a group's data. Haven has kept one copy, and the other " +
			"node has writes that this copy lacks.",
		Advice: "Save the data that you need from the node that the problem names, and only then discard its copy. For DRBD, see " +
			"[repairing a DRBD volume](../how-to/drbd.md).",
	})
	changePending = problem.Declare("group-change-pending", problem.Kind{
		Meaning: "The resource list of a group has changed, but the group is still running with the previous list, because Haven " +
			"is waiting for a node.",
		Advice: "If the problem persists, run `haven status --why` to see which node Haven is waiting for.",
	})
	cannotRun = problem.Declare("group-cannot-run", problem.Kind{
		Meaning:           "A node cannot run a group, because it lacks a program, a network interface or a device that the group needs.",
		Advice:            "Add what is missing on that node. Haven detects the change automatically.",
		EndangersFailover: true,
	})
	noCarrier = problem.Declare(api.ProblemNoLink, problem.Kind{
		Meaning:           "The virtual IPs of a group would not work on a node, for example because the network interface has no carrier.",
		Advice:            "Check the cable and the switch port of that node. `ip link` shows the state of the interface.",
		EndangersFailover: true,
	})
)

func (a *assessment) assessGroup(g api.GroupStatus) {
	a.assessDiverged(g)
	a.assessMismatches(g)
	a.assessDoubleMounts(g)
	a.assessInterference(g)
	a.assessUnconfirmedHosts(g)
	if waits := a.assessStuckDisks(g); waits {
		return
	}
	if g.WaitsForData && g.State == api.GroupRunning {
		a.reportUnreachableData(g)
		return
	}
	unmanaged, undo := a.unmanagedReason(g)
	if unmanaged == "" && a.unadopted(g) {
		return
	}
	a.assessStrayResources(g, unmanaged, undo)
	a.assessDatabase(g)
	if unmanaged != "" {
		a.assessUnmanagedFailures(g, unmanaged, undo)
		return
	}
	if owner, _ := a.status.FindNode(g.Owner); owner.DaemonRestarting && !owner.IsPresent() {
		return // nothing is known of the group, and the node's problem says why
	}
	a.assessBlockingDependent(g)
	a.assessSwitchover(g)
	switch {
	case g.State == api.GroupBlocked && a.fencingOf(g.BlockedOn()) != nil:
		// The block is reported as a problem of the node, because fencing the node ends the block.
	case g.State == api.GroupBlocked:
		a.assessBlocked(g)
	case g.State == api.GroupFailed:
		a.assessFailed(g)
	case !g.ShouldRun():
	case g.State == api.GroupRunning:
		a.assessMissingRequirements(g)
		a.assessDegraded(g)
		a.assessSlowReplica(g)
		a.assessWatchdogDelay(g)
	case g.State == api.GroupStarting || g.State == api.GroupStopping && !a.awaitsStopInMaintenance(g):
		a.assessTransition(g)
	case NotFormed(a.status), !a.status.Quorum:
		// The missing quorum is reported already.
	default:
		a.assessNotRunning(g)
	}
}

// awaitsStopInMaintenance reports whether a group without an owner waits for its stop on a node in maintenance. That
// node reports the group as stopping, but stops nothing until an operator steps in.
func (a *assessment) awaitsStopInMaintenance(g api.GroupStatus) bool {
	return g.Owner == "" && slices.ContainsFunc(g.Why, func(w api.Reason) bool {
		n, _ := a.status.FindNode(w.Node)
		return w.Code == placement.ReasonWaitingStop && n.Maintenance
	})
}

func (a *assessment) assessBlocked(g api.GroupStatus) {
	cause := causeOf(g)
	for _, w := range g.Why {
		if w.Code == placement.ReasonNotFenced {
			cause = lines(cause, w.Text)
		}
	}
	a.report(problem.Problem{
		Code:     groupBlocked,
		Level:    problem.Crit,
		Headline: headline("%s is BLOCKED%s", g.Name, phrase.On(g.BlockedOn())),
		Plural:   "are BLOCKED" + phrase.On(g.BlockedOn()),
		Cause:    cause,
		Output:   outputOf(g),
		Impact:   "a resource may still be active, so no other node may start the group",
		Fix: lines("correct the cause; Haven retries a failed stop automatically",
			"or verify that all its resources have stopped, then: haven resource cleanup "+phrase.Shell(g.Name),
			"last resort, if a resource cannot be stopped: reset its machine"),
	})
}

func (a *assessment) assessFailed(g api.GroupStatus) {
	retryMayHelp := slices.ContainsFunc(g.Why, func(w api.Reason) bool { return w.Code == placement.ReasonFailed })
	if !retryMayHelp && slices.ContainsFunc(g.Why, isDataReason) {
		a.assessNotRunning(g)
		return
	}
	fix := "correct the cause, then: haven resource cleanup " + phrase.Shell(g.Name)
	if g.NextRetry > 0 {
		fix = lines(retriesAutomatically, "to retry now: haven resource cleanup "+phrase.Shell(g.Name))
	}
	p := problem.Problem{
		Code:     groupDown,
		Level:    problem.Crit,
		Headline: headline("%s has FAILED%s and is DOWN", g.Name, phrase.On(g.Owner)),
		Plural:   "have FAILED and are DOWN",
		Cause:    causeOf(g),
		Output:   outputOf(g),
		Retry:    g.NextRetry,
		Fix:      fix,
	}
	if running := runningPart(g); g.NextRetry > 0 && len(running) > 0 {
		p.Headline = headline("%s has FAILED%s and is partly DOWN", g.Name, phrase.On(g.Owner))
		p.Plural = "have FAILED and are partly DOWN"
		p.Impact = "still running: " + abbreviate(running)
		p.Fix = lines(retriesAutomatically, "to try the other nodes now, which interrupts the running resources: haven resource cleanup "+phrase.Shell(g.Name))
	}
	a.report(p)
}

// runningPart returns the names of a group's running resources. It returns nil if those are only virtual IPs, because
// nothing answers on them.
func runningPart(g api.GroupStatus) []string {
	var names []string
	hasService := false
	for _, r := range g.Resources {
		if r.State == api.ResourceRunning {
			names = append(names, r.Name)
			hasService = hasService || !config.IsAddressAgent(r.Agent)
		}
	}
	if !hasService {
		return nil
	}
	return names
}

// isRetriedInPlace reports whether the resource that has caused a group's outage has failed on another node too, and is
// being started again where the outage began.
func isRetriedInPlace(g api.GroupStatus) bool {
	failedElsewhere := func(f api.Failure) bool { return f.Resource == g.Outage.Resource && f.Node != g.Owner }
	return g.State == api.GroupStarting && g.Outage.Node == g.Owner && slices.ContainsFunc(g.Failures, failedElsewhere)
}

const retriesAutomatically = "correct the cause; Haven retries automatically"

// assessTransition reports a wanted group that is starting or stopping. That is critical if the transition follows a
// fault, or is slow.
func (a *assessment) assessTransition(g api.GroupStatus) {
	phase := string(g.State) + phrase.On(g.Owner)
	progress, advice := a.progressOf(g)
	o := g.Outage
	if o == nil {
		level := problem.Warn
		if slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool { return r.Since != 0 }) {
			level = problem.Crit // nobody has served the clients for many seconds
		}
		a.report(problem.Problem{
			Code:     groupChanging,
			Level:    level,
			Headline: headline("%s is %s", g.Name, phase),
			Plural:   "are " + phase,
			Cause:    progress,
			Fix:      advice,
		})
		return
	}
	p := problem.Problem{
		Code:     groupDown,
		Level:    problem.Crit,
		Headline: headline("%s is DOWN and is %s", g.Name, phase),
		Plural:   "are DOWN and are " + phase,
	}
	switch {
	case o.Lost:
		p.Cause = "node " + o.Node + " was lost"
	case o.Resource == "":
		p.Cause = "unplanned stop on " + o.Node
	default:
		p.Cause = fmt.Sprintf("%s failed on %s%s", o.Resource, o.Node, detail(o.Reason))
		p.Output = o.Output
		p.Fix = retriesAutomatically
	}
	if running := runningPart(g); len(running) > 0 && isRetriedInPlace(g) {
		p.Headline = headline("%s is partly DOWN and is %s", g.Name, phase)
		p.Plural = "are partly DOWN and are " + phase
		p.Impact = "still running: " + abbreviate(running)
	}
	if progress != "" {
		p.Cause = lines(p.Cause, progress)
		p.Fix = cmp.Or(advice, p.Fix)
	}
	a.report(p)
}

// progressOf says what a group that is starting or stopping has been waiting for, and what an operator can do. Both are
// empty during an ordinary start or stop.
func (a *assessment) progressOf(g api.GroupStatus) (progress, advice string) {
	if recovery := recoveryOf(g); recovery != "" {
		return recovery, recoveryFix(g)
	}
	for _, r := range g.Resources {
		elapsed := r.Elapsed(a.status.Timestamp)
		if elapsed == 0 {
			continue
		}
		progress = fmt.Sprintf("%s has been %s%s for %s", r.Name, r.State, phrase.On(r.Node), phrase.Duration(elapsed))
		if r.Progress != "" {
			return lines(progress, r.Progress), "wait: the start continues as long as it makes progress, and another node would have to begin again"
		}
		advice = "wait: " + r.Name + " is still within its timeout"
		if r.State == api.ResourceStarting && g.Movable() && g.Database == nil {
			advice = lines(advice, "if it hangs, start it on another node: haven resource move "+phrase.Shell(g.Name))
		}
		return progress, advice
	}
	if g.State == api.GroupStarting && g.HasReason(placement.ReasonWaitingStop) {
		for _, p := range mergeReasons(g.Why, placement.ReasonWaitingStop) {
			progress = lines(progress, p.String())
		}
		return progress, AwaitedStopFix(a.status, g)
	}
	return "", ""
}

// assessDegraded reports the faulty and the recovering resources of a running group.
func (a *assessment) assessDegraded(g api.GroupStatus) {
	if r, ok := g.Recovery(); ok {
		a.report(problem.Problem{
			Code:     resourceRecovering,
			Resource: r.Name,
			Level:    problem.Warn,
			Headline: headline("%s/%s is recovering%s", g.Name, r.Name, phrase.On(r.Node)),
			Plural:   "are recovering" + phrase.On(r.Node),
			Cause:    r.Recovering,
		})
	}
	for _, r := range g.Resources {
		if r.IsUnhealthy() {
			a.reportUnhealthy(g, r)
			continue
		}
		if r.Restarting {
			a.reportRestart(g, r)
			continue
		}
		if r.State != api.ResourceFailed && r.Reason == "" {
			continue
		}
		state := "is degraded"
		if r.State == api.ResourceFailed {
			state = "has FAILED"
		}
		subject := problem.Subject{Resource: r.Name}
		if r.Unchecked {
			subject.Part = "unchecked"
		}
		a.report(problem.Problem{
			Code:     resourceDegraded,
			Subject:  subject,
			Level:    problem.Warn,
			Headline: headline("%s/%s "+state+"%s", g.Name, r.Name, phrase.On(r.Node)),
			Plural:   "are degraded" + phrase.On(r.Node),
			Cause:    r.Reason,
			Output:   r.Output,
			Fix:      a.degradedFix(g, r),
		})
	}
}

// reportRestart reports a service that somebody else is restarting. Its clients are not served, but the restart is planned
// work, so it raises an alert only if it does not end.
func (a *assessment) reportRestart(g api.GroupStatus, r api.ResourceStatus) {
	a.report(problem.Problem{
		Code:     groupChanging,
		Resource: r.Name,
		Level:    problem.Crit,
		Headline: headline("%s/%s is DOWN while it restarts%s", g.Name, r.Name, phrase.On(r.Node)),
		Plural:   "are DOWN while they restart" + phrase.On(r.Node),
		Cause:    r.Reason,
		Fix:      lines("wait: Haven interrupts the restart only when it has timed out", "if it hangs: haven resource move "+phrase.Shell(g.Name)),
	})
}

// degradedFix advises a move only where that can help.
func (a *assessment) degradedFix(g api.GroupStatus, r api.ResourceStatus) string {
	if r.DetailsCommand != "" {
		return "for details, on both nodes: " + r.DetailsCommand
	}
	fix := "correct the cause" + phrase.On(r.Node)
	// A move would stall on a node that cannot run the agent.
	n, _ := a.status.FindNode(r.Node)
	if r.FaultsFollow || r.Unchecked || n.HasProblem(api.ProblemShortage) {
		return fix
	}
	return lines(fix, "or move the group: haven resource move "+phrase.Shell(g.Name))
}

// assessNotRunning reports a wanted group that waits for a node.
func (a *assessment) assessNotRunning(g api.GroupStatus) {
	fix := cmp.Or(bootFix(g), recoveryFix(g), findingFix(g), dataFix(a.status, g), AwaitedStopFix(a.status, g), eligibilityFix(g))
	g.Why = slices.DeleteFunc(slices.Clone(g.Why), func(w api.Reason) bool {
		return w.Code == placement.ReasonWaitingFencing // reported with the node
	})
	if a.fencingOf(g.Owner) != nil {
		fix = fmt.Sprintf("failover follows automatically as soon as %s is fenced", g.Owner)
	}
	p := problem.Problem{
		Code:     groupDown,
		Level:    problem.Crit,
		Headline: headline("%s is DOWN", g.Name),
		Plural:   "are DOWN",
		Cause:    causeOf(g),
		Output:   outputOf(g),
		Fix:      fix,
	}
	if a.isBetweenSteps(g) {
		p.Code = groupChanging
	}
	if owner, ok := a.status.FindNode(g.Owner); ok && g.State == api.GroupUnknown && !owner.IsPresent() {
		p.Headline = headline("%s has not failed over, and may still be running on %s", g.Name, g.Owner)
		p.Plural = "have not failed over, and may still be running on " + g.Owner
	}
	a.report(p)
}

// isBetweenSteps reports whether a group that does not run is only waiting for the next step of an ordinary start or
// a planned move, such as a hook or the start of its prerequisite.
func (a *assessment) isBetweenSteps(g api.GroupStatus) bool {
	isAbsent := func(n api.NodeStatus) bool { return !n.Witness && !n.IsPresent() }
	return g.Outage == nil && !g.IsExcludedEverywhere() && !slices.ContainsFunc(a.status.Nodes, isAbsent)
}

// assessDiverged reports copies of the data with writes that the surviving copy does not have.
func (a *assessment) assessDiverged(g api.GroupStatus) {
	for _, p := range g.Diverged {
		span := func(ms int64) time.Duration {
			return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond)
		}
		a.report(problem.Problem{
			Code:     dataDiverged,
			Node:     p.Node,
			Level:    problem.Warn,
			Headline: headline("the data of %s on %s has diverged after a split brain", g.Name, p.Node),
			Plural:   "have diverged data on " + p.Node + " after a split brain",
			Cause:    fmt.Sprintf("during the partition %s served clients for %s, and the surviving node for %s", p.Node, span(p.Served), span(p.Kept)),
			Impact:   fmt.Sprintf("the data written on %s during that time exists only on that node", p.Node),
			Fix:      lines("save what you need from "+p.Node+", then discard its data", "for details, "+runOn(p.Node, detailsCommand(g))),
		})
	}
}

// detailsCommand returns the command that explains the state of a group's data: that of its agent, if there is one.
func detailsCommand(g api.GroupStatus) string {
	for _, r := range g.Resources {
		if r.DetailsCommand != "" {
			return r.DetailsCommand
		}
	}
	return "haven resource why " + phrase.Shell(g.Name)
}

// assessMissingRequirements reports nodes that lack something that a running group needs.
func (a *assessment) assessMissingRequirements(g api.GroupStatus) {
	warn := func(code problem.Code, subject problem.Subject, singular, plural, cause, fix string) {
		a.report(problem.Problem{
			Code:     code,
			Subject:  subject,
			Level:    problem.Warn,
			Headline: headline("%s %s", g.Name, singular),
			Plural:   plural,
			Cause:    cause,
			Fix:      fix,
		})
	}
	if g.HasReason(placement.ReasonOldLine) && a.status.Preparing == "" { // otherwise assessPending names the cause
		state := "still running with the previous resource list" + phrase.On(g.Owner)
		warn(changePending, problem.Subject{}, "is "+state, "are "+state, "", "if this persists, see which node it is waiting for: haven status --why")
	}
	for _, p := range mergeReasons(g.Why, placement.ReasonMissingDependency) {
		state := "cannot run" + phrase.On(abbreviate(p.nodes))
		for _, node := range p.nodes {
			warn(cannotRun, problem.Subject{Node: node, Part: missingPart(g, node)}, state, state, cmp.Or(p.cause, p.what), detectedAutomatically)
		}
	}
	for _, p := range mergeReasons(g.Why, placement.ReasonNoLink) {
		state := "would not work" + phrase.On(abbreviate(p.nodes))
		fix := "check the cable and the switch port" + phrase.On(phrase.And(p.nodes)) + ": ip link"
		for _, node := range p.nodes {
			warn(noCarrier, problem.Subject{Node: node}, state, state, cmp.Or(p.cause, p.what), fix)
		}
	}
}

// missingPart identifies the prerequisite that a node lacks for a group.
func missingPart(g api.GroupStatus, node string) string {
	for _, w := range g.Why {
		if w.Node == node && w.Code == placement.ReasonMissingDependency {
			return w.Part
		}
	}
	return ""
}

const detectedAutomatically = "correct the cause; Haven detects the repair automatically"

// assessUnconfirmedHosts reports the former owners that do not respond, and may still run a group.
func (a *assessment) assessUnconfirmedHosts(g api.GroupStatus) {
	for _, node := range g.MayRunOn {
		p := problem.Problem{
			Code:     mayStillRun,
			Node:     node,
			Level:    problem.Warn,
			Headline: headline("%s may still run on %s", g.Name, node),
			Plural:   "may still run on " + node,
			Cause:    node + " does not respond, and has not confirmed the stop",
			Fix:      lines("restore contact with "+node+"; Haven then stops the group there", confirmIfOff(node)),
		}
		if g.Owner != "" {
			p.Cause = node + " has lost contact while a voter was offline or a daemon was restarting, and so was allowed to run without quorum; " +
				"if it is still up, it keeps running its groups"
			p.Impact = "the group may be running on both " + node + " and " + g.Owner
		}
		a.report(p)
	}
}

// assessStrayResources reports resources found on nodes other than the owner. Those nodes stop the resources
// automatically, unless a request forbids the stop.
func (a *assessment) assessStrayResources(g api.GroupStatus, unmanaged, undo string) {
	if len(g.Elsewhere) == 0 || g.State == api.GroupBlocked { // a blocked group reports its failed stop
		return
	}
	var nodes, found []string
	for i, r := range g.Elsewhere {
		if i > 0 && r.Node == g.Elsewhere[i-1].Node {
			found[len(found)-1] += ", " + r.Name
		} else {
			nodes = append(nodes, r.Node)
			found = append(found, r.Node+" is also running "+r.Name)
		}
	}
	p := problem.Problem{
		Code:     activeElsewhere,
		Level:    problem.Warn,
		Headline: headline("%s is also active on %s", g.Name, abbreviate(nodes)),
		Plural:   "are also active on " + abbreviate(nodes),
		Cause:    lines(found...),
		Fix:      "none needed; Haven is stopping the extra instance",
	}
	for _, name := range nodes {
		if n, _ := a.status.FindNode(name); n.Maintenance && unmanaged == "" {
			unmanaged, undo = "node "+name+" is in maintenance", "haven node ready "+name
		}
	}
	if unmanaged != "" {
		p.Level = problem.Crit
		p.Cause = lines(p.Cause, "Haven does not stop the extra instance, because "+unmanaged)
		p.Fix = undo
	}
	for _, r := range g.Elsewhere {
		p.Subject = problem.Subject{Node: r.Node, Part: r.Name}
		a.report(p)
	}
}

// unmanagedReason returns why Haven leaves a group alone and the command that ends this, or empty strings.
func (a *assessment) unmanagedReason(g api.GroupStatus) (reason, undo string) {
	owner, _ := a.status.FindNode(g.Owner)
	switch {
	case a.status.Maintenance:
		return "the cluster is in maintenance", "haven node ready --all"
	case g.Maintenance:
		return "the group is in maintenance", "haven resource maintenance " + phrase.Shell(g.Name) + " off"
	case g.Unmanaged:
		return "the group is unmanaged", "haven resource manage " + phrase.Shell(g.Name)
	case owner.Maintenance:
		return "node " + owner.Name + " is in maintenance", "haven node ready " + owner.Name
	}
	return "", ""
}

// assessUnmanagedFailures reports failures that Haven does not recover from because of maintenance or unmanage.
func (a *assessment) assessUnmanagedFailures(g api.GroupStatus, reason, undo string) {
	if owner, ok := a.status.FindNode(g.Owner); ok && !owner.IsPresent() && a.status.Quorum {
		a.report(problem.Problem{
			Code:     notRecovering,
			Part:     "failover",
			Level:    problem.Warn,
			Headline: headline("%s is not failing over from %s, which is %s", g.Name, g.Owner, owner.State),
			Plural:   fmt.Sprintf("are not failing over from %s, which is %s", g.Owner, owner.State),
			Cause:    reason,
			Fix:      lines("if only havend was stopped, "+runOn(g.Owner, startDaemon), "if "+g.Owner+" has failed: "+undo),
		})
		return
	}
	for _, r := range g.Resources {
		p := problem.Problem{
			Code:     notRecovering,
			Resource: r.Name,
			Level:    problem.Warn,
			Cause:    lines(r.Reason, reason),
			Output:   r.Output,
			Fix:      undo,
		}
		switch { // an unmanaged group is still monitored
		case r.IsUnhealthy():
			p.Headline = headline("the check of %s/%s is failing on %s", g.Name, r.Name, r.Node)
		case g.Unmanaged && g.State == api.GroupRunning && r.Reason != "":
			p.Headline = headline("the monitor of %s/%s reports a problem%s", g.Name, r.Name, phrase.On(r.Node))
		default:
			continue
		}
		a.report(p)
	}
	if g.State == api.GroupRunning || g.State == api.GroupUnknown || !g.ShouldRun() {
		return
	}
	a.report(problem.Problem{
		Code:     notRecovering,
		Level:    problem.Warn,
		Headline: headline("%s is %s%s and is not being recovered", g.Name, g.State, phrase.On(g.Owner)),
		Plural:   fmt.Sprintf("are %s and are not being recovered", g.State),
		Cause:    lines(causeOf(g), reason),
		Output:   outputOf(g),
		Fix:      undo,
	})
}

// assessFailures reports past failures, unless the group itself is reported as down.
func (a *assessment) assessFailures(g api.GroupStatus) {
	down := g.State != api.GroupRunning && g.ShouldRun()
	if down || g.State == api.GroupBlocked || g.State == api.GroupFailed {
		return
	}
	nodes := map[string][]string{} // by resource
	counts := map[string]int{}
	for _, f := range g.Failures {
		nodes[f.Resource] = append(nodes[f.Resource], f.Node)
		counts[f.Resource] += f.Count
	}
	for _, f := range g.Failures {
		isUnhealthy := func(r api.ResourceStatus) bool { return r.Name == f.Resource && r.IsUnhealthy() }
		if f.Check != "" && slices.ContainsFunc(g.Resources, isUnhealthy) {
			continue // reportUnhealthy names the nodes
		}
		where := abbreviate(nodes[f.Resource])
		a.report(problem.Problem{
			Code:     resourceFailed,
			Resource: f.Resource, Node: f.Node,
			Level:    problem.Warn,
			Headline: headline("%s/%s failed %s on %s", g.Name, f.Resource, phrase.Times(counts[f.Resource]), where),
			Plural:   "had failures on " + where,
			Cause:    f.Reason,
			Output:   f.Output,
			Since:    f.Timestamp,
			Fix:      fmt.Sprintf("correct the cause, then: haven resource cleanup %s/%s", phrase.Shell(g.Name), phrase.Shell(f.Resource)),
		})
	}
}
