package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/phrase"
)

func (a *assessment) assessGroup(g api.GroupStatus) {
	a.assessDiverged(g)
	a.assessInterference(g)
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
	a.assessBlockingDependent(g)
	switch {
	case g.State == api.GroupBlocked && a.fencingOf(blockedOn(g)) != nil:
		// Reported with the node: fencing it ends the block.
	case g.State == api.GroupBlocked:
		text := fmt.Sprintf("group %s is blocked%s%s", g.Name, phrase.On(blockedOn(g)), reasonSuffix(g))
		for _, w := range g.Why {
			if w.Code == placement.ReasonNotFenced {
				text += "; " + w.Text
			}
		}
		a.add(Crit, text, "fix the cause: Haven retries a failed stop; "+
			"or make sure that all its resources have stopped, then: haven resource cleanup "+g.Name)
	case g.State == api.GroupFailed:
		fix := "fix the cause, then: haven resource cleanup " + g.Name
		if g.NextTry > 0 {
			fix = "fix the cause; Haven retries automatically, or at once after: haven resource cleanup " + g.Name
		}
		a.add(Crit, fmt.Sprintf("group %s has failed%s%s", g.Name, phrase.On(g.Owner), reasonSuffix(g)), fix)
		a.problems[len(a.problems)-1].Retry = g.NextTry
	case !g.ShouldRun():
	case g.State == api.GroupRunning:
		a.assessMissingRequirements(g)
		a.assessFailover(g)
		a.assessRisks(g)
		a.assessDegraded(g)
	case g.State == api.GroupStarting || g.State == api.GroupStopping:
		a.assessTransition(g)
	case NotFormed(a.status), !a.status.Quorum:
		// The missing quorum is reported already.
	default:
		a.assessNotRunning(g)
	}
}

// assessTransition reports a wanted group that is starting or stopping. That is critical if it follows a fault.
func (a *assessment) assessTransition(g api.GroupStatus) {
	phase := string(g.State) + phrase.On(g.Owner)
	switch o := g.Outage; {
	case o == nil:
		a.add(Warn, fmt.Sprintf("group %s is %s", g.Name, phase), "")
	case o.Lost:
		a.add(Crit, fmt.Sprintf("group %s is down since the loss of %s, and is %s", g.Name, o.Node, phase), "")
	case o.Resource == "":
		a.add(Crit, fmt.Sprintf("group %s is down since an interruption on %s, and is %s", g.Name, o.Node, phase), "")
	default:
		a.add(Crit, fmt.Sprintf("group %s is down since %s failed on %s, and is %s: %s",
			g.Name, o.Resource, o.Node, phase, o.Reason), "fix the cause; Haven retries automatically")
	}
}

// assessDegraded reports the faulty resources of a running group.
func (a *assessment) assessDegraded(g api.GroupStatus) {
	for _, r := range g.Resources {
		if r.State == api.ResourceFailed || r.Reason != "" {
			fix := "fix the cause" + phrase.On(r.Node)
			// A move would only shift a database's load, and would stall on a node that cannot run the agent.
			isDatabase := g.Database != nil && g.Database.Resource == r.Name
			n, _ := findNode(a.status, r.Node)
			// A full file system stays full, and a frozen one cannot be unmounted, which gets the node fenced.
			// An NFS server is silent on a frozen one, and its faulty exports would move with it.
			isStorage := r.Agent == "Filesystem" || r.Agent == config.NFSAgent
			if !isDatabase && !isStorage && !r.Unchecked && n.Shortage.Text == "" {
				fix += "; or: haven resource move " + g.Name
			}
			if r.Agent == "drbddisk" { // its other copy may be unusable
				fix = fmt.Sprintf("haven drbd status%s, and on the other node, says what to do", phrase.On(r.Node))
			}
			a.add(Warn, fmt.Sprintf("%s/%s%s%s", g.Name, r.Name, phrase.On(r.Node), failureSuffix(r.Reason)), fix)
		}
	}
}

