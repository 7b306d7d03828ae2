package health

import (
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/internal/phrase"
)

// Goal tracks the state that an order should reach. It is not safe for concurrent use.
type Goal struct {
	order    api.Order
	accepted api.OrderResult
	inForce  bool // a move has been seen in force
	fencing  bool // fencing has been seen in progress
	boot     string
}

// NewGoal returns the goal of an order that the cluster has accepted with that result.
func NewGoal(o api.Order, accepted api.OrderResult) *Goal {
	return &Goal{order: o, accepted: accepted}
}

// Progress is the result of comparing one status with a Goal.
type Progress struct {
	Final bool     // the goal is reached, or cannot be
	Fresh bool     // it may not last: a service that has just started may still exit
	Code  api.Code // if Final: api.CodeOK, or why the goal cannot be reached
	Text  string   // the new state, the failure, or what is pending
}

func done(format string, a ...any) Progress {
	return Progress{Final: true, Code: api.CodeOK, Text: fmt.Sprintf(format, a...)}
}

func failed(code api.Code, format string, a ...any) Progress {
	return Progress{Final: true, Code: code, Text: fmt.Sprintf(format, a...)}
}

// runningProgress returns the progress of a running group. The grant shows whether it started after the order.
func (g *Goal) runningProgress(x api.GroupStatus) Progress {
	v := afterHooks(x, done("group %s runs%s", x.Name, phrase.On(x.Owner)))
	v.Fresh = x.HasServices && x.Grant > g.accepted.Index
	return v
}

func pending(format string, a ...any) Progress {
	return Progress{Text: fmt.Sprintf(format, a...)}
}

// Evaluate compares a status with the goal. It must be given the statuses in their order.
func (g *Goal) Evaluate(s api.Status) Progress {
	if s.Index < g.accepted.Index {
		return pending("%s has not applied the order yet", s.Node)
	}
	switch g.order.Verb {
	case api.OrderStandby, api.OrderOnline:
		return g.checkNode(s)
	case api.OrderFence, api.OrderConfirm:
		return g.checkFenced(s)
	case api.OrderStopAll:
		return g.checkClusterStopped(s)
	case api.OrderStartAll:
		return g.checkClusterStarted(s)
	case api.OrderForget:
		return g.checkForgotten(s)
	case api.OrderDrain, api.OrderDisable, api.OrderEnable:
		// The cluster does not track connections; Client.Directors shows them.
		return done("%s", g.accepted.Text)
	case api.OrderMaintenance, api.OrderReady:
		if g.order.Group == "" {
			return g.checkMaintenance(s)
		}
	}

	i := slices.IndexFunc(s.Groups, func(x api.GroupStatus) bool { return x.Name == g.order.Group })
	if i < 0 && g.order.Verb == api.OrderConfig {
		return done("group %s is stopped and removed", g.order.Group)
	}
	if i < 0 {
		return failed(api.CodeNoSuch, "there is no group %s any longer", g.order.Group)
	}
	group := s.Groups[i]
	switch g.order.Verb {
	case api.OrderMaintenance, api.OrderReady, api.OrderUnmanage, api.OrderManage:
		return g.checkManaged(group)
	}
	if group.State == api.GroupBlocked && g.order.Verb != api.OrderCleanup && !beingFenced(group) {
		return failed(api.CodeError, "group %s is blocked%s%s: fix the cause, then: haven resource cleanup %s",
			group.Name, phrase.On(blockedOn(group)), reasonSuffix(group), group.Name)
	}
	progress := g.checkPlacement(group)
	if g.order.Verb != api.OrderConfig { // a new database gets its replicas by later commands
		progress = g.checkPromotion(s, group, progress)
	}
	return g.withDependencies(s, group, progress)
}

// checkPromotion returns v, unless the group has a new primary that is not ready yet.
func (g *Goal) checkPromotion(s api.Status, x api.GroupStatus, v Progress) Progress {
	reached := v.Final && v.Code == api.CodeOK
	if reached && x.State == api.GroupRunning && x.Grant > g.accepted.Index {
		return afterPromotion(s, x, v)
	}
	return v
}

// checkPlacement is the goal of the orders that start, stop or move a group.
func (g *Goal) checkPlacement(group api.GroupStatus) Progress {
	switch g.order.Verb {
	case api.OrderStop:
		return g.checkStopped(group)
	case api.OrderMove:
		return g.checkMoved(group)
	case api.OrderBan:
		return g.checkBanned(group)
	case api.OrderClear:
		return g.checkCleared(group)
	case api.OrderCleanup:
		return g.checkCleanup(group)
	case api.OrderConfig:
		return g.checkConfigured(group)
	}
	return g.checkRunning(group)
}

