package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/internal/phrase"
	"haven/problem"
)

var (
	nodeFencing = problem.Declare("node-fencing", problem.Kind{
		Meaning: "A node has to be fenced (powered off), or is being fenced. Groups that require fencing wait until the node is " +
			"off.",
		Advice: "Wait for the fencing to finish. With a manual fence device, verify that the node is powered off, and then run " +
			"`haven node confirm-fenced NODE`.",
		Delay: problem.AtOnce,
		Hold:  shortHold,
	})
	fencingFailed = problem.Declare("fencing-failed", problem.Kind{
		Meaning: "Haven has tried to fence a node, and has failed. Groups that require fencing cannot fail over until that node is " +
			"known to be powered off.",
		Advice: "Repair the fence device; Haven keeps retrying. Only if you have verified that the node is powered off, run " +
			"`haven node confirm-fenced NODE`. See [failed fencing](../how-to/fencing.md#when-fencing-fails).",
		Hold: shortHold,
	})
	deviceFailing = problem.Declare(api.ProblemDeviceFailing, problem.Kind{
		Meaning: "A fence device fails its periodic check on a node, so that node cannot use the device to fence another node.",
		Advice: "Check the device, the network path to it, and its parameters in `[fencing.NAME]`. See [failed " +
			"fencing](../how-to/fencing.md#when-fencing-fails).",
		Delay:             problem.CritDelay,
		EndangersFailover: true,
	})
	deviceSetting = problem.Declare("fence-device-setting", problem.Kind{
		Meaning: "A fence device works, but has a setting that its agent would ignore or misread. Haven refuses the next change of " +
			"the configuration unless it corrects that setting.",
		Advice: "Correct the setting with `haven configure edit`. See [refused settings](../how-to/fencing.md#settings-that-haven-refuses).",
	})
)

func (a *assessment) fencingOf(name string) *api.FencingStatus {
	n, _ := a.status.FindNode(name)
	return n.Fencing
}

func (a *assessment) assessFenceDevice(d api.DeviceStatus) {
	p := problem.Problem{
		Node: a.status.Node, Part: d.Name,
		Level:  problem.Warn,
		Cause:  d.Reason,
		Output: d.Output,
		Fix:    "check the device, the network path to it, and its parameters in [fencing." + d.Name + "]",
	}
	if d.Fix != "" {
		p.Fix = "in [fencing." + d.Name + "], " + d.Fix
	}
	switch {
	case d.State == api.CheckFailed:
		p.Code = deviceFailing
		p.Headline = headline("fence device %s (%s) is failing", d.Name, d.Agent)
		p.Impact = fmt.Sprintf("%s cannot fence %s with this device", a.status.Node, abbreviate(d.FailedTargets))
	case d.Fix != "":
		p.Code = deviceSetting
		p.Headline = headline("fence device %s (%s) has a wrong setting", d.Name, d.Agent)
	default:
		return
	}
	a.report(p)
}

// assessFencing reports a node that has to be fenced.
func (a *assessment) assessFencing(n api.NodeStatus) {
	x := n.Fencing
	if x == nil {
		return
	}
	p := problem.Problem{
		Code:     nodeFencing,
		Level:    problem.Warn,
		Headline: fencingHeadline(n),
		Plural:   "need to be fenced",
		Cause:    x.Why,
	}
	if waiting := a.groupsAwaitingFencing(n.Name); len(waiting) > 0 {
		p.Impact = fmt.Sprintf("%s cannot start until %s is powered off", abbreviate(waiting), n.Name)
	}
	if x.Tries > 0 || x.State == api.FencingFailed {
		p.Code = fencingFailed
		p.Level = problem.Crit
		p.Plural = "could not be fenced"
		p.Cause = x.Reason
		p.Output = x.Output
		if x.Why != "" {
			p.Cause = lines(x.Reason, "reason for fencing: "+x.Why)
		}
		p.Fix = lines("Haven keeps retrying", confirmIfOff(n.Name))
	}
	a.report(p)
}

// fencingHeadline describes the progress of fencing a node.
func fencingHeadline(n api.NodeStatus) string {
	switch x := n.Fencing; {
	case x.Tries > 0:
		return headline("fencing of node %s has failed %s", n.Name, phrase.Times(x.Tries))
	case x.State == api.FencingDelayed:
		return headline("node %s will be fenced after the fencing delay", n.Name)
	case x.State == api.FencingRunning && x.Executor != "":
		return headline("node %s is being fenced by %s", n.Name, x.Executor)
	case x.State == api.FencingRunning:
		return headline("node %s is being fenced", n.Name)
	}
	return headline("node %s needs to be fenced", n.Name)
}

// confirmIfOff returns the last line of a fix for a node that the cluster waits for.
func confirmIfOff(node string) string {
	return fmt.Sprintf("only if you have verified that %s is powered off: haven node confirm-fenced %[1]s", node)
}

// groupsAwaitingFencing returns the groups that cannot start before a node is off.
func (a *assessment) groupsAwaitingFencing(name string) []string {
	var names []string
	for _, g := range a.status.Groups {
		if !g.ShouldRun() || g.State == api.GroupRunning {
			continue
		}
		waits := slices.ContainsFunc(g.Why, func(w api.Reason) bool {
			return w.Node == name && w.Code == placement.ReasonWaitingFencing
		})
		if waits || g.Owner == name {
			names = append(names, g.Name)
		}
	}
	return names
}
