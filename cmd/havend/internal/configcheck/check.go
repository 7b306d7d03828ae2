// Package configcheck finds out whether a valid configuration would do harm, before it is proposed. Each node inspects what
// is new to it, and the owners of running groups try new checks and virtual IPs.
package configcheck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/control/bystander"
	"haven/internal/phrase"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/problem"
	"haven/resources"
)

// The codes of the objections, which are reasons to refuse a valid configuration. A headline must quote neither a
// program nor the file, because read-only users see it after a refused reload.
var (
	isolates = problem.Declare("change-isolates-node", problem.Kind{
		Meaning: "Haven has refused a configuration change, because `[nodes]` would list an address that the node does not have. " +
			"The node would be isolated after its next start.",
		Advice: "Correct `[nodes]`, or give the node its new address first.",
	})
	unrunnable = problem.Declare("change-unrunnable", problem.Kind{
		Meaning: "Haven has refused a configuration change, because none of the available nodes could run a group afterwards. The " +
			"problem lists the reason for each node.",
		Advice: "Correct the configuration, install what is missing, or make one of the group's nodes available. Then apply the " +
			"change again.",
	})
	leavesWaiting = problem.Declare("change-stops-group", problem.Kind{
		Meaning: "Haven has refused a configuration change, because a running group would depend on a group that is not running, " +
			"and would therefore stop.",
		Advice: "Start the other group first. Then apply the change again.",
	})
	timeoutTooShort = problem.Declare("change-timeout-too-short", problem.Kind{
		Meaning: "Haven has refused a configuration change, because a new timeout is so short that even a healthy resource would " +
			"fail.",
		Advice: "Set the timeout to at least 500ms. Check its unit: you may have written `20ms` for `20s`.",
	})
	withdraws = problem.Declare("change-withdraws", problem.Kind{
		Meaning: "Haven has refused a reload, because the new configuration would remove something that clients use, such as an " +
			"NFS export or a virtual IP. A reload cannot ask for confirmation.",
		Advice: "If the removal is intended, run `haven configure reload --force`. Otherwise correct the file.",
	})
	checkFails = problem.Declare("change-check-fails", problem.Kind{
		Meaning: "Haven has refused a configuration change, because a new or changed health check fails on the node where its " +
			"group is running.",
		Advice: "Correct the check, or repair the service so that the check passes. Then apply the change again.",
	})
)

// Describe returns the objections as one message, with the cause and fix of each.
func Describe(objections problem.List) string {
	var texts []string
	for _, p := range objections {
		p.Headline += ": nothing was changed"
		texts = append(texts, p.String())
	}
	return strings.Join(texts, "\n")
}

// Checker checks configurations for this node and for its peers. It is safe for concurrent use.
type Checker struct {
	Node      string
	Witness   bool
	Listen    config.Listen
	Manager   *resources.Manager
	Published *published.State
	Peers     *peers.Client
}

// Verdict is what the nodes have found about a change.
type Verdict struct {
	Objections problem.List // why the change would do harm
	Missing    problem.List // what the nodes are missing for the new and changed groups
	Withdrawn  []string     // what clients lose beyond Withdrawals, in the same form
}

// Check returns the verdict on the change from old to next, which is diff.
//
// force accepts a group that no node can run, but never a running one: automation passes --force to skip confirmations,
// and must not stop a service with a typo.
func (ch *Checker) Check(ctx context.Context, old, next *config.Cluster, diff []config.Change, force bool) Verdict {
	found := ch.inspect(ctx, old, next, diff)
	c := newChange(ch.Published.Status(), old, next)
	verdict := Verdict{Objections: ch.object(ctx, c, found, force), Missing: found.missingDependencies()}
	for _, p := range found.serving {
		node, _ := c.status.FindNode(p.Node)
		verdict.addRestart(c, found, p, node.Standby)
	}
	for _, p := range found.nodesOwn {
		verdict.Withdrawn = append(verdict.Withdrawn, fmt.Sprintf("%s from %s whenever group %s does not run there, "+
			"although that node has no other address of its own in that network", p.Headline, p.Node, p.Group))
	}
	return verdict
}

