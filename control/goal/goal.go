// Package goal follows the effect of an operator's command. A [Goal] compares each new status with what the command
// should reach, and [Activity] reports the stops and starts on the way, with their downtime. It works on values
// alone: it has no clock and does no I/O.
package goal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/control/health"
	"haven/internal/diag"
	"haven/internal/phrase"
)

// Goal tracks the state that a request should reach. It is not safe for concurrent use.
type Goal struct {
	request  api.Request
	accepted api.RequestResult
	moved    bool // a move has been seen in force
	fencing  bool // fencing has been seen in progress
	boot     string
	excused  []string // see Excuse
}

// New returns the goal of a request that the cluster has accepted with that result.
func New(req api.Request, accepted api.RequestResult) *Goal {
	return &Goal{request: req, accepted: accepted}
}

// Progress is the result of comparing one status with a Goal.
type Progress struct {
	Final bool     // the goal is reached, or cannot be
	Fresh bool     // the result may not last: a service that has just started may still exit
	Busy  bool     // if not Final: the goal waits for an operation, which has a timeout of its own
	Code  api.Code // if Final: api.CodeOK, or why the goal cannot be reached
	Text  string   // the new state, the failure, or what is pending
}

func (p Progress) isReached() bool { return p.Final && p.Code == api.CodeOK }

func done(format string, a ...any) Progress {
	return Progress{Final: true, Code: api.CodeOK, Text: fmt.Sprintf(format, a...)}
}

func failed(code api.Code, format string, a ...any) Progress {
	return Progress{Final: true, Code: code, Text: fmt.Sprintf(format, a...)}
}

func pending(format string, a ...any) Progress {
	return Progress{Text: fmt.Sprintf(format, a...)}
}

// runningProgress returns the progress of a running group. The grant shows whether the group started after the request.
func (g *Goal) runningProgress(x api.GroupStatus) Progress {
	if _, recovering := x.Recovery(); recovering && g.changed(x) {
		return pending("%s%s", describeGroup(x), recoveryRemark(x))
	}
	v := afterHooks(x, done("%s", describeGroup(x)))
	v.Fresh = x.HasServices && g.changed(x)
	return v
}

// changed reports whether a group has been released or granted since the request. That is not known of
// a confirmation that was accepted without quorum, because it has no log entry.
func (g *Goal) changed(x api.GroupStatus) bool {
	return g.accepted.Index > 0 && x.Grant > g.accepted.Index
}

// failedBlocked returns the failure of a goal whose group cannot be stopped on a node.
func failedBlocked(x api.GroupStatus, node string) Progress {
	return failed(api.CodeError, "%s is blocked%s%s\nfix: resolve the cause, then run: haven resource cleanup %[1]s",
		phrase.Shell(x.Name), phrase.On(node), health.ReasonSuffix(x))
}

// failedFrozen returns the failure of a goal whose group is in maintenance or unmanaged.
func (g *Goal) failedFrozen(x api.GroupStatus) Progress {
	cause := ""
	for _, w := range x.Why {
		if w.Code == placement.ReasonFrozen {
			cause = w.Text
		}
	}
	cancel := ""
	if undo := Undo(g.request, g.accepted); undo != "" {
		cancel = "\nto cancel the command: " + undo
	}
	return failed(api.CodeUnsatisfied, "%s is still %s%s; the command takes effect when Haven manages it again\ncause: %s%s",
		x.Name, StateOf(x), phrase.On(x.Owner), cause, cancel)
}

