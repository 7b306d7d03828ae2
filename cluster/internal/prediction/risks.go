package prediction

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/database"
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// The rules say where a group would go. Whether the group would start on that node, and in time, is judged from evidence
// that the nodes collect while nothing is wrong. The evidence may be old or mistaken, so only predictions use it: a
// failover that may not work is better than no failover.

var (
	inspectionHangs = problem.Declare("inspection-hangs", problem.Kind{
		Meaning: "A standby cannot tell whether it has the programs and devices that a group needs, because its check for them " +
			"hangs.",
		Advice:            "On that node, look for a file system that does not respond, and for processes in state D.",
		EndangersFailover: true,
	})
	writesUnprotected = problem.Declare("writes-unprotected", problem.Kind{
		Meaning: "A node cannot ensure that its replicated storage stops acknowledging writes when it loses its peer, so a " +
			"failover may lose such writes.",
		Advice: "Correct the cause that `haven status` shows, on the node that it names. See [what Haven " +
			"supplies](../how-to/drbd.md#what-haven-supplies).",
	})
)

// withRisks adds to a predicted move the reasons why the move may fail or be late.
func (l *loss) withRisks(g *state.Group, x api.Transition) api.Transition {
	if x.What != api.TransitionMove {
		return x
	}
	x.Risks = slices.Concat(
		failureRisks(g, x.To), l.checkRisks(g, x.To), l.standbyRisks(g, x.To), l.storageRisks(g, x.To),
		l.diskRisks(x.To), l.fencingRisks(x.After), database.Risks(l.State, g, x.To, l.ReportOf),
	)
	conjunction := ", but "
	for i := range x.Risks {
		x.Risks[i].Level = problem.Warn
		x.Text += conjunction + x.Risks[i].Headline
		conjunction = ", and "
	}
	return x
}

// failureRisks returns the failures of a group on the target node. A failed start remains a risk after its fail count has
// expired, because the passing of time does not show that the cause is gone.
func failureRisks(g *state.Group, node string) (risks []problem.Problem) {
	name := g.Spec.Name
	counted := g.LastResortOn(node)
	if counted != nil {
		risks = append(risks, problem.Problem{
			Code:  api.ProblemResourceFailed,
			Group: name, Resource: counted.Resource, Node: node,
			Headline: counted.Resource + " has failed on that node",
		})
	}
	for _, f := range g.Failures {
		if f.Instance && f.Node == node && f.HasReachedLimit() {
			risks = append(risks, problem.Problem{
				Code:  api.ProblemResourceFailed,
				Group: name, Resource: f.Resource, Node: node,
				Headline: f.Resource + " keeps failing on that node",
			})
		}
	}
	for _, f := range g.FailedStarts {
		isCounted := counted != nil && counted.Resource == f.Resource
		if f.Node != node || isCounted {
			continue
		}
		risks = append(risks, problem.Problem{
			Code:  api.ProblemStartFailed,
			Group: name, Resource: f.Resource, Node: node,
			Headline: fmt.Sprintf("the last start of %s on %s failed", f.Resource, node),
			Cause:    f.Reason,
			Output:   f.Output,
			Since:    f.Timestamp,
			Fix:      fmt.Sprintf("correct the cause, then: haven resource cleanup %s/%s", phrase.Shell(name), phrase.Shell(f.Resource)),
		})
	}
	return risks
}

// checkRisks returns the checks that a group needs, and that fail on the target node.
func (l *loss) checkRisks(g *state.Group, node string) (risks []problem.Problem) {
	for _, need := range g.Spec.Needs {
		if l.CheckFails(node, need.Check) {
			risks = append(risks, problem.Problem{
				Code: api.ProblemCheckFailing,
				Node: node, Part: need.Check,
				Headline: fmt.Sprintf("check %s is failing on %s", need.Check, node),
			})
		}
	}
	return risks
}

