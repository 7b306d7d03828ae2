package status

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/control"
	"haven/control/health"
	"haven/internal/phrase"
)

// writeDatabase prints the two lines that haven status has for a database.
func (t *statusText) writeDatabase(d health.Database) {
	t.writeLine("        %s: %s", d.Kind(), d.Risk())
	var servers []string
	for _, x := range d.Servers {
		text := x.Node + " " + x.RoleText()
		notes := []string{x.Sync}
		if len(x.KeptAside) > 0 {
			notes = append(notes, "data kept aside")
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
}

// PrintVerdict prints a level and its problems as haven status does.
func PrintVerdict(env *cli.Env, h health.Verdict) {
	t := statusText{env: env}
	t.writeVerdict(h)
	env.Printf("%s", t.b.String())
}

func (t *statusText) writeLine(format string, a ...any) { fmt.Fprintf(&t.b, format+"\n", a...) }

func (t *statusText) render(r control.Report) string {
	t.writeVerdict(r.Health)
	if r.OnWitness() && len(r.Health.Problems) > 0 {
		t.writeLine("  This is a witness. Commands that change the cluster work only on a node.")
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
	t.writeActiveOrders(r.Status)
	t.writeLinks(r)
	return t.b.String()
}

// knowsGroups reports whether an empty list of groups means that there are none.
func knowsGroups(s *api.Status) bool { return len(s.Groups) > 0 || s.Quorum || !s.OnWitness() }

// levelColors are the terminal's escape sequences for green, yellow and bold red.
var levelColors = map[health.Level]string{health.OK: "\x1b[32m", health.Warn: "\x1b[33m", health.Crit: "\x1b[1;31m"}

// writeVerdict prints the level and the problems, worst first.
func (t *statusText) writeVerdict(h health.Verdict) {
	word := h.Level.String()
	if t.env.Color {
		word = levelColors[h.Level] + word + "\x1b[0m"
	}
	if len(h.Problems) == 0 {
		t.writeLine("%s: %s", word, h.Summary)
		return
	}
	t.writeLine("%s: %s", word, h.Problems[0])
	t.writeProblemDetails(h.Problems[0])
	for rest := h.Problems[1:]; len(rest) > 0; {
		x := rest[0]
		n := countSameFix(rest)
		t.writeLine("  also: %s", x)
		if n > 5 {
			t.writeLine("    and %d more groups with this remedy; haven status GROUP shows each", n-1)
		} else {
			n = 1
		}
		t.writeProblemDetails(x)
		rest = rest[n:]
	}
}

// countSameFix counts the leading problems of groups that have one level and one remedy, as when a cable is missing.
func countSameFix(problems []health.Problem) int {
	first := problems[0]
	if first.Fix == "" {
		return 0
	}
	for i, p := range problems {
		if p.Group == "" || p.Fix != first.Fix || p.Level != first.Level {
			return i
		}
	}
	return len(problems)
}

// writeProblemDetails prints when a problem began, when Haven retries, and the remedy.
func (t *statusText) writeProblemDetails(x health.Problem) {
	if x.Since > 0 {
		t.writeLine("    since: %s", t.env.FormatTime(x.Since))
	}
	if x.Retry > 0 {
		t.writeLine("    next retry: %s", t.env.FormatTime(x.Retry))
	}
	if x.Fix != "" {
		t.writeLine("    do: %s", x.Fix)
	}
}

func (t *statusText) writeSummary(r control.Report) {
	t.writeLine("")
	t.writeLine("Cluster Summary:")
	t.writeLine("  * Cluster: %s", r.Cluster)
	switch {
	case health.NotFormed(r.Status):
		t.writeLine("  * Coordinator: NONE - there is no cluster yet")
	case r.Coordinator == "" || !r.Quorum:
		t.writeLine("  * Coordinator: %s - partition WITHOUT quorum", cmp.Or(r.Coordinator, "NONE"))
	case r.Alone:
		t.writeLine("  * Coordinator: %s - ALONE, its peer is away", r.Coordinator)
	default:
		t.writeLine("  * Coordinator: %s - partition with quorum", r.Coordinator)
	}
	t.writeLine("  * Seen from %s at %s (log %d, term %d)", r.Node, t.env.FormatTime(r.Timestamp), r.Index, r.Term)
	witnesses := 0
	for _, n := range r.Nodes {
		if n.Witness {
			witnesses++
		}
	}

	nodes := phrase.Count(len(r.Nodes), "node") + " configured"
	if witnesses > 0 {
		nodes += " (" + phrase.Count(witnesses, "witness") + ")"
	}
	if r.Coordinator != "" && r.Quorum {
		tolerance := "none"
		if r.FailureTolerance != 0 {
			tolerance = strconv.Itoa(r.FailureTolerance) + " more"
		}
		nodes += ", " + tolerance + " can be lost"
		if names := health.GroupsWithoutFailover(r.Status); names != "" && r.FailureTolerance > 0 {
			nodes += " without losing quorum, but there is no failover for " + names + ": haven what-if says why"
		}
	}
	t.writeLine("  * %s", nodes)
	t.writeGroupCounts(r)
	if r.Pending != "" {
		t.writeLine("  * Configuration: %s is in force; %s is PENDING", r.Digest, r.Pending)
	}
	if r.Timing != nil {
		text, _ := health.TimingChange(r.Status)
		t.writeLine("  * Timing: %s", text)
	}
	if r.FileDiffers() {
		t.writeLine("  * Configuration: the file on %s differs from the configuration in force", r.Node)
	}
	if r.Maintenance {
		t.writeLine("")
		t.writeLine("  *** The whole cluster is in MAINTENANCE: nothing is started, stopped or monitored ***")
	}
}

// writeGroupCounts prints the summary's line about groups and resources.
func (t *statusText) writeGroupCounts(r control.Report) {
	resources := 0
	stopped := 0
	blocked := 0
	for _, g := range r.Groups {
		resources += len(g.Resources)
		if !g.ShouldRun() {
			stopped++
		}
		if g.State == api.GroupBlocked {
			blocked++
		}
	}

	var notes []string
	if stopped > 0 {
		notes = append(notes, phrase.Count(stopped, "group")+" stopped by order")
	}
	if blocked > 0 {
		notes = append(notes, phrase.Count(blocked, "group")+" BLOCKED")
	}

	text := phrase.Count(len(r.Groups), "group") + ", " + phrase.Count(resources, "resource") + " configured"
	if !knowsGroups(&r.Status) {
		text = "groups: not known"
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
			t.writeLine("  * %s: [ %s ]", title, strings.Join(names, " "))
		}
	}

	for _, n := range s.Nodes {
		if state := health.NodeState(n); state != "" {
			t.writeLine("  * Node %s: %s%s", n.Name, state, witnessSuffix(n))
		}
	}
	list("Online", false)
	list("Witness online", true)
	if armed := cli.ArmedWatchdogs(s.Nodes); len(armed) > 0 {
		t.writeLine("  * Watchdog armed: [ %s ]", strings.Join(armed, " "))
	}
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
		case api.CheckFailed:
			state = "FAILED"
		case api.CheckUnknown:
			state = "not checked yet"
			if len(d.Targets) == 1 && d.Targets[0] == s.Node {
				state = "checked by the other nodes"
			}
		}
		if d.Reason != "" {
			state += " - " + d.Reason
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
	if !knowsGroups(&s) {
		t.writeLine("  * not known: a witness hears of them from the coordinator")
	} else if len(s.Groups) == 0 {
		t.writeLine("  * none configured")
	}

	for _, g := range s.Groups {
		title := g.Name
		if g.Line != "" { // a witness does not know it
			title += " (" + shorten(g.Line, 60) + ")"
		}
		t.writeLine("  * Group %s:%s", title, groupFlags(g))
		for _, r := range g.Resources {
			t.writeLine("    * %s (%s):  %s", r.Name, displayAgent(g, r), resourceState(g, r))
			if r.Detail != "" {
				t.writeLine("        %s", r.Detail)
			}
			if g.Database != nil && g.Database.Resource == r.Name {
				t.writeDatabase(health.DatabaseOf(s, g))
			}
		}
		for _, r := range g.Elsewhere {
			t.writeLine("    * %s (%s):  %s AS WELL", r.Name, displayAgent(g, r), resourceState(g, r))
		}
		for _, line := range health.Failover(g) {
			t.writeLine("    failover: %s", line)
		}
		if t.why {
			t.writeReasons(g)
		}
	}
}

// groupFlags formats the state of a group that its resource lines do not show.
func groupFlags(g api.GroupStatus) string {
	var flags []string
	switch {
	case g.State == api.GroupBlocked:
		flags = append(flags, "BLOCKED")
	case g.State == api.GroupFailed:
		flags = append(flags, "FAILED")
	case stoppedHere(g):
		flags = append(flags, "(stopped here, not known elsewhere)")
	case g.State == api.GroupWaiting || g.State == api.GroupUnknown:
		flags = append(flags, strings.ToUpper(string(g.State)))
	}
	if !g.Wanted {
		flags = append(flags, "(stopped by order)")
	} else if g.StoppedWith != "" {
		flags = append(flags, "(stopped with "+g.StoppedWith+")")
	}
	if g.Maintenance {
		flags = append(flags, "(maintenance)")
	}
	if g.Unmanaged {
		flags = append(flags, "(unmanaged)")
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

// displayAgent returns a resource's agent for display. A database's agent, "primary", would only repeat the
// resource's name.
func displayAgent(g api.GroupStatus, r api.ResourceStatus) string {
	if g.Database != nil && g.Database.Resource == r.Name {
		return "database"
	}
	return r.Agent
}

func resourceState(g api.GroupStatus, r api.ResourceStatus) string {
	var text string
	switch r.State {
	case api.ResourceRunning:
		text = "Started"
	case api.ResourceStopped:
		text = "Stopped"
		if !g.Wanted {
			text += " (stopped by order)"
		}
	case api.ResourceStarting:
		text = "Starting"
	case api.ResourceStopping:
		text = "Stopping"
	case api.ResourceFailed, api.ResourceBlocked:
		text = "FAILED"
	case api.ResourceStopFailed:
		text = "FAILED to stop"
	default:
		text = "Unknown"
	}
	if r.Node != "" && (r.State != api.ResourceStopped || g.State == api.GroupUnknown) {
		text += " " + r.Node
	}
	if g.State == api.GroupBlocked && r.State != api.ResourceStopped {
		text += " (blocked)"
	}
	if r.Reason != "" {
		text += " - " + r.Reason
	}
	return text
}

func (t *statusText) writeReasons(g api.GroupStatus) {
	t.writeLine("    why: %s", explainRequires(g.Requires))
	if g.Database != nil {
		t.writeLine("      but only to a replica that is in sync")
	}
	if len(g.After) > 0 {
		t.writeLine("      it runs only after %s", phrase.And(g.After))
	}
	for _, w := range g.Why {
		if w.Node == "" {
			t.writeLine("      %s", w.Text)
		} else {
			t.writeLine("      %s: %s", w.Node, strings.TrimPrefix(w.Text, w.Node+" "))
		}
	}
}

// explainRequires explains when a group may fail over.
func explainRequires(word string) string {
	switch word {
	case "nothing":
		return "fails over when its owner has been silent for deadtime (requires nothing)"
	case "quorum":
		return "fails over when a silent owner must have stopped it (requires quorum)"
	case "fencing":
		return "fails over when a silent owner has been fenced (requires fencing)"
	}
	return "requires " + word
}

func (t *statusText) writeFailures(s api.Status) {
	title := "Failures:"
	for _, g := range s.Groups {
		for _, f := range g.Failures {
			if title != "" {
				t.writeLine("")
				t.writeLine("%s", title)
				title = ""
			}
			verdict := fmt.Sprintf("fail-count=%d limit=%d", f.Count, f.Limit)
			if f.Excludes() && g.NextTry == 0 && g.Owner != f.Node {
				verdict += fmt.Sprintf("; %s gets %s only as a last resort until %s", f.Node, g.Name, t.failureExpiry(f))
			}
			t.writeLine("  * %s/%s on %s: %s", g.Name, f.Resource, f.Node, verdict)
			t.writeLine("    %s at %s: %s", f.Action, t.env.FormatTime(f.Timestamp), f.Reason)
			t.writeLine("    to clear: haven resource cleanup %s/%s", g.Name, f.Resource)
		}
	}
}

// failureExpiry describes when a failure expires.
func (t *statusText) failureExpiry(f api.Failure) string {
	if f.Until == 0 {
		return "a cleanup"
	}
	return t.env.FormatTime(f.Until) + ", or a cleanup"
}

// writeActiveOrders prints the operators' orders still in force, each with its undo command.
func (t *statusText) writeActiveOrders(s api.Status) {
	for i, h := range health.ActiveOrders(s) {
		if i == 0 {
			t.writeLine("")
			t.writeLine("Ordered by hand:")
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
	t.writeLine("Links that are down:")
	for _, l := range down {
		t.writeLine("  * %s to %s, link %d: %s - %s, last heard %s",
			r.Node, l.Peer, l.Link, l.Local, l.Remote, t.env.FormatTime(l.LastHeard))
	}
}

// shorten cuts a text to at most n characters.
func shorten(text string, n int) string {
	r := []rune(strings.Join(strings.Fields(text), " "))
	if len(r) <= n {
		return string(r)
	}
	return string(slices.Concat(r[:n-1], []rune("…")))
}