// checkConfigured is the goal of a configuration for one group: it runs with its new line, unless an order
// prevents that. A removed group is no longer wanted, and leaves the status once it has stopped.
func (g *Goal) checkConfigured(x api.GroupStatus) Progress {
	switch {
	case hasReason(x, placement.ReasonFrozen):
		return done("group %s is in maintenance or unmanaged: it is not touched until that ends", x.Name)
	case !x.Wanted:
		return g.checkStopped(x)
	case len(x.Uninspected) > 0:
		return pending("group %s is being checked on %s", x.Name, phrase.And(x.Uninspected))
	case hasReason(x, placement.ReasonOldDefinition):
		return failed(api.CodeUnsatisfied, "group %s keeps its old line: no node can run the new one", x.Name)
	case hasReason(x, placement.ReasonOldLine):
		return pending("group %s does not run with its new line yet", x.Name)
	}
	progress := g.checkSettled(x)
	if progress.Code == api.CodeUnsatisfied {
		progress.Fresh = true // the nodes may still be arming a watchdog, or connecting their storage
	}
	return progress
}

// checkRunning is the goal of start and restart. Only a newer grant proves a restart.
func (g *Goal) checkRunning(x api.GroupStatus) Progress {
	running := x.State == api.GroupRunning && x.Owner != ""
	switch {
	case !x.Wanted:
		return pending("group %s is not ordered to run yet", x.Name)
	case running && (g.order.Verb == api.OrderStart || x.Grant > g.accepted.Index):
		return g.runningProgress(x)
	}
	return g.notRunningProgress(x)
}

// notRunningProgress returns the progress of a group that does not run yet. It is final if no node is eligible.
func (g *Goal) notRunningProgress(x api.GroupStatus) Progress {
	if excludedEverywhere(x) {
		return failed(api.CodeUnsatisfied, "group %s does not run: no node can run it%s", x.Name, reasonSuffix(x))
	}
	return pending("group %s is %s%s%s", x.Name, x.State, phrase.On(x.Owner), reasonSuffix(x))
}

func (g *Goal) checkStopped(x api.GroupStatus) Progress {
	if !x.Wanted && x.State == api.GroupStopped {
		return afterHooks(x, done("group %s is stopped", x.Name))
	}
	return pending("group %s is %s%s%s", x.Name, x.State, phrase.On(x.Owner), reasonSuffix(x))
}

func (g *Goal) checkMoved(x api.GroupStatus) Progress {
	to := g.accepted.Node
	if to == "" {
		to = g.order.Node
	}
	if to == "" { // anywhere else: only a newer grant shows it
		return g.checkRunning(x)
	}
	before := g.inForce
	g.inForce = x.Moved == to
	if x.State == api.GroupRunning && x.Owner == to {
		return g.runningProgress(x)
	}
	cancelled := before && !g.inForce
	elsewhere := x.Owner != "" && x.Owner != to && x.Grant > g.accepted.Index
	if cancelled || elsewhere {
		return failed(api.CodeUnsatisfied, "group %s could not move to %s%s", x.Name, to, reasonSuffix(x))
	}
	if !g.inForce {
		return pending("the move of group %s to %s is not in force yet", x.Name, to)
	}
	for _, w := range x.Why {
		if w.Node == to && w.Excludes() {
			return failed(api.CodeUnsatisfied, "group %s cannot run on %s: %s", x.Name, to, w.Text)
		}
	}
	return g.notRunningProgress(x)
}

func (g *Goal) checkBanned(x api.GroupStatus) Progress {
	from := g.accepted.Node
	if from == "" {
		from = g.order.Node
	}
	switch {
	case !slices.ContainsFunc(x.Bans, func(b api.Ban) bool { return from == "" || b.Node == from }):
		return pending("the ban of group %s is not in force yet", x.Name)
	case from != "" && x.Owner == from && x.State != api.GroupStopped:
		return pending("group %s is %s%s", x.Name, x.State, phrase.On(x.Owner))
	case !x.ShouldRun() && x.State == api.GroupStopped:
		return done("group %s is banned%s, and stopped by order", x.Name, phrase.On(from))
	case x.State == api.GroupRunning:
		return g.runningProgress(x)
	}
	if excludedEverywhere(x) {
		return done("group %s is banned%s and does not run: no other node can run it%s; undo: %s",
			x.Name, phrase.On(from), reasonSuffix(x), Undo(g.order, g.accepted))
	}
	return g.notRunningProgress(x)
}

func (g *Goal) checkCleared(x api.GroupStatus) Progress {
	node := g.order.Node
	if x.Moved != "" && (node == "" || x.Moved == node) {
		return pending("the move of group %s to %s is still in force", x.Name, x.Moved)
	}
	for _, b := range x.Bans {
		if node == "" || b.Node == node {
			return pending("the ban of group %s on %s is still in force", x.Name, b.Node)
		}
	}
	return g.checkSettled(x)
}

