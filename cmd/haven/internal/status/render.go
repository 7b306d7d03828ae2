package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/health"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/problem"
)

// writeDatabase prints the two lines that haven status has for a database.
func (t *statusText) writeDatabase(d health.Database) {
	t.writeLine("        %s: %s", d.Kind(), d.Risk())
	var servers []string
	for _, x := range d.Servers {
		text := x.Node + " " + x.RoleText()
		notes := []string{x.Sync}
		if d.VersionsDiffer() {
			notes = append(notes, x.Version)
		}
		if len(x.DivergedBackups) > 0 {
			notes = append(notes, "old data moved aside")
		}
		notes = slices.DeleteFunc(notes, func(s string) bool { return s == "" })
		if len(notes) > 0 {
			text += " (" + strings.Join(notes, ", ") + ")"
		}
		servers = append(servers, text)
	}
	t.writeLine("        %s", strings.Join(servers, ", "))
}

// statusText renders haven status: a verdict, then the layout of crm_mon.
type statusText struct {
	env        *cli.Env
	why        bool
	groupsOnly bool
	b          strings.Builder
	shown      strings.Builder // the errors that have been written in full, each on one line
}

// writeLine writes a line. If it is wrapped, the rest is indented further than its beginning.
func (t *statusText) writeLine(format string, a ...any) {
	line := fmt.Sprintf(format, a...)
	indent := len(line) - len(strings.TrimLeft(line, " "))
	t.b.WriteString(t.env.Wrap(line, indent+4) + "\n")
}

func (t *statusText) green(text string) string  { return t.env.Paint(problem.OK, text) }
func (t *statusText) yellow(text string) string { return t.env.Paint(problem.Warn, text) }
func (t *statusText) red(text string) string    { return t.env.Paint(problem.Crit, text) }

// maxRepeated is the length in characters up to which an error is repeated.
const maxRepeated = 60