// Evaluate compares a status with the goal. It must be given the statuses in their order.
func (g *Goal) Evaluate(s api.Status) Progress {
	if s.Index < g.accepted.Index {
		return pending("%s has not applied the command yet", s.Node)
	}
	forcedQuorum := g.accepted.Recovered || g.accepted.Alone
	if forcedQuorum && !s.Quorum {
		return pending("%s has no quorum yet", s.Node)
	}
	if s.Index-s.ViewLag < g.accepted.Index {
		return pending("the coordinator has not reported the command's effect yet")
	}
	if g.request.Verb == api.RequestConfig && g.request.Base != "" && s.Digest == g.request.Base {
		// A configuration can become active with a later entry than the one that was accepted.
		return pending("the coordinator has not reported the new configuration yet")
	}
	progress := g.checkSubject(s)
	if progress.isReached() && g.movesGroups() {
		progress = g.awaitOthers(s, progress)
	}
	if progress.isReached() && g.movesGroups() {
		progress = g.requireRunning(s, progress)
	}
	progress.Busy = !progress.Final && g.busy(s)
	return progress
}

// checkSubject is the goal for the group or node that the request names.
func (g *Goal) checkSubject(s api.Status) Progress {
	switch g.request.Verb {
	case api.RequestStandby, api.RequestOnline, api.RequestReboot:
		return g.checkNode(s)
	case api.RequestFence, api.RequestConfirm:
		return g.checkFenced(s)
	case api.RequestTestWatchdog:
		return g.checkWatchdogTested(s)
	case api.RequestStopAll:
		return g.checkClusterStopped(s)
	case api.RequestStartAll:
		return g.checkClusterStarted(s)
	case api.RequestForget:
		return g.checkForgotten(s)
	case api.RequestDrain, api.RequestDisable, api.RequestEnable:
		// The cluster does not track connections; Client.Directors shows them.
		return done("%s", g.accepted.Text)
	case api.RequestRenew: // the reply has waited for the effect
		return done("the groups of %s keep running while havend restarts", g.request.Node)
	case api.RequestCancelReboot:
		return done("the reboot of %s is canceled", g.request.Node)
	case api.RequestMaintenance, api.RequestReady:
		if g.request.Group == "" {
			return g.checkMaintenance(s)
		}
	}
	return g.checkGroup(s)
}

// checkGroup is the goal of the requests that name a group.
func (g *Goal) checkGroup(s api.Status) Progress {
	group, exists := s.FindGroup(g.request.Group)
	if !exists && g.request.Verb == api.RequestConfig {
		return done("group %s is stopped and removed", g.request.Group)
	}
	if !exists {
		return failed(api.CodeNoSuch, "group %s no longer exists", g.request.Group)
	}
	switch g.request.Verb {
	case api.RequestMaintenance, api.RequestReady, api.RequestUnmanage, api.RequestManage:
		return g.checkManaged(s, group)
	}
	if group.State == api.GroupBlocked && g.request.Verb != api.RequestCleanup && !group.AwaitsFencing() {
		if !needsCleanup(group) {
			return pendingGroup(group)
		}
		return failedBlocked(group, group.BlockedOn())
	}
	progress := g.checkPlacement(s, group)
	if g.request.Verb != api.RequestConfig { // a new database gets its replicas by later commands
		progress = g.checkPromotion(s, group, progress)
	}
	if progress.Final {
		return progress
	}
	return g.checkObstacles(s, group, progress)
}

// checkObstacles ends the wait for a group that only an operator can start or stop. Otherwise it returns waiting.
func (g *Goal) checkObstacles(s api.Status, x api.GroupStatus, waiting Progress) Progress {
	if x.HasReason(placement.ReasonFrozen) {
		bannedElsewhere := g.request.Verb == api.RequestBan && x.Owner != g.node()
		if bannedElsewhere || g.request.Verb == api.RequestClear || g.request.Verb == api.RequestCleanup {
			return done("%s is %s%s, and is not managed", x.Name, StateOf(x), phrase.On(x.Owner))
		}
		return g.failedFrozen(x)
	}
	if x.StopBlocker() != nil {
		return failedByDependent(x)
	}
	if first := deadPrerequisite(s, x); first != nil && x.Wanted && x.Owner == "" {
		return failed(api.CodeUnsatisfied, "%s is not running because it depends on %s\ncause: %s",
			x.Name, first.Name, describeGroup(*first))
	}
	return withMaintenanceFix(s, x, waiting)
}