// addRestart announces the restart of a resource that is in use, unless the resource will be adopted. An adoption
// requires that the group is new, and that nothing has to start before the resource. A database server that is in use loses
// its clients altogether if an earlier node of the group has data too.
func (v *Verdict) addRestart(c change, found inspected, p problem.Problem, inStandby bool) {
	g, _ := c.next.Group(p.Group)
	_, existed := c.old.Group(p.Group)
	effect := ""
	if p.Impact != "" {
		effect = ", which " + p.Impact
	}
	first := slices.IndexFunc(g.Nodes, func(node string) bool { return found.mayHaveOwnData(g.Name, node) })
	switch {
	case !found.mayHaveOwnData(g.Name, p.Node) && p.Node != g.Nodes[0]:
		// The server stays a replica.
	case first >= 0 && first < slices.Index(g.Nodes, p.Node):
		v.Withdrawn = append(v.Withdrawn, fmt.Sprintf("%s on %s%s: it has data of its own, but %s comes first in the group, "+
			"and its data is used unless it is empty", p.Headline, p.Node, effect, g.Nodes[first]))
	case inStandby:
		v.Withdrawn = append(v.Withdrawn, fmt.Sprintf("%s on %s for as long as that node is in standby%s", p.Headline, p.Node, effect))
	case existed, len(g.After) > 0, g.Resources[0].Name != p.Resource:
		v.Withdrawn = append(v.Withdrawn, fmt.Sprintf("%s on %s for a restart%s", p.Headline, p.Node, effect))
	}
}

// Withdrawals returns what clients would lose by the change from old to next.
func (ch *Checker) Withdrawals(old, next *config.Cluster) []string {
	status := ch.Published.Status().Indexed()
	if ch.Witness || status.Index == 0 { // a witness changes nothing, and a cluster that has not formed has no clients
		return nil
	}
	return standard.Withdrawals(old, next, func(group string) bool {
		g, _ := status.FindGroup(group)
		return g.Owner != "" || g.Suspended || g.Wanted && !g.IsExcludedEverywhere()
	})
}

// Unconfirmed returns the objection to withdrawals and stops that nobody has confirmed, or nil if there are none.
func Unconfirmed(withdrawn []string, stops []bystander.Stop) problem.List {
	var causes []string
	for _, what := range withdrawn {
		causes = append(causes, "it withdraws "+what)
	}
	for _, stop := range stops {
		causes = append(causes, "it stops "+stop.String())
	}
	if len(causes) == 0 {
		return nil
	}
	return problem.List{{
		Code:     withdraws,
		Level:    problem.Crit,
		Headline: "the change removes something that clients use",
		Cause:    strings.Join(causes, "\n"),
		Fix:      "if that is intended, run: haven configure reload --force",
	}}
}

// object returns the objections that follow from the inspection, or else from the owners' trials.
func (ch *Checker) object(ctx context.Context, c change, found inspected, force bool) problem.List {
	if len(found.objections) > 0 {
		return found.objections
	}

	var objections problem.List
	trials := map[string]*trial{} // by owner
	protected := c.protectedGroups()
	for _, g := range c.next.Groups {
		obstacles, asked := found.obstacles[g.Name]
		p, isProtected := protected[g.Name]
		if !isProtected {
			was, _ := c.old.Group(g.Name)
			if len(g.After) > 0 {
				// The groups in g.After may provide what a start needs, such as a subnet.
				obstacles = found.missing[g.Name]
			}
			if asked && !force && mayBecomeUnrunnable(c.next.Cluster, was, g, "") {
				objections = append(objections, whyUnrunnable(c.status, g, obstacles, nil)...)
			}
			continue
		}

		if asked && mayBecomeUnrunnable(c.next.Cluster, p.was, g, p.owner) {
			objections = append(objections, whyUnrunnable(c.status, g, obstacles, &p)...)
		}
		objections = append(objections, whyTimeoutsTooShort(c.old, p.was, g)...)
		objections = append(objections, whyLeftWaiting(c.status, p, g, found)...)
		if p.tester != "" {
			if trials[p.tester] == nil {
				trials[p.tester] = new(trial)
			}
			trials[p.tester].add(c, p, g)
		}
	}
	if len(objections) > 0 {
		return objections
	}
	return ch.try(ctx, trials)
}

// A protection says why a group of a new configuration must be able to run.
type protection struct {
	was    config.Group // the group's old definition, or the group from which it takes resources
	owner  string       // the node that runs the old group, or empty
	tester string       // the node that runs the trial, or empty
}

// protectedGroups returns the groups of next that a service depends on: those that are running or only suspended by a
// stop of the cluster, new groups that take over resources from such groups, and every group that a protected group
// runs after.
func (c change) protectedGroups() map[string]protection {
	protected := map[string]protection{}
	var queue []config.Group
	released := c.releasedServices()
	for _, g := range c.next.Groups {
		if was, ok := c.predecessor(g, released); ok {
			owner := activeOwner(c.status, was.Name)
			protected[g.Name] = protection{was: was, owner: owner, tester: owner}
			queue = append(queue, g)
		}
	}
	for i := 0; i < len(queue); i++ {
		dependent := queue[i]
		for _, name := range dependent.After {
			was, _ := c.old.Group(name)
			first, _ := c.status.FindGroup(name)
			_, isProtected := protected[name]
			if isProtected || !c.status.IsManaged(first, "") {
				continue
			}
			g, _ := c.next.Group(name)
			protected[name] = protection{was: was, tester: protected[dependent.Name].tester}
			queue = append(queue, g)
		}
	}
	return protected
}