// standbyRisks returns the problems that the target node has found by itself, and that endanger the group's failover.
func (l *loss) standbyRisks(g *state.Group, node string) (risks []problem.Problem) {
	subject := problem.Subject{Group: g.Spec.Name, Node: node}
	if reason := l.LinkProblem(g, node); reason != "" {
		risks = append(risks, problem.Problem{Code: api.ProblemNoLink, Subject: subject, Headline: "the group would not work on that node: " + reason})
	}
	if l.ReportOf(node, g).InspectionOverdue {
		risks = append(risks, problem.Problem{
			Code:     inspectionHangs,
			Subject:  subject,
			Headline: node + " cannot verify that it has what the resources need: the check is hanging",
			Fix:      "on " + node + ": look for an unresponsive file system, and for processes in state D",
		})
	}
	evidence := l.ReportOf(node, g).Evidence
	for _, p := range l.ProblemsOf(node) {
		concernsGroup := p.Group == "" || p.Group == g.Spec.Name
		if concernsGroup && isRisk(p, evidence) {
			// The node's status has the details, so they are not repeated for each group.
			risks = append(risks, problem.Problem{Code: p.Code, Subject: p.Subject, Headline: p.Headline})
		}
	}
	return risks
}

// storageRisks returns why the owner's writes may not all reach the target node, or the target's writes the owner.
func (l *loss) storageRisks(g *state.Group, target string) (risks []problem.Problem) {
	for _, node := range []string{g.Owner, target} {
		if reason := l.ReportOf(node, g).CopyState.Unprotected; reason != "" {
			risks = append(risks, problem.Problem{
				Code:  writesUnprotected,
				Group: g.Spec.Name, Node: node,
				Headline: fmt.Sprintf("a failover may lose writes that %s has acknowledged on %s", g.Spec.Name, node),
				Cause:    reason,
				Fix:      "correct that on " + node + "; Haven notices the change by itself",
			})
		}
	}
	return risks
}

// isRisk reports whether a problem of a standby endangers a failover. A difference between files is no verdict: it does not
// count if the group has started with the standby's present files, in a rehearsal or for real.
func isRisk(p problem.Problem, evidence api.Evidence) bool {
	if p.Code == api.ProblemFilesDiffer {
		return !slices.Contains([]api.EvidenceKind{api.EvidenceRehearsed, api.EvidenceRan}, evidence.Kind)
	}
	return p.Code.Kind().EndangersFailover
}

// diskRisks returns the slow disks that would delay a failover: the disk of target, which has to store the grant, and the
// disks of voters without which there is no majority.
func (l *loss) diskRisks(target string) (risks []problem.Problem) {
	slow := l.SlowVoters()
	if len(slow) > 0 && l.SpareVoters() >= len(slow) {
		slow = nil
	}
	if !slices.Contains(slow, target) && l.HasSlowDisk(target) {
		slow = append(slow, target)
	}
	for _, n := range slow {
		risks = append(risks, problem.Problem{
			Code:     api.ProblemDiskSlow,
			Node:     n,
			Headline: "the disk of " + n + " is too slow for a failover",
		})
	}
	return risks
}

// fencingRisks returns risks if a start waits for fencing, and every fencing level has a device that fails on all
// survivors, or that waits for an operator.
func (l *loss) fencingRisks(wait *config.Wait) []problem.Problem {
	if wait == nil || wait.Fencing == 0 {
		return nil
	}
	devices := l.State.DevicesOf(l.lost)
	broken := slices.DeleteFunc(slices.Clone(devices), l.mayWork)
	for _, d := range devices {
		holdsUpLevel := func(other config.FenceDevice) bool {
			return other.Level == d.Level && (other.Agent == config.FenceManual || !l.mayWork(other))
		}
		if !slices.ContainsFunc(devices, holdsUpLevel) {
			return nil
		}
	}
	if len(broken) == 0 {
		return nil
	}
	name := broken[0].Name
	var risks []problem.Problem
	for _, node := range l.survivors() {
		risks = append(risks, problem.Problem{
			Code: api.ProblemDeviceFailing,
			Node: node, Part: name,
			Headline: fmt.Sprintf("fence device %s for %s is failing on %s", name, l.lost, node),
			Fix:      "to see why, on " + node + ": haven status",
		})
	}
	return risks
}

// survivors returns the nodes that could call a fence device after the loss.
func (l *loss) survivors() (nodes []string) {
	for _, n := range l.Member.Config().Nodes {
		if !n.Witness && l.PresenceOf(n.Name) == coordinator.Present {
			nodes = append(nodes, n.Name)
		}
	}
	return nodes
}

// mayWork reports whether a survivor could call a fence device, and has not found it failing.
func (l *loss) mayWork(d config.FenceDevice) bool {
	return slices.ContainsFunc(l.survivors(), func(node string) bool {
		return !l.ConditionOf(node).DeviceFails(d.Name, l.lost)
	})
}