// withMaintenanceFix adds to the progress of a waiting group how to end a wait that a maintenance has caused.
func withMaintenanceFix(s api.Status, x api.GroupStatus, waiting Progress) Progress {
	if fix := health.AwaitedStopFix(s, x); fix != "" && waitsForMaintenance(s, x) {
		waiting.Text += "\nfix: " + fix
	}
	return waiting
}

// waitsForMaintenance reports whether the start of a group waits for a node that is in maintenance, or has shut down
// during one. Haven neither fences such a node nor stops anything there, so only an operator can end the wait.
func waitsForMaintenance(s api.Status, x api.GroupStatus) bool {
	return slices.ContainsFunc(x.Why, func(w api.Reason) bool {
		n, known := s.FindNode(w.Node)
		return known && w.Code == placement.ReasonWaitingStop && (n.Maintenance || n.State == api.NodeLeft)
	})
}

// node returns the node that the request names, or that the cluster has chosen for it.
func (g *Goal) node() string { return cmp.Or(g.accepted.Node, g.request.Node) }

// checkPromotion returns v, unless the group has a new primary that is not ready yet.
func (g *Goal) checkPromotion(s api.Status, x api.GroupStatus, v Progress) Progress {
	if v.isReached() && x.State == api.GroupRunning && x.Grant > g.accepted.Index {
		return afterPromotion(s, x, v)
	}
	return v
}

// checkPlacement is the goal of the requests that start, stop or move a group.
func (g *Goal) checkPlacement(s api.Status, group api.GroupStatus) Progress {
	switch g.request.Verb {
	case api.RequestStop:
		return g.checkStopped(group)
	case api.RequestMove:
		return g.checkMoved(group)
	case api.RequestBan:
		return g.checkBanned(group)
	case api.RequestClear:
		return g.checkCleared(group)
	case api.RequestCleanup:
		return g.checkCleanup(group)
	case api.RequestConfig:
		return g.checkConfigured(s, group)
	case api.RequestStopResource, api.RequestStartResource, api.RequestRestartResource:
		return g.checkResource(group)
	}
	return g.checkRunning(group)
}

// checkConfigured is the goal of a configuration for one group: the group runs with its new line, unless a request
// prevents that. A removed group is no longer wanted, and leaves the status once it has stopped.
func (g *Goal) checkConfigured(s api.Status, x api.GroupStatus) Progress {
	switch {
	case x.HasReason(placement.ReasonFrozen):
		return done("%s is in maintenance or unmanaged, so none of its resources is stopped or started until that ends", x.Name)
	case !x.Wanted:
		return g.checkStopped(x)
	case len(x.Uninspected) > 0:
		return pending("checking the requirements of %s on %s", x.Name, phrase.And(x.Uninspected))
	case x.HasReason(placement.ReasonOldLine):
		return pending("%s is not running with its new definition yet", x.Name)
	}
	if first := inactivePrerequisite(s, x); first != nil && staysRunning(x) {
		// The coordinator interrupts the dependents only in a later log entry.
		return pending("%s depends on %s, which is not running", x.Name, first.Name)
	}
	progress := g.checkSettled(x)
	if progress.Code == api.CodeUnsatisfied {
		progress.Fresh = true // the nodes may still be arming a watchdog, or connecting their storage
	}
	return progress
}

// checkRunning is the goal of start and restart. Only a newer grant proves a restart.
func (g *Goal) checkRunning(x api.GroupStatus) Progress {
	switch {
	case !x.Wanted:
		return pending("the start of %s has not been applied yet", x.Name)
	case staysRunning(x) && (g.request.Verb == api.RequestStart || x.Grant > g.accepted.Index):
		return g.runningProgress(x)
	}
	return g.notRunningProgress(x)
}