func (g *Goal) checkCleanup(x api.GroupStatus) Progress {
	again := ""
	for _, f := range x.Failures {
		switch {
		case g.order.Resource != "" && f.Resource != g.order.Resource:
		case g.order.Node != "" && f.Node != g.order.Node:
		case f.Index <= g.accepted.Index:
			return pending("%s/%s still has failures on %s: %s", x.Name, f.Resource, f.Node, f.Reason)
		default:
			again += fmt.Sprintf("; %s of %s failed again on %s: %s", f.Action, f.Resource, f.Node, f.Reason)
		}
	}
	if again != "" && x.State == api.GroupFailed {
		return failed(api.CodeError, "group %s does not run%s", x.Name, again)
	}
	if again != "" && x.State == api.GroupRunning {
		v := g.runningProgress(x)
		v.Text += again
		return v
	}
	if x.State == api.GroupBlocked || x.State == api.GroupFailed || x.State == api.GroupUnknown {
		return pending("group %s is %s%s%s", x.Name, x.State, phrase.On(x.Owner), reasonSuffix(x))
	}
	return g.checkSettled(x)
}

// checkSettled is the goal of clear and cleanup: the group has reached a stable state.
func (g *Goal) checkSettled(x api.GroupStatus) Progress {
	switch {
	case x.State == api.GroupRunning:
		return g.runningProgress(x)
	case !x.ShouldRun() && x.State == api.GroupStopped:
		return done("group %s is stopped by order", x.Name)
	}
	return g.notRunningProgress(x)
}