// releasedServices returns the services that groups in service give up, by their ServiceKey. The value is the position
// of the first such group in the old configuration.
func (c change) releasedServices() map[string]int {
	released := map[string]int{}
	for i, was := range slices.Backward(c.old.Groups) {
		remains, _ := c.next.Group(was.Name)
		for _, r := range was.Resources {
			if !hasService(remains, r) && isInService(c.status, was.Name) {
				released[r.ServiceKey()] = i
			}
		}
	}
	return released
}

// predecessor returns the group in service that g replaces, if any. That is the group of the same name, or else the
// first one that g takes a resource from. released is the result of releasedServices.
func (c change) predecessor(g config.Group, released map[string]int) (config.Group, bool) {
	if was, exists := c.old.Group(g.Name); exists && isInService(c.status, g.Name) {
		return was, true
	}
	var donors []int
	for _, r := range g.Resources {
		if i, isTaken := released[r.ServiceKey()]; isTaken {
			donors = append(donors, i)
		}
	}
	if len(donors) == 0 {
		return config.Group{}, false
	}
	return c.old.Groups[slices.Min(donors)], true
}

// isInService reports whether a group is running, or will be expected to when the cluster is started again.
func isInService(s api.IndexedStatus, group string) bool {
	g, _ := s.FindGroup(group)
	return activeOwner(s, group) != "" || g.Suspended && s.IsManaged(g, "")
}

// whyLeftWaiting objects if a running group is to run after one that is down, and that the change does not bring up.
func whyLeftWaiting(s api.IndexedStatus, p protection, g config.Group, found inspected) (objections problem.List) {
	if p.owner == "" {
		return nil
	}
	for _, name := range g.After {
		first, _ := s.FindGroup(name)
		_, isChanged := found.missing[name]
		mayStart := first.Name == "" || first.Wanted && isChanged
		if slices.Contains(p.was.After, name) || first.Owner != "" || mayStart {
			continue
		}
		objections = append(objections, problem.Problem{
			Code:  leavesWaiting,
			Group: g.Name, Part: name,
			Level:    problem.Crit,
			Headline: "group " + g.Name + " would stop, because it would depend on " + name + ", which is not running",
			Fix:      "start " + name + " first",
		})
	}
	return objections
}

// minTimeout is the shortest timeout of an operation that a change may set. A busy node needs that long to run a script.
const minTimeout = 500 * time.Millisecond

// whyTimeoutsTooShort objects to new timeouts by which a healthy resource would fail, as after "20ms" for "20s".
func whyTimeoutsTooShort(old indexedConfig, was, g config.Group) (objections problem.List) {
	for _, r := range g.Resources {
		var before config.Resource
		if from, i, ok := old.origin(g.Name, r); ok {
			before = from.Resources[i]
		} else if i := slices.IndexFunc(was.Resources, func(x config.Resource) bool { return x.Name == r.Name }); i >= 0 {
			before = was.Resources[i]
		}
		check := func(action string, old, next time.Duration) {
			if next != old && next > 0 && next < minTimeout {
				objections = append(objections, problem.Problem{
					Code:  timeoutTooShort,
					Group: g.Name, Resource: r.Name, Part: action,
					Level:    problem.Crit,
					Headline: fmt.Sprintf("the %s timeout of %s is so short that group %s would fail", action, r.Name, g.Name),
					Fix:      fmt.Sprintf("set it to at least %v, not %v", minTimeout, next),
				})
			}
		}
		check("start", before.StartTimeout, r.StartTimeout)
		check("stop", before.StopTimeout, r.StopTimeout)
		check("monitor", before.MonitorTimeout, r.MonitorTimeout)
	}
	return objections
}

// mayBecomeUnrunnable reports whether g, which replaces was in next, has new prerequisites or loses a node that it may depend on.
// A node that leaves the cluster does not count: haven leave has a guard of its own, and a dead node must be removable.
func mayBecomeUnrunnable(next *config.Cluster, was, g config.Group, owner string) bool {
	if !slices.EqualFunc(was.Resources, g.Resources, hasSamePrerequisites) {
		return true
	}
	isDropped := func(node string) bool {
		_, isMember := next.Node(node)
		return isMember && !slices.Contains(g.Nodes, node)
	}
	if owner != "" {
		return isDropped(owner)
	}
	return slices.ContainsFunc(was.Nodes, isDropped)
}