// notRunningProgress returns the progress of a group that does not run yet. It is final if no node is eligible.
func (g *Goal) notRunningProgress(x api.GroupStatus) Progress {
	if x.IsExcludedEverywhere() {
		return failed(api.CodeUnsatisfied, "no node can run %s%s", x.Name, health.ReasonSuffix(x))
	}
	return pendingGroup(x)
}

func (g *Goal) checkStopped(x api.GroupStatus) Progress {
	if !x.Wanted && x.State == api.GroupStopped {
		return afterHooks(x, stopped(x))
	}
	return pendingGroup(x)
}

// stopped returns the outcome for a group that is stopped on all nodes that respond.
func stopped(x api.GroupStatus) Progress {
	if len(x.MayRunOn) == 0 {
		return done("%s is stopped", x.Name)
	}
	return failed(api.CodeUnsatisfied, "%s may still run on %s, which the cluster cannot reach; Haven stops it there when contact is restored\n"+
		"fix: restore contact, or power off %[2]s and run: haven node confirm-fenced %[3]s",
		x.Name, phrase.And(x.MayRunOn), strings.Join(x.MayRunOn, " "))
}

func (g *Goal) checkMoved(x api.GroupStatus) Progress {
	to := g.node()
	if to == "" { // the move has no target, so only a newer grant shows that the group has moved
		return g.checkRunning(x)
	}
	before := g.moved
	g.moved = x.Moved == to
	if x.State == api.GroupRunning && x.Owner == to {
		return g.runningProgress(x)
	}
	cancelled := before && !g.moved
	if cancelled && x.Moved != "" {
		return failed(api.CodeUnsatisfied, "the move of %s to %s was replaced by a move to %s", x.Name, to, x.Moved)
	}
	elsewhere := x.Owner != "" && x.Owner != to && x.Grant > g.accepted.Index
	if cancelled || elsewhere {
		return failed(api.CodeUnsatisfied, "failed to move %s to %s%s\n%s", x.Name, to, health.ReasonSuffix(x), afterFailedMove(x))
	}
	if !g.moved {
		return pending("the move of %s to %s has not been applied yet", x.Name, to)
	}
	for _, w := range x.Why {
		if w.Node == to && w.Excludes() {
			return failed(api.CodeUnsatisfied, "%s cannot run on %s: %s\n%s",
				x.Name, to, diag.Join(w.Text, w.Output), afterFailedMove(x))
		}
	}
	return g.notRunningProgress(x)
}

// afterFailedMove says what becomes of the group and of the move. A grant to another node clears the move.
func afterFailedMove(x api.GroupStatus) string {
	switch {
	case x.Moved == "":
		return fmt.Sprintf("%s is %s%s, and the move was cleared", x.Name, StateOf(x), phrase.On(x.Owner))
	case staysRunning(x):
		return fmt.Sprintf("%s is still %s on %s, and the move remains in effect; undo: haven resource clear %[1]s",
			phrase.Shell(x.Name), StateOf(x), x.Owner)
	case x.IsExcludedEverywhere():
		return x.Name + " is DOWN: no other node can run it"
	}
	return x.Name + " is failing back to another node, which clears the move; follow it with: haven status --watch"
}

func (g *Goal) checkBanned(x api.GroupStatus) Progress {
	from := g.node()
	switch {
	case !slices.ContainsFunc(x.Bans, func(b api.Ban) bool { return from == "" || b.Node == from }):
		return pending("the ban of %s has not been applied yet", x.Name)
	case from != "" && x.Owner == from && x.State != api.GroupStopped:
		return pendingGroup(x)
	case !x.ShouldRun() && x.State == api.GroupStopped:
		return done("%s is banned%s, and stopped", x.Name, phrase.On(from))
	case staysRunning(x):
		return g.runningProgress(x)
	}
	if x.IsExcludedEverywhere() {
		return done("%s is banned%s, and DOWN because no other node can run it; undo: %s",
			x.Name, phrase.On(from), Undo(g.request, g.accepted))
	}
	return g.notRunningProgress(x)
}

