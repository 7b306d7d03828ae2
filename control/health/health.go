package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

var (
	nodeRemoved = problem.Declare("node-removed", problem.Kind{
		Meaning: "A node has been removed from the cluster, but havend is still running on it, and may still be running groups.",
		Advice:  "Run `systemctl disable --now havend` on that node, or add the node to the configuration again.",
	})
	nodeDuplicate = problem.Declare("node-duplicate", problem.Kind{
		Meaning: "Two machines use the same node name, for example because one is a clone of the other. The cluster ignores one of " +
			"them.",
		Advice: "Power off the clone. To see which machine is ignored, run `haven status` on both.",
	})
	daemonStuck = problem.Declare("daemon-stuck", problem.Kind{
		Meaning: "The havend process on a node is running, but has stopped working. It sends no heartbeats, and the status that it " +
			"shows is out of date.",
		Advice: "Abort havend with the `systemctl kill` command that the status shows.",
	})
	configPending = problem.Declare("config-pending", problem.Kind{
		Meaning: "A new configuration is stored, but is not active yet, because Haven is waiting for some nodes to store it or to " +
			"prepare for it.",
		Advice: "Wait, or bring the missing nodes online. To cancel the change, run `haven configure rollback`.",
	})
)

// Verdict is the rating of a status, with the problems and their fixes.
type Verdict struct {
	// Level is the overall health: 0 for OK, 1 for WARN, 2 for CRIT.
	Level problem.Level `json:"level"`
	// Summary describes the worst problem and its cause in one line.
	//
	// It quotes no other program.
	Summary  string            `json:"summary"`
	Problems []problem.Problem `json:"problems,omitempty"`
	// Acknowledged has the problems that an operator has acknowledged. They are not in Problems, and do not count.
	Acknowledged []Acknowledged `json:"acknowledged,omitempty"`
}

// Assess rates a node's view of the cluster, of its links and of its directors.
// Operators' overrides (a stopped group, a node in standby, a ban) are
// not problems, unless they keep a running group from failing over. The worst problems come first.
func Assess(s api.Status, links []Link, directors ...status.Director) Verdict {
	a := &assessment{status: s, links: withMissingAddresses(s, links)}
	a.assessDuplicateNodes()
	a.assessStuck()
	a.assessRemoval()
	a.assessUpgrade()
	a.assessQuorum()
	a.assessDisks()
	a.addObserved()
	a.assessLag()
	a.assessClusterStop()

	for _, n := range s.Nodes {
		a.subject = problem.Subject{Node: n.Name}
		a.assessFencing(n) // before the groups that wait for the fencing
	}
	for _, g := range s.Groups {
		a.subject = problem.Subject{Group: g.Name}
		a.assessGroup(g)
	}
	a.subject = problem.Subject{}
	a.assessChecks()
	for _, n := range s.Nodes {
		a.subject = problem.Subject{Node: n.Name}
		a.assessNode(n)
		a.assessOrphans(n)
	}

	a.subject = problem.Subject{}
	a.assessRunningAlone()
	for _, d := range s.Devices {
		a.assessFenceDevice(d)
	}
	for _, g := range s.Groups {
		a.subject = problem.Subject{Group: g.Name}
		a.assessFailures(g)
		a.assessHooks(g)
	}

	a.subject = problem.Subject{}
	for _, d := range directors {
		a.assessDirector(d)
	}
	a.assessDownLinks()
	a.assessMTU()
	a.assessPacketLoss()
	a.assessGossip()
	a.assessRelay()
	a.assessPending()
	a.subject = problem.Subject{}
	a.assessDiscarded()
	a.problems = append(a.problems, overdueReboots(s)...)
	a.assessFailovers()
	a.addRisks()
	return Verdict{}.With(s, a.problems)
}

// With returns h, a verdict on s, with more problems added.
func (h Verdict) With(s api.Status, more []problem.Problem) Verdict {
	h.Problems = slices.Clone(h.Problems)
	h.Acknowledged = slices.Clone(h.Acknowledged)
	for _, p := range more {
		if ack, ok := s.AcknowledgementOf(p); ok {
			h.Acknowledged = append(h.Acknowledged, Acknowledged{Problem: p.Fit(), Acknowledgement: ack})
		} else {
			h.Problems = append(h.Problems, p.Fit())
		}
	}
	slices.SortStableFunc(h.Problems, func(x, y problem.Problem) int { return int(y.Level) - int(x.Level) })
	if len(h.Problems) > 0 {
		h.Level = h.Problems[0].Level
	}
	h.Summary = summary(s, h.Problems)
	if len(h.Acknowledged) > 0 {
		h.Summary = h.summaryWithAcknowledged()
	}
	return h
}