// assessNotRunning reports a wanted group that waits for a node.
func (a *assessment) assessNotRunning(g api.GroupStatus) {
	fix := cmp.Or(electionFix(a.status, g), eligibilityFix(g))
	g.Why = slices.DeleteFunc(slices.Clone(g.Why), func(w api.Reason) bool {
		return w.Code == placement.ReasonWaitingFencing // reported with the node
	})
	if a.fencingOf(g.Owner) != nil {
		fix = fmt.Sprintf("it starts elsewhere as soon as %s is off", g.Owner)
	}
	text := fmt.Sprintf("group %s does not run%s", g.Name, reasonSuffix(g))
	if owner, ok := findNode(a.status, g.Owner); ok && g.State == api.GroupUnknown && !Present(owner) {
		text = fmt.Sprintf("group %s may still run on %s, and runs nowhere else%s", g.Name, g.Owner, reasonSuffix(g))
	}
	a.add(Crit, text, fix)
}

// assessDiverged reports copies of the data with writes that the surviving copy does not have.
func (a *assessment) assessDiverged(g api.GroupStatus) {
	for _, p := range g.Diverged {
		span := func(ms int64) time.Duration {
			return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond)
		}
		a.add(Warn, fmt.Sprintf("group %s: the writes of %s during the split are only in its own copy; it served clients for %s, and the kept copy for %s",
			g.Name, p.Node, span(p.Served), span(p.Kept)),
			fmt.Sprintf("save the data you need on %s, then discard that copy: haven drbd status there shows how", p.Node))
	}
}

// assessMissingRequirements reports nodes that lack something that a running group needs.
func (a *assessment) assessMissingRequirements(g api.GroupStatus) {
	warn := func(text, fix string) { a.add(Warn, "group "+g.Name+" "+text, fix) }
	for _, w := range g.Why {
		if w.Code == placement.ReasonOldRequires {
			warn("is not protected as configured: "+w.Text, "if that lasts, bring that node back into the cluster")
		}
	}
	if i := slices.IndexFunc(g.Why, func(w api.Reason) bool { return w.Code == placement.ReasonOldDefinition }); i >= 0 {
		warn("keeps its old definition, because no node can run the new one: "+g.Why[i].Cause,
			"correct the file, then: haven configure apply FILE; or fix the cause on one of the nodes: Haven notices that automatically")
		return
	}
	if hasReason(g, placement.ReasonOldLine) {
		warn("still runs with its old line"+phrase.On(g.Owner),
			"if that lasts, haven status --why names the node that it waits for")
	}
	for _, p := range mergeReasons(g.Why, placement.ReasonMissingDependency) {
		p.what = "cannot run" // the group is the subject here
		warn(p.String(), "fix the cause: Haven notices that automatically")
	}
	for _, p := range mergeReasons(g.Why, placement.ReasonNoLink) {
		p.what = "would not work"
		warn(p.String(), "check the cable and the switch port: ip link on "+phrase.And(p.nodes))
	}
}

// assessFailover reports a running group that would not fail over because of a fault that is not reported
// elsewhere, or only with an operator's help. If an order or the choice of nodes leaves it no standby, only the
// summary mentions that.
func (a *assessment) assessFailover(g api.GroupStatus) {
	i := slices.IndexFunc(g.Why, func(w api.Reason) bool {
		return w.Code == placement.ReasonNoWatchdog || isDataReason(w)
	})
	switch {
	case g.Stranded == "":
	case i < 0 && g.ManualFailover:
		a.add(Warn, fmt.Sprintf("group %s would not fail over by itself: nothing could prove that %s has stopped it", g.Name, g.Owner),
			"add a [watchdog] or a [fencing] device to the configuration")
	case i < 0:
	case g.Why[i].Code == placement.ReasonNoWatchdog:
		a.add(Warn, g.Stranded, "on "+g.Why[i].Node+": haven doctor")
	case g.Database != nil:
		if level, _ := rateExposure(g); level == OK && len(serverFaults(a.status, g)) == 0 { // else it is reported already
			a.add(Warn, g.Stranded, "haven database "+g.Name)
		}
	default:
		a.add(Warn, g.Stranded, "on "+g.Why[i].Node+": haven drbd status")
	}
}

// assessRisks reports the evidence against the takeover of a running group, unless its cause is reported elsewhere.
func (a *assessment) assessRisks(g api.GroupStatus) {
	deviceFailsHere := slices.ContainsFunc(a.status.Devices, func(d api.DeviceStatus) bool {
		return d.State == api.CheckFailed && slices.Contains(d.Targets, g.Owner)
	})
	for _, r := range g.Risks {
		if r.Fix == "" || r.Code == api.RiskFenceDevice && deviceFailsHere {
			continue
		}
		a.add(Warn, fmt.Sprintf("group %s would fail over to %s, but %s", g.Name, g.Takeover, r.Text), r.Fix)
	}
}