func (g *Goal) checkCleared(x api.GroupStatus) Progress {
	node := g.request.Node
	if x.Moved != "" && (node == "" || x.Moved == node) {
		return pending("the move of %s to %s has not been cleared yet", x.Name, x.Moved)
	}
	for _, b := range x.Bans {
		if node == "" || b.Node == node {
			return pending("the ban of %s on %s has not been cleared yet", x.Name, b.Node)
		}
	}
	progress := g.checkSettled(x)
	if progress.Code == api.CodeUnsatisfied && x.IsExcludedEverywhere() && x.HasReason(placement.ReasonOlder) {
		// The status advises this request as the step before a forced move, so the request is not expected to start the
		// group.
		return done("%s has no move or ban%s any more, but is still DOWN%s", x.Name, phrase.On(node), health.ReasonSuffix(x))
	}
	return progress
}

func (g *Goal) checkCleanup(x api.GroupStatus) Progress {
	again := ""
	for _, f := range x.Failures {
		switch {
		case g.request.Resource != "" && f.Resource != g.request.Resource:
		case g.request.Node != "" && f.Node != g.request.Node:
		case f.Index <= g.accepted.Index:
			return pending("%s/%s still has failures on %s: %s", x.Name, f.Resource, f.Node, diag.Join(f.Reason, f.Output))
		default:
			again += fmt.Sprintf("; %s of %s failed again on %s: %s", f.Action, f.Resource, f.Node, diag.Join(f.Reason, f.Output))
		}
	}
	if again != "" && x.State == api.GroupFailed {
		return failed(api.CodeError, "%s is DOWN%s", x.Name, again)
	}
	if again != "" && needsCleanup(x) {
		return failedBlocked(x, x.BlockedOn())
	}
	if again != "" && staysRunning(x) {
		v := g.runningProgress(x)
		v.Text += again
		return v
	}
	if x.State == api.GroupBlocked || x.State == api.GroupUnknown {
		return pendingGroup(x)
	}
	// A group without an owner counts as stopped while its nodes probe it, but the probes may find it still running.
	isProbing := func(r api.ResourceStatus) bool {
		return r.State == api.ResourceUnknown && r.Node != "" && r.Reason == ""
	}
	if i := slices.IndexFunc(x.Resources, isProbing); i >= 0 && x.State == api.GroupStopped {
		return pending("%s is probing %s/%s", x.Resources[i].Node, x.Name, x.Resources[i].Name)
	}
	return g.checkSettled(x)
}

// checkSettled is the goal of clear and cleanup: the group has reached a stable state.
func (g *Goal) checkSettled(x api.GroupStatus) Progress {
	switch {
	case staysRunning(x):
		return g.runningProgress(x)
	case !x.ShouldRun() && x.State == api.GroupStopped:
		return stopped(x)
	}
	return g.notRunningProgress(x)
}

// checkNode is the goal of standby, online and reboot.
func (g *Goal) checkNode(s api.Status) Progress {
	n, ok := s.FindNode(g.request.Node)
	if !ok {
		return failed(api.CodeNoSuch, "node %s no longer exists", g.request.Node)
	}
	if g.request.Verb == api.RequestOnline {
		switch n.State {
		case api.NodeOnline:
			return done("node %s is online", n.Name)
		case api.NodeOffline, api.NodeLeft, api.NodeLeaving, api.NodeFenced, api.NodeMaintenance:
			return done("node %s is out of standby; its state is %s", n.Name, n.State)
		}
		return pending("node %s is %s", n.Name, n.State)
	}
	if n.State == api.NodeOnline || n.State == api.NodePending {
		return pending("node %s is %s", n.Name, n.State)
	}
	return g.checkEvacuated(s, n)
}

// activeOn reports whether a node may still run a part of the group.
func activeOn(x api.GroupStatus, node string) bool {
	if x.Owner == node && x.State != api.GroupStopped && x.State != api.GroupWaiting {
		return true
	}
	return slices.ContainsFunc(x.Resources, func(r api.ResourceStatus) bool {
		return r.Node == node && r.State != api.ResourceStopped
	})
}