// activeOwner returns the node on which a change of the group would disturb a running service, or "". In maintenance a
// change disturbs nothing, which lets an operator apply a change first and prepare the nodes afterwards.
func activeOwner(s api.IndexedStatus, group string) string {
	g, _ := s.FindGroup(group)
	if !g.Wanted || !s.IsManaged(g, "") {
		return ""
	}
	return g.Owner
}

// isSameService reports whether a and b have the same ServiceKey, without building the keys.
func isSameService(a, b config.Resource) bool {
	return a.Agent == b.Agent && slices.Equal(a.Args, b.Args) && maps.Equal(a.Params, b.Params)
}

func hasService(g config.Group, r config.Resource) bool {
	return slices.ContainsFunc(g.Resources, func(x config.Resource) bool { return isSameService(x, r) })
}

// hasSamePrerequisites reports whether a node that can run a can also run b.
func hasSamePrerequisites(a, b config.Resource) bool {
	return isSameService(a, b) && isSameProbe(a.Check, b.Check) && slices.Equal(a.Items, b.Items)
}

// isSameProbe reports whether a probe of either check has the same result. Either may be nil.
func isSameProbe(a, b *config.ResourceCheck) bool {
	if a == nil || b == nil {
		return a == b
	}
	rescheduled := *b
	rescheduled.Interval = a.Interval
	rescheduled.Fall = a.Fall
	rescheduled.Rise = a.Rise
	return peers.JSON(a) == peers.JSON(rescheduled)
}

// whyUnrunnable objects to a group that no node can run. missing has the answers of the nodes. For a stopped group, a
// silent node is assumed to be able to run it. A running group, for which p is not nil, needs an answer.
func whyUnrunnable(s api.IndexedStatus, g config.Group, missing map[string]string, p *protection) problem.List {
	var causes []string
	for _, node := range g.Nodes {
		text, answered := missing[node]
		exclusion := whyExcluded(s, g.Name, node)
		switch {
		case text != "":
			// A typing error fails in the same way on all nodes, so those nodes share one line.
			alike := slices.DeleteFunc(slices.Clone(g.Nodes), func(other string) bool { return missing[other] != text })
			if node == alike[0] {
				causes = append(causes, "on "+phrase.And(alike)+": "+text)
			}
		case p == nil:
			return nil
		case !answered:
			causes = append(causes, node+" is offline or did not respond")
		case exclusion != "" && node != p.owner:
			causes = append(causes, exclusion)
		default:
			return nil
		}
	}
	fix := "correct the configuration, or install what is missing"
	if p != nil {
		fix += ", or make one of these nodes available first"
	} else {
		fix += "; to apply it anyway, use --force"
	}
	return problem.List{{
		Code:     unrunnable,
		Group:    g.Name,
		Level:    problem.Crit,
		Headline: "no node can run group " + g.Name + " as configured",
		Cause:    strings.Join(causes, "\n"),
		Fix:      fix,
	}}
}

// whyExcluded returns why a node cannot take over a group, whatever the group's definition, or "".
func whyExcluded(s api.IndexedStatus, group, node string) string {
	switch n, _ := s.FindNode(node); {
	case n.Standby:
		return node + " is in standby"
	case n.Maintenance:
		return node + " is in maintenance"
	}
	g, _ := s.FindGroup(group)
	for _, reason := range g.Why {
		if reason.Node == node && slices.Contains(lastingReasons, reason.Code) {
			return reason.Text
		}
	}
	return ""
}

// lastingReasons are the reasons against a node that a new definition of the group does not remove.
var lastingReasons = []placement.ReasonCode{
	placement.ReasonBanned, placement.ReasonFailed, placement.ReasonNotIn, placement.ReasonDisk, placement.ReasonShortage,
	placement.ReasonResetting, placement.ReasonStorageHung,
}

// WarnOfUsedAddresses warns of the virtual IPs of groups that are not running, if another host has them.
func (ch *Checker) WarnOfUsedAddresses(ctx context.Context, old, next *config.Cluster) (warnings problem.List) {
	status := ch.Published.Status().Indexed()
	isRunning := func(g config.Group) bool { return activeOwner(status, g.Name) != "" }
	stopped := &config.Cluster{Groups: slices.DeleteFunc(slices.Clone(next.Groups), isRunning)}
	for _, p := range ch.Manager.Duplicates(ctx, old, stopped) {
		p.Headline = "group " + p.Group + " has a virtual IP that is already in use: " + p.Resource + ": " + p.Headline
		p.Fix = "choose another address, or first remove the address from the host that has it; " +
			"a group that already runs on one of its own nodes is adopted instead"
		warnings = append(warnings, p)
	}
	return warnings
}