// About restricts the verdict on s to some groups. Of the other problems it keeps only critical ones
// that belong to no group, and those that endanger or prevent a failover of these groups.
func (h Verdict) About(s api.Status, groups []string) Verdict {
	isChosen := func(name string) bool { return slices.Contains(groups, name) }
	stranded := findStranded(s)
	s.Groups = slices.DeleteFunc(slices.Clone(s.Groups), func(g api.GroupStatus) bool { return !isChosen(g.Name) })
	return Verdict{}.With(s, slices.DeleteFunc(h.All(), func(p problem.Problem) bool {
		concernsAll := p.Group == "" && p.Level == problem.Crit
		concernsFailover := isRiskOf(s.Groups, p) || slices.ContainsFunc(stranded.causedBy(p), isChosen)
		return !isChosen(p.Group) && !concernsAll && !concernsFailover
	}))
}

const (
	// shortHold is the Hold of a problem whose end is certain at once.
	shortHold = 2 * time.Second
	// plannedDelay is the Delay of what belongs to a planned change, and matters only if it does not end.
	plannedDelay = 5 * time.Minute
)

// assessment collects the problems of one status.
type assessment struct {
	status   api.Status
	links    []Link
	subject  problem.Subject // of the problems that are added next
	problems []problem.Problem
}

// report adds a problem of the current subject.
func (a *assessment) report(p problem.Problem) {
	p.Group = cmp.Or(p.Group, a.subject.Group)
	p.Node = cmp.Or(p.Node, a.subject.Node)
	a.problems = append(a.problems, p)
}

// unit returns the systemd unit of the daemon that has made the status.
func (a *assessment) unit() string { return cmp.Or(a.status.Unit, "havend") }

// assessRemoval reports nodes that have been removed, but whose daemons have not ended.
func (a *assessment) assessRemoval() {
	for _, name := range a.status.Removed {
		if name == a.status.Node {
			a.report(problem.Problem{
				Code:     nodeRemoved,
				Node:     name,
				Level:    problem.Crit,
				Headline: headline("%s has been removed from the cluster", name),
				Impact:   lines("havend exits when all resources have stopped", a.runsHere()),
				Fix:      "if this persists, stop those resources manually, then: systemctl restart " + phrase.Shell(a.unit()),
			})
			continue
		}
		a.report(problem.Problem{
			Code:     nodeRemoved,
			Node:     name,
			Level:    problem.Warn,
			Headline: headline("node %s has been removed from the cluster, but havend is still running there", name),
			Impact:   "it may still be running groups",
			Fix:      lines("on "+name+": systemctl disable --now havend", "or add the node to the configuration again"),
		})
	}
}

// assessDuplicateNodes reports names that two machines use. This step comes first, because a duplicate name may cause
// other problems.
func (a *assessment) assessDuplicateNodes() {
	for _, name := range a.status.DuplicateNodes {
		fix := lines("power off the clone", "to see which machine is ignored, run on both: haven status")
		if name == a.status.Node && !a.status.Quorum {
			// This node cannot tell by itself that the other machine is gone.
			fix = lines(fix, "if the other machine is off and this one is still ignored, run here: systemctl restart havend")
		}
		a.report(problem.Problem{
			Code:     nodeDuplicate,
			Node:     name,
			Level:    problem.Crit,
			Headline: headline("two machines are called %s", name),
			Impact:   "the cluster ignores one of them",
			Fix:      fix,
		})
	}
}

func (a *assessment) assessStuck() {
	s := a.status
	if s.Stuck == 0 {
		return
	}
	a.report(problem.Problem{
		Code:     daemonStuck,
		Node:     s.Node,
		Level:    problem.Crit,
		Headline: headline("havend on %s has been stuck for %s", s.Node, milliseconds(s.Stuck)),
		Impact:   "havend sends no heartbeats, and the rest of this status is out of date",
		Fix:      runOn(s.Node, "systemctl kill --kill-who=main --signal=ABRT "+phrase.Shell(a.unit())),
	})
}

// assessPending reports a configuration that is not active yet.
func (a *assessment) assessPending() {
	if a.status.Pending == "" {
		return
	}
	fix := "bring the missing nodes online"
	if a.status.Preparing != "" {
		fix = "wait: the change becomes active automatically, or is canceled if a node or a stop fails"
	}
	a.report(problem.Problem{
		Code:     configPending,
		Level:    problem.Warn,
		Headline: headline("configuration %s is stored, but not active yet", a.status.Pending),
		Cause:    lines(PendingCause(a.status)...),
		Fix:      lines(fix, "or cancel the change: haven configure rollback"),
	})
}

// PendingCause returns what the pending configuration of a status waits for, in one or two clauses.
func PendingCause(s api.Status) []string {
	if s.Preparing != "" {
		return []string{s.Preparing}
	}
	cause := []string{"it must be stored by every new voter, by a majority of the old voters, and by a majority of all voters"}
	if missing := MissingVoters(s); len(missing) > 0 {
		cause = append(cause, "missing: "+strings.Join(missing, ", "))
	}
	return cause
}

// runOn returns the line of a fix that is a command for another node.
func runOn(node, command string) string { return "on " + node + ": " + command }

func milliseconds(ms int64) string { return phrase.Duration(time.Duration(ms) * time.Millisecond) }