// checkEvacuated waits until every group has left a standby node and, if it can, runs elsewhere.
func (g *Goal) checkEvacuated(s api.Status, n api.NodeStatus) Progress {
	var stranded []string
	for _, x := range s.Groups {
		here := activeOn(x, n.Name)
		switch {
		case here && needsCleanup(x):
			return failedBlocked(x, n.Name)
		case here && x.HasReason(placement.ReasonFrozen):
			return g.failedFrozen(x)
		case here && x.StopBlocker() != nil:
			return failedByDependent(x)
		case here, g.inTransit(s, x):
			return pendingGroup(x)
		case g.changed(x) && x.ShouldRun() && x.State != api.GroupRunning:
			stranded = append(stranded, x.Name)
		}
	}
	undo := Undo(g.request, g.accepted)
	if len(stranded) == 0 {
		return done("node %s is in standby; undo: %s", n.Name, undo)
	}
	return done("node %s is in standby; no other node can run %s; undo: %s", n.Name, strings.Join(stranded, ", "), undo)
}

// checkFenced is the goal of fence and confirm-fenced.
func (g *Goal) checkFenced(s api.Status) Progress {
	n, ok := s.FindNode(g.request.Node)
	if !ok {
		return failed(api.CodeNoSuch, "node %s no longer exists", g.request.Node)
	}
	if g.boot == "" {
		g.boot = n.Boot
	}
	switch x := n.Fencing; {
	case g.request.Verb == api.RequestConfirm && g.accepted.Index == 0 && !g.accepted.Bare:
		return done("%s", g.accepted.Text) // the answer to a confirmation without quorum says what follows
	case n.Fenced:
		return done("node %s is fenced", n.Name)
	case x == nil && n.Boot != g.boot:
		return done("node %s was fenced, and has booted again", n.Name)
	case x == nil && g.request.Verb == api.RequestConfirm && !n.IsPresent():
		return done("node %s is confirmed to be powered off", n.Name)
	case x == nil && g.fencing && n.IsPresent():
		return failed(api.CodeError, "node %s was not fenced: it is %s, and no fencing is in progress", n.Name, n.State)
	case x == nil:
		return pending("fencing of %s has not begun yet", n.Name)
	case x.Tries >= maxFencingAttempts:
		return failed(api.CodeError,
			"failed to fence %s in %d attempts; Haven keeps retrying, but only a few times while the node is online\ncause: %s\n"+
				"fix: if you have verified that it is powered off, run: haven node confirm-fenced %[1]s",
			n.Name, x.Tries, diag.Join(x.Reason, x.Output))
	default:
		g.fencing = true
		return pending("%s", health.FencingText(n))
	}
}

// checkWatchdogTested is the goal of test-watchdog.
func (g *Goal) checkWatchdogTested(s api.Status) Progress {
	n, ok := s.FindNode(g.request.Node)
	if !ok {
		return failed(api.CodeNoSuch, "node %s no longer exists", g.request.Node)
	}
	switch test := n.WatchdogTest; {
	case test == nil || test.Index < g.accepted.Index:
		return pending("the test of %s has not begun yet", n.Name)
	case test.Outcome.IsOpen():
		return pending("%s", test.Describe(n.Name))
	case test.Outcome == api.WatchdogPassed:
		return done("%s", test.Describe(n.Name))
	default:
		return failed(api.CodeError, "%s", test.Describe(n.Name))
	}
}

// maxFencingAttempts is the number of failed fencing attempts after which Wait gives up. Each attempt is
// made by a different node.
const maxFencingAttempts = 2

func (g *Goal) checkForgotten(s api.Status) Progress {
	n, ok := s.FindNode(g.request.Node)
	if ok && n.Voter {
		return pending("node %s still has its vote", n.Name)
	}
	return done("node %s is forgotten: it has no vote, and joins as a new node if it returns", g.request.Node)
}