// Failover says which node would take a running group over and at what risk, and which loss the group would not
// survive. It returns nothing for a group that does not run, or without a coordinator.
func Failover(g api.GroupStatus) (lines []string) {
	if g.Takeover != "" {
		text := g.Takeover + " can take over"
		if len(g.Risks) > 0 {
			text = g.Takeover + " would take over"
		}
		for _, r := range g.Risks {
			text += ", but " + r.Text
		}
		lines = append(lines, text)
	}
	if g.Stranded != "" {
		lines = append(lines, g.Stranded)
	}
	return lines
}

// GroupsWithoutFailover names the running groups that would not survive the loss of some node, or returns "".
func GroupsWithoutFailover(s api.Status) string {
	var names []string
	for _, g := range s.Groups {
		if g.Stranded != "" {
			names = append(names, g.Name)
		}
	}
	if len(names) > 3 {
		return phrase.Count(len(names), "group")
	}
	return strings.Join(names, ", ")
}

// assessStrayResources reports resources found on nodes other than the owner. Those nodes stop them
// automatically, unless an order forbids it.
func (a *assessment) assessStrayResources(g api.GroupStatus, unmanaged, undo string) {
	if len(g.Elsewhere) == 0 || g.State == api.GroupBlocked { // a blocked group reports its failed stop
		return
	}
	var parts []string
	for i, r := range g.Elsewhere {
		if i > 0 && r.Node == g.Elsewhere[i-1].Node {
			parts[len(parts)-1] += ", " + r.Name
		} else {
			parts = append(parts, r.Node+" also runs "+r.Name)
		}
	}
	text := fmt.Sprintf("group %s: %s", g.Name, strings.Join(parts, "; "))
	if unmanaged != "" {
		a.addUnmanaged(Crit, fmt.Sprintf("%s, and it is not stopped there: %s", text, unmanaged), undo)
		return
	}
	a.add(Warn, text+" and will stop it", "")
}

// unmanagedReason returns why Haven leaves a group alone and the command that ends this, or empty strings.
func (a *assessment) unmanagedReason(g api.GroupStatus) (reason, undo string) {
	owner, _ := findNode(a.status, g.Owner)
	switch {
	case a.status.Maintenance:
		return "the whole cluster is in maintenance", "haven node ready --all"
	case g.Maintenance:
		return "it is in maintenance", "haven resource maintenance " + g.Name + " off"
	case g.Unmanaged:
		return "it is unmanaged", "haven resource manage " + g.Name
	case owner.Maintenance:
		return "node " + owner.Name + " is in maintenance", "haven node ready " + owner.Name
	}
	return "", ""
}

// addUnmanaged is add for a text that includes the result of unmanagedReason.
func (a *assessment) addUnmanaged(l Level, text, undo string) {
	a.add(l, text, undo)
	a.problems[len(a.problems)-1].namesMaintenance = a.status.Maintenance
}

// assessUnmanagedFailures reports failures that Haven does not recover from because of maintenance or unmanage.
func (a *assessment) assessUnmanagedFailures(g api.GroupStatus, reason, undo string) {
	if owner, ok := findNode(a.status, g.Owner); ok && !Present(owner) && a.status.Quorum {
		a.addUnmanaged(Warn, fmt.Sprintf("group %s is not taken over from %s, which is %s: %s",
			g.Name, g.Owner, owner.State, reason), undo)
		return
	}
	if g.State == api.GroupRunning || g.State == api.GroupUnknown || !g.ShouldRun() {
		return
	}
	a.addUnmanaged(Warn,
		fmt.Sprintf("group %s is %s%s%s, and Haven does not recover it: %s",
			g.Name, g.State, phrase.On(g.Owner), reasonSuffix(g), reason), undo)
}

// assessFailures reports past failures, unless the group itself is reported as down.
func (a *assessment) assessFailures(g api.GroupStatus) {
	down := g.State != api.GroupRunning && g.ShouldRun()
	if down || g.State == api.GroupBlocked || g.State == api.GroupFailed {
		return
	}
	for _, f := range g.Failures {
		a.add(Warn, fmt.Sprintf("%s/%s failed %s on %s: %s", g.Name, f.Resource, phrase.Times(f.Count), f.Node, f.Reason),
			fmt.Sprintf("fix the cause, then: haven resource cleanup %s/%s", g.Name, f.Resource))
	}
}