// once returns an error in full the first time, and only its beginning if the status has shown the error already.
func (t *statusText) once(reason string, output api.Output) string {
	text := diag.Join(reason, output)
	shown := t.shown.String()
	if strings.Contains(shown, oneLine(reason)) && strings.Contains(shown, oneLine(string(output))) {
		if short := phrase.Shorten(text, maxRepeated); short != oneLine(text) {
			return short + " (see above)"
		}
	}
	t.shown.WriteString(oneLine(text) + "\n")
	return text
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func (t *statusText) render(r control.Report) string {
	verdict := t.env.FormatVerdict(r.Health)
	t.b.WriteString(verdict)
	t.shown.WriteString(oneLine(verdict) + "\n")
	if r.OnWitness() && len(r.Health.Problems) > 0 {
		t.writeLine("This is a witness. Run commands that change the cluster on a node.")
	}
	if t.groupsOnly {
		t.writeGroups(r.Status)
		t.writeFailures(r.Status)
		return t.b.String()
	}
	t.writeSummary(r)
	t.writeNodes(r.Status)
	t.writeDevices(r.Status)
	t.writeGroups(r.Status)
	t.writeFailures(r.Status)
	t.writeActiveOverrides(r.Status)
	t.writeLinks(r)
	return t.b.String()
}

// knowsGroups reports whether an empty list of groups means that there are none.
func knowsGroups(s *api.Status) bool { return len(s.Groups) > 0 || s.Quorum || !s.OnWitness() }

func (t *statusText) writeSummary(r control.Report) {
	t.writeLine("")
	t.writeLine("Cluster Summary:")
	t.writeLine("  * Cluster: %s", r.Cluster)
	t.writeLine("  * Coordinator: %s", t.coordinatorState(r.Status))
	t.writeLine("  * Last updated: %s on %s", t.env.FormatTime(r.Timestamp), r.Node)
	if v := r.LastChange; v.Timestamp != 0 {
		by := ""
		if v.By != "" {
			by = " by " + v.By
		}
		t.writeLine("  * Last change:  %s%s%s (version %d)", t.env.FormatTime(v.Timestamp), by, phrase.On(v.Node), v.Number)
	}
	if upgrade, ok := health.UpgradeOf(r.Status); ok {
		t.writeLine("  * Versions: %s", upgrade.Versions)
		t.writeLine("  * %s: %s", t.yellow("Next step of the upgrade"), upgrade.NextStep)
	}
	t.writeNodeCounts(r.Status)
	t.writeGroupCounts(r)
	if r.Pending != "" {
		t.writeLine("  * Configuration: %s is active; %s is %s", r.Digest, r.Pending, t.yellow("PENDING"))
	}
	if r.FileDiffers() {
		t.writeLine("  * Configuration: the file on %s differs from the active configuration", r.Node)
	}
	if r.Maintenance {
		t.writeLine("")
		t.writeLine("  %s", t.yellow("*** MAINTENANCE mode: nothing is started, stopped or monitored ***"))
	}
}

func (t *statusText) coordinatorState(s api.Status) string {
	switch {
	case health.NotFormed(s):
		return "NONE - " + t.red("the cluster has not formed yet")
	case s.Coordinator == "" || !s.Quorum:
		return cmp.Or(s.Coordinator, "NONE") + " - " + t.red("partition WITHOUT quorum")
	case s.Alone:
		return s.Coordinator + " - " + t.yellow("running WITHOUT its peer")
	}
	return s.Coordinator + " - " + t.green("partition with quorum")
}

// writeNodeCounts prints the summary's lines about nodes, and about the failures that the cluster would survive.
func (t *statusText) writeNodeCounts(s api.Status) {
	text := phrase.Count(len(s.Nodes), "node") + " configured"
	if witnesses := countIf(s.Nodes, func(n api.NodeStatus) bool { return n.Witness }); witnesses > 0 {
		text += " (" + phrase.Count(witnesses, "witness") + ")"
	}
	switch {
	case s.Coordinator == "" || !s.Quorum:
	case s.FailureTolerance == 0:
		text += "; quorum tolerates no node failure"
	default:
		text += "; quorum tolerates " + phrase.Count(s.FailureTolerance, "node failure")
	}
	t.writeLine("  * %s", text)
	if names := health.GroupsWithoutFailover(s); names != "" && s.FailureTolerance > 0 {
		t.writeLine("  * %s for %s; to see why: haven what-if", t.yellow("No failover"), names)
	}
}

// writeGroupCounts prints the summary's line about groups and resources.
func (t *statusText) writeGroupCounts(r control.Report) {
	resources := len(cli.Clones(r.Status))
	stopped := 0
	blocked := 0
	for _, g := range r.Groups {
		resources += len(g.Resources)
		if !g.ShouldRun() && !g.Removed {
			stopped++
		}
		if g.State == api.GroupBlocked {
			blocked++
		}
	}

	var notes []string
	if stopped > 0 {
		notes = append(notes, phrase.Count(stopped, "group")+" stopped by an operator")
	}
	if blocked > 0 {
		notes = append(notes, phrase.Count(blocked, "group")+" "+t.red("BLOCKED"))
	}

	text := phrase.Count(len(r.Groups), "group") + ", " + phrase.Count(resources, "resource") + " configured"
	if !knowsGroups(&r.Status) {
		text = "groups: unknown"
	} else if len(notes) > 0 {
		text += " (" + strings.Join(notes, ", ") + ")"
	}
	t.writeLine("  * %s", text)
}

func (t *statusText) writeNodes(s api.Status) {
	t.writeLine("")
	t.writeLine("Node List:")
	list := func(title string, witness bool) {
		var names []string
		for _, n := range s.Nodes {
			if n.State == api.NodeOnline && n.Witness == witness && health.NodeState(n) == "" {
				names = append(names, n.Name)
			}
		}
		if len(names) > 0 {
			t.writeLine("  * %s: [ %s ]", t.green(title), strings.Join(names, " "))
		}
	}

	for _, n := range s.Nodes {
		if state := health.NodeState(n); state != "" {
			t.writeLine("  * Node %s: %s%s", n.Name, t.env.Paint(nodeLevel(n), state), witnessSuffix(n))
		}
	}
	list("Online", false)
	list("Witness online", true)
	if armed := cli.ArmedWatchdogs(s.Nodes); len(armed) > 0 {
		t.writeLine("  * Watchdog armed: [ %s ]", strings.Join(armed, " "))
	}
}

// nodeLevel returns the color of a node that is not simply online.
func nodeLevel(n api.NodeStatus) problem.Level {
	failed := n.State == api.NodeOffline || n.State == api.NodeFenced || n.State == api.NodeRestarting
	if failed || n.Fencing != nil {
		return problem.Crit
	}
	return problem.Warn
}

// writeDevices prints the results of this node's checks of the fence devices.
func (t *statusText) writeDevices(s api.Status) {
	if len(s.Devices) == 0 {
		return
	}
	t.writeLine("")
	t.writeLine("Fence Devices (as seen from %s):", s.Node)
	for _, d := range s.Devices {
		state := string(d.State)
		switch d.State {
		case api.CheckOK:
			state = t.green(state)
		case api.CheckFailed:
			state = t.red("FAILED")
		case api.CheckUnknown:
			state = "not checked yet"
			if len(d.Targets) == 1 && d.Targets[0] == s.Node {
				state = "checked by the other nodes"
			}
		}
		if d.Reason != "" {
			state += " - " + diag.Join(d.Reason, d.Output)
		}
		t.writeLine("  * %s (%s) for %s:  %s", d.Name, d.Agent, strings.Join(d.Targets, ", "), state)
	}
}

func witnessSuffix(n api.NodeStatus) string {
	if n.Witness {
		return " (witness)"
	}
	return ""
}

func (t *statusText) writeGroups(s api.Status) {
	t.writeLine("")
	if !t.groupsOnly {
		t.writeLine("Full List of Groups:")
	}
	allClones := cli.Clones(s)
	var clones []cli.Clone
	if !t.groupsOnly {
		clones = allClones
	}
	if !knowsGroups(&s) {
		t.writeLine("  * unknown: this witness has no contact with a coordinator")
	} else if len(s.Groups)+len(clones) == 0 {
		t.writeLine("  * none configured")
	}

	for _, g := range s.Groups {
		title := g.Name
		if g.Line != "" { // a witness does not know the group's line
			title += " (" + phrase.Shorten(string(g.Line), 60) + ")"
		}
		t.writeLine("  * Group %s:%s", title, t.groupFlags(g))
		for _, r := range g.Resources {
			t.writeLine("    * %s:  %s", resourceTitle(g, r), t.resourceState(g, r, s.Timestamp))
			if r.Detail != "" {
				t.writeLine("        %s", r.Detail)
			}
			t.writeLastRun(s, g.Name, r)
			if g.Database != nil && g.Database.Resource == r.Name {
				t.writeDatabase(health.DatabaseOf(s, g))
			}
		}
		for _, c := range allClones {
			if c.IsPartOf(g) {
				t.writeLine("    * %s:  %s", c.Name, c.Summary())
			}
		}
		for _, r := range g.Elsewhere {
			t.writeLine("    * %s:  %s %s", resourceTitle(g, r), t.resourceState(g, r, s.Timestamp), t.red("(extra instance)"))
		}
		if left := health.ForwardingText(s, g); left != "" {
			t.writeLine("    move: %s", left)
		}
		for _, line := range health.Failover(g, s.Timestamp) {
			t.writeLine("    failover: %s", line)
		}
		if t.why {
			t.writeReasons(g)
		}
	}
	for _, c := range clones {
		if !slices.ContainsFunc(s.Groups, c.IsPartOf) {
			t.writeLine("  * Clone %s (unit %s):  %s", c.Name, c.Unit, c.Summary())
		}
	}
}

// groupFlags formats the state of a group that its resource lines do not show.
func (t *statusText) groupFlags(g api.GroupStatus) string {
	var flags []string
	switch {
	case g.State == api.GroupBlocked:
		flags = append(flags, t.red("BLOCKED"))
	case g.State == api.GroupFailed:
		flags = append(flags, t.red("FAILED"))
	case stoppedHere(g):
		flags = append(flags, t.yellow("(stopped here, unknown on other nodes)"))
	case g.State == api.GroupWaiting || g.State == api.GroupUnknown:
		flags = append(flags, t.red(strings.ToUpper(string(g.State))))
	}
	switch {
	case g.Removed:
		flags = append(flags, t.yellow("(deleted; listed until every node has confirmed its stop)"))
	case !g.Wanted:
		flags = append(flags, t.yellow("(stopped by an operator)"))
	case g.StoppedWith != "":
		flags = append(flags, t.yellow("(stopped because it depends on "+g.StoppedWith+")"))
	}
	if g.Maintenance {
		flags = append(flags, t.yellow("(maintenance)"))
	}
	if g.Unmanaged {
		flags = append(flags, t.yellow("(unmanaged)"))
	}
	if len(flags) == 0 {
		return ""
	}
	return " " + strings.Join(flags, " ")
}

// stoppedHere reports whether the group is stopped on this node and unknown on the others.
func stoppedHere(g api.GroupStatus) bool {
	mayRun := func(r api.ResourceStatus) bool { return r.Node == "" || r.State != api.ResourceStopped }
	return g.State == api.GroupUnknown && len(g.Resources) > 0 && !slices.ContainsFunc(g.Resources, mayRun)
}

// resourceTitle returns a resource's name, and its agent unless that would only repeat the name.
func resourceTitle(g api.GroupStatus, r api.ResourceStatus) string {
	switch {
	case g.Database != nil && g.Database.Resource == r.Name:
		return r.Name + " (database)"
	case r.Agent == r.Name:
		return r.Name
	}
	return r.Name + " (" + r.Agent + ")"
}

func (t *statusText) resourceState(g api.GroupStatus, r api.ResourceStatus, now int64) string {
	var text string
	switch r.State {
	case api.ResourceRunning:
		text = t.green("Started")
		if r.FoundStopped {
			text = t.red("Stopped")
		}
	case api.ResourceStopped:
		text = "Stopped"
		switch first := g.StoppedBy(r.Name); {
		case first == r.Name:
			text += " " + t.yellow("(by an operator)")
		case first != "":
			text += " " + t.yellow("(because it comes after "+first+")")
		case g.ShouldRun():
			text = t.red(text)
		}
	case api.ResourceStarting:
		text = t.yellow("Starting")
	case api.ResourceStopping:
		text = t.yellow("Stopping")
	case api.ResourceFailed, api.ResourceBlocked:
		text = t.red("FAILED")
	case api.ResourceStopFailed:
		text = t.red("FAILED to stop")
	default:
		text = t.yellow("Unknown")
	}
	if r.Node != "" && (r.State != api.ResourceStopped || g.State == api.GroupUnknown) {
		text += " " + r.Node
	}
	if elapsed := r.Elapsed(now); elapsed > 0 {
		text += " (for " + phrase.Duration(elapsed) + ")"
	}
	if g.State == api.GroupBlocked && r.State != api.ResourceStopped {
		text += " (blocked)"
	}
	if r.Reason != "" {
		text += " - " + t.once(r.Reason, r.Output)
	}
	return text
}

func (t *statusText) writeReasons(g api.GroupStatus) {
	t.writeLine("    why: %s", explainRequires(g.Requires))
	if g.RunsOnce {
		t.writeLine("      but only when that node has had the time to end it, because it has no virtual IP")
	}
	if g.Database != nil {
		t.writeLine("      but only to a replica that is in sync")
	}
	if g.SelfFencing {
		t.writeLine("      its storage fences itself, so a failover does not wait for the watchdog")
	} else if g.WhyNotSelfFencing != "" {
		t.writeLine("      a failover waits for the watchdog, because of %s", g.WhyNotSelfFencing)
	}
	if len(g.After) > 0 {
		t.writeLine("      starts only after %s", phrase.And(g.After))
	}
	for _, w := range g.Why {
		if w.Cause != "" {
			w.Text = strings.Replace(w.Text, w.Cause, t.once(w.Cause, ""), 1)
		}
		if w.Node == "" {
			t.writeLine("      %s", w.Text)
		} else {
			t.writeLine("      %s: %s", w.Node, strings.TrimPrefix(w.Text, w.Node+" "))
		}
		if w.Output != "" {
			t.writeLine("        output: %s", t.once("", w.Output))
		}
	}
}

// explainRequires explains when a group may fail over.
func explainRequires(word string) string {
	switch word {
	case "nothing":
		return "fails over when its node has sent no heartbeat for the deadtime (the setting requires = \"nothing\")"
	case "quorum":
		return "fails over when its node is unreachable, and that node's lease on the group has expired (the setting requires = \"quorum\")"
	case "fencing":
		return "fails over when its node is unreachable and has been fenced (the setting requires = \"fencing\")"
	}
	return "requires " + word
}

func (t *statusText) writeFailures(s api.Status) {
	title := "Failed Resource Actions:"
	for _, g := range s.Groups {
		for _, f := range g.Failures {
			if title != "" {
				t.writeLine("")
				t.writeLine("%s", title)
				title = ""
			}
			verdict := fmt.Sprintf("fail-count=%d limit=%d", f.Count, f.Limit)
			if f.IsLastResort() && g.NextRetry == 0 && g.Owner != f.Node {
				verdict += fmt.Sprintf("; %s is a last resort for %s until %s", f.Node, g.Name, t.failureExpiry(f))
			}
			t.writeLine("  * %s/%s on %s: %s", g.Name, f.Resource, f.Node, verdict)
			t.writeLine("    %s at %s: %s", f.Action, t.env.FormatTime(f.Timestamp), t.once(f.Reason, f.Output))
			t.writeLine("    to clear: haven resource cleanup %s/%s", phrase.Shell(g.Name), phrase.Shell(f.Resource))
		}
	}
}

// failureExpiry describes when a failure expires.
func (t *statusText) failureExpiry(f api.Failure) string {
	if f.Until == 0 {
		return "cleanup"
	}
	return t.env.FormatTime(f.Until) + " or cleanup"
}

// writeActiveOverrides prints the operators' requests still in force, each with its undo command.
func (t *statusText) writeActiveOverrides(s api.Status) {
	for i, h := range health.ActiveOverrides(s) {
		if i == 0 {
			t.writeLine("")
			t.writeLine("Operator Overrides:")
		}
		by := ""
		if h.By != "" {
			by = fmt.Sprintf(" by %s at %s", h.By, t.env.FormatTime(h.Timestamp))
		}
		t.writeLine("  * %s%s%s", h.Text, by, h.Expiry)
		if h.Undo != "" {
			t.writeLine("    undo: %s", h.Undo)
		}
	}
}

func (t *statusText) writeLinks(r control.Report) {
	down := health.DownLinks(r.Status, r.Links)
	if len(down) == 0 {
		return
	}
	t.writeLine("")
	t.writeLine("Failed Links:")
	for _, l := range down {
		t.writeLine("  * %s to %s, link %d: %s - %s, last seen %s",
			r.Node, l.Peer, l.Link, l.Local, l.Remote, t.env.FormatTime(l.LastHeard))
	}
}