// checkNode is the goal of standby and online.
func (g *Goal) checkNode(s api.Status) Progress {
	n, ok := findNode(s, g.order.Node)
	if !ok {
		return failed(api.CodeNoSuch, "there is no node %s any longer", g.order.Node)
	}
	if g.order.Verb == api.OrderOnline {
		switch n.State {
		case api.NodeOnline:
			return done("node %s is online", n.Name)
		case api.NodeOffline, api.NodeLeft, api.NodeLeaving, api.NodeFenced, api.NodeMaintenance:
			return done("node %s may run groups again; it is %s", n.Name, n.State)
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
	var stopping []string
	for _, x := range s.Groups {
		here := activeOn(x, n.Name)
		down := x.ShouldRun() && x.State != api.GroupRunning
		switch {
		case here && x.State == api.GroupBlocked && !beingFenced(x):
			return failed(api.CodeError, "group %s is blocked on %s%s: fix the cause, then: haven resource cleanup %s",
				x.Name, n.Name, reasonSuffix(x), x.Name)
		case here && stopBlocker(x) != nil:
			return failedByDependent(x)
		case here:
			return pending("group %s is %s on %s%s", x.Name, x.State, n.Name, reasonSuffix(x))
		case x.AwaitHooks:
			return pending("group %s still runs its hooks", x.Name)
		case excludedEverywhere(x), down && deadPrerequisite(s, x) != nil:
			stopping = append(stopping, x.Name)
		case down && x.State != api.GroupFailed && x.State != api.GroupBlocked:
			return pending("group %s is %s%s%s", x.Name, x.State, phrase.On(x.Owner), reasonSuffix(x))
		}
		if v := g.checkPromotion(s, x, Progress{Final: true}); !v.Final {
			return v
		}
	}
	if len(stopping) > 0 {
		down := "they are down"
		if len(stopping) == 1 {
			down = "it is down"
		}
		return done("node %s runs nothing; no other node can run %s: %s; undo: %s",
			n.Name, strings.Join(stopping, ", "), down, Undo(g.order, g.accepted))
	}
	return done("node %s runs nothing", n.Name)
}

// checkFenced is the goal of fence and confirm-fenced.
func (g *Goal) checkFenced(s api.Status) Progress {
	n, ok := findNode(s, g.order.Node)
	if !ok {
		return failed(api.CodeNoSuch, "there is no node %s any longer", g.order.Node)
	}
	if g.boot == "" {
		g.boot = n.Boot
	}
	switch x := n.Fencing; {
	case n.Fenced:
		return done("node %s is off", n.Name)
	case x == nil && n.Boot != g.boot:
		return done("node %s was off; it has been started again", n.Name)
	case x == nil && g.order.Verb == api.OrderConfirm && !Present(n):
		return done("node %s counts as off", n.Name)
	case x == nil && g.fencing && Present(n):
		return failed(api.CodeError, "node %s was not fenced: it is %s, and no fencing is in progress", n.Name, n.State)
	case x == nil:
		return pending("node %s is not being fenced yet", n.Name)
	case x.Tries >= maxFencingAttempts:
		return failed(api.CodeError,
			"node %s could not be fenced in %d tries: %s; Haven keeps retrying; if you have made sure that it is off: haven node confirm-fenced %s",
			n.Name, x.Tries, x.Reason, n.Name)
	default:
		g.fencing = true
		return pending("%s", fencingText(n))
	}
}

// maxFencingAttempts is the number of failed fencing attempts after which Wait gives up. Each attempt is
// made by a different node.
const maxFencingAttempts = 2

func (g *Goal) checkForgotten(s api.Status) Progress {
	n, ok := findNode(s, g.order.Node)
	if ok && n.Voter {
		return pending("node %s has not given up its vote yet", n.Name)
	}
	return done("node %s is forgotten: it has no vote, and joins as a new node if it returns", g.order.Node)
}

// checkMaintenance is the goal for a node or the whole cluster.
func (g *Goal) checkMaintenance(s api.Status) Progress {
	what := "the whole cluster"
	is := s.Maintenance
	on := g.order.Verb == api.OrderMaintenance
	if g.order.Node != "" {
		n, ok := findNode(s, g.order.Node)
		if !ok {
			return failed(api.CodeNoSuch, "there is no node %s any longer", g.order.Node)
		}
		what = "node " + n.Name
		is = n.Maintenance
	}
	if is != on {
		return pending("%s: the order is not in force yet", what)
	}
	for _, x := range s.Groups {
		concerned := x.Owner != "" && (g.order.Node == "" || x.Owner == g.order.Node)
		switch {
		case concerned && on && !x.Permanent:
			return pending("group %s: its addresses do not yet outlive the daemon of %s", x.Name, x.Owner)
		case concerned && !on && x.State == api.GroupUnknown:
			return pending("group %s is being probed", x.Name)
		}
	}
	if on {
		return done("%s is in maintenance; undo: %s", what, Undo(g.order, g.accepted))
	}
	return done("%s is out of maintenance", what)
}

// checkManaged is the goal of maintenance, ready, unmanage and manage for one group.
func (g *Goal) checkManaged(x api.GroupStatus) Progress {
	word := "in maintenance"
	is := x.Maintenance
	if g.order.Verb == api.OrderUnmanage || g.order.Verb == api.OrderManage {
		word = "unmanaged"
		is = x.Unmanaged
	}
	on := g.order.Verb == api.OrderMaintenance || g.order.Verb == api.OrderUnmanage
	switch {
	case is != on:
		return pending("group %s: the order is not in force yet", x.Name)
	case on && x.Owner != "" && !x.Permanent:
		return pending("group %s: its addresses do not yet outlive the daemon of %s", x.Name, x.Owner)
	case on:
		return done("group %s is %s; undo: %s", x.Name, word, Undo(g.order, g.accepted))
	case x.State == api.GroupUnknown:
		return pending("group %s is being probed", x.Name)
	}
	where := ""
	if x.State == api.GroupRunning {
		where = phrase.On(x.Owner)
	}
	return done("group %s is no longer %s; it is %s%s", x.Name, word, x.State, where)
}

func findNode(s api.Status, name string) (api.NodeStatus, bool) {
	i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == name })
	if i < 0 {
		return api.NodeStatus{}, false
	}
	return s.Nodes[i], true
}

// excludedEverywhere reports whether a wanted group is excluded from every node, and so needs an operator.
func excludedEverywhere(x api.GroupStatus) bool {
	active := x.State == api.GroupRunning || x.State == api.GroupStarting || x.State == api.GroupStopping
	if !x.Wanted || active {
		return false
	}
	starts := func(s api.DatabaseServer) bool { return s.Role == replication.RoleStarting && s.Trouble == "" }
	if x.Database != nil && slices.ContainsFunc(x.Database.Servers, starts) {
		return false // it has not reported its replication position yet
	}
	excluded := 0
	for _, w := range x.Why {
		switch {
		case w.Node == "":
		case !w.Excludes():
			return false
		default:
			excluded++
		}
	}
	return excluded > 0
}

// blockedOn returns the node on which a blocked group could not be stopped. It need not be the owner.
func blockedOn(x api.GroupStatus) string {
	for _, code := range []placement.ReasonCode{placement.ReasonBlocked, placement.ReasonFencing} {
		if i := slices.IndexFunc(x.Why, func(r api.Reason) bool { return r.Code == code }); i >= 0 {
			return x.Why[i].Node
		}
	}
	return x.Owner
}

// beingFenced reports whether a blocked group's node is being fenced, which will unblock it.
func beingFenced(x api.GroupStatus) bool {
	return hasReason(x, placement.ReasonFencing)
}