// checkMaintenance is the goal for a node or the whole cluster.
func (g *Goal) checkMaintenance(s api.Status) Progress {
	what := "the whole cluster"
	is := s.Maintenance
	on := g.request.Verb == api.RequestMaintenance
	if g.request.Node != "" {
		n, ok := s.FindNode(g.request.Node)
		if !ok {
			return failed(api.CodeNoSuch, "node %s no longer exists", g.request.Node)
		}
		what = "node " + n.Name
		is = n.Maintenance
	}
	if is != on {
		return pending("the command for %s has not been applied yet", what)
	}
	offline := ""
	for _, x := range s.Groups {
		concerned := x.Owner != "" && (g.request.Node == "" || x.Owner == g.request.Node)
		owner, _ := s.FindNode(x.Owner)
		switch {
		case !concerned:
		case !on && owner.State == api.NodePending: // its groups cannot fail over until it has confirmed the end
			return pending("waiting for %s to join", owner.Name)
		case !owner.IsPresent():
			offline = offlineOwnerNote(x)
		case on && !x.Permanent:
			return pendingPermanent(x)
		case !on && x.State == api.GroupUnknown:
			return pending("probing %s", x.Name)
		}
	}
	if on {
		return done("%s is in maintenance%s; undo: %s", what, offline, Undo(g.request, g.accepted))
	}
	return done("%s is out of maintenance%s", what, remainingMaintenance(s))
}

// remainingMaintenance names the maintenance of the cluster and of nodes that is still in force, or returns "".
func remainingMaintenance(s api.Status) (text string) {
	if s.Maintenance {
		text = "\nthe whole cluster is still in maintenance; to end that: haven node ready --all"
	}
	for _, n := range s.Nodes {
		if n.Maintenance {
			text += fmt.Sprintf("\nnode %s is still in maintenance; to end that: haven node ready %[1]s", n.Name)
		}
	}
	return text
}

// pendingPermanent is the progress of a group in maintenance whose virtual IPs would still expire without the daemon.
func pendingPermanent(x api.GroupStatus) Progress {
	return pending("%s has not made the virtual IPs of %s permanent yet", x.Owner, x.Name)
}

func offlineOwnerNote(x api.GroupStatus) string {
	return fmt.Sprintf("; %s, the owner of %s, is offline and has not confirmed it", x.Owner, x.Name)
}

// checkManaged is the goal of maintenance, ready, unmanage and manage for one group.
func (g *Goal) checkManaged(s api.Status, x api.GroupStatus) Progress {
	word := "in maintenance"
	is := x.Maintenance
	if g.request.Verb == api.RequestUnmanage || g.request.Verb == api.RequestManage {
		word = "unmanaged"
		is = x.Unmanaged
	}
	on := g.request.Verb == api.RequestMaintenance || g.request.Verb == api.RequestUnmanage
	switch {
	case is != on:
		return pending("the command for %s has not been applied yet", x.Name)
	case on && x.Owner != "" && !s.IsPresent(x.Owner):
		return done("%s is %s%s; undo: %s", x.Name, word, offlineOwnerNote(x), Undo(g.request, g.accepted))
	case on && x.Owner != "" && !x.Permanent:
		return pendingPermanent(x)
	case on:
		return done("%s is %s; undo: %s", x.Name, word, Undo(g.request, g.accepted))
	case x.State == api.GroupUnknown && s.IsPresent(x.Owner):
		return pending("probing %s", x.Name)
	}
	where := ""
	if StateOf(x) == api.GroupRunning {
		where = phrase.On(x.Owner)
	}
	return done("%s is no longer %s; it is %s%s", x.Name, word, StateOf(x), where)
}

// Undo returns the command that takes back a request with that result, or "" if there is none.
func Undo(req api.Request, r api.RequestResult) string {
	req.Node = cmp.Or(r.Node, req.Node)
	return req.Undo()
}
