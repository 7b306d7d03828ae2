package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/director/status"
	"haven/internal/phrase"
)

// Level is a severity. Its values are the exit codes of a Nagios plugin, and of `haven status -s`.
type Level int

// The levels, from best to worst.
const (
	OK   Level = 0 // every group is in its wanted state and could fail over, unless the summary names it
	Warn Level = 1 // the groups run, but there is a fault or less redundancy
	Crit Level = 2 // a wanted group is down, or the cluster cannot decide
)

// String returns OK, WARN or CRIT.
func (l Level) String() string {
	switch l {
	case OK:
		return "OK"
	case Warn:
		return "WARN"
	}
	return "CRIT"
}

// Verdict is the rating of a status, with the problems and their remedies.
type Verdict struct {
	Level    Level     `json:"level"`   // 0, 1 or 2
	Summary  string    `json:"summary"` // one line
	Problems []Problem `json:"problems,omitempty"`
}

// Problem is one fault, with its cause and its fix. Only Output quotes other programs: everything else is
// Haven's own text, which read-only users may see.
type Problem struct {
	Level    Level      `json:"level"`
	Headline string     `json:"text"`             // what is wrong, in one short line
	Cause    string     `json:"cause,omitempty"`  // why, if that is known; one line per cause
	Output   api.Output `json:"output,omitempty"` // what an agent, a script or a server has printed
	Impact   string     `json:"impact,omitempty"` // what follows from it, unless that is obvious
	Fix      string     `json:"fix,omitempty"`    // what to do; one line per step or alternative
	Since    int64      `json:"since,omitempty"`  // in Unix milliseconds, where that is known
	Retry    int64      `json:"retry,omitempty"`  // next automatic retry, in Unix milliseconds
	Group    string     `json:"group,omitempty"`  // the affected group, if any

	subject          subject // see ProblemTracker
	namesMaintenance bool    // the problem says why Haven leaves the group alone
}

// String returns the headline, the cause and the output in one line, for logs.
func (p Problem) String() string {
	parts := slices.DeleteFunc([]string{p.Headline, p.Cause, string(p.Output)}, func(part string) bool { return part == "" })
	return strings.ReplaceAll(strings.Join(parts, ": "), "\n", "; ")
}

// Assess rates a node's view of the cluster, of its links and of its directors.
// Operators' orders (a stopped group, a node in standby, a ban) are
// not problems. The worst problems come first.
func Assess(s api.Status, links []Link, directors ...status.Director) Verdict {
	a := &assessment{status: s, links: links}
	a.assessDuplicateNodes()
	a.assessStuck()
	a.assessRemoval()
	a.assessQuorum()
	a.assessDisks()
	a.assessShortages()
	a.assessLag()
	a.assessClusterStop()

	for _, n := range s.Nodes {
		a.subject = subject{node: n.Name}
		a.assessFencing(n) // before the groups that wait for it
	}
	for _, g := range s.Groups {
		a.subject = subject{group: g.Name}
		a.assessGroup(g)
	}
	for _, c := range s.Checks {
		a.assessCheck(c)
	}
	for _, n := range s.Nodes {
		a.subject = subject{node: n.Name}
		a.assessNode(n)
		a.assessOrphans(n)
	}

	a.subject = subject{}
	a.assessRunningAlone()
	for _, d := range s.Devices {
		a.assessFenceDevice(d)
	}
	for _, g := range s.Groups {
		a.subject = subject{group: g.Name}
		a.assessFailures(g)
		a.assessHooks(g)
	}

	a.subject = subject{}
	for _, d := range directors {
		a.assessDirector(d)
	}
	for _, l := range DownLinks(s, links) {
		what, fix := l.Explain()
		if what == "" {
			fix = "run haven link; then check the cable, switch and firewall of that link"
		} else {
			what = ": " + what
		}
		a.add(Warn, fmt.Sprintf("link %d to %s is down (%s - %s)%s", l.Link, l.Peer, l.Local, l.Remote, what), fix)
	}

	a.assessMTU()
	a.assessPacketLoss()
	a.assessGossip()
	a.assessTiming(s)
	if s.Pending != "" {
		text := "configuration " + s.Pending + " is stored and not in force yet: it waits for every new voter, and for a majority of all"
		if missing := MissingVoters(s); len(missing) > 0 {
			text += "; missing: " + strings.Join(missing, ", ")
		}
		a.add(Warn, text, "bring them back; or cancel it: haven configure show | haven configure apply -")
	}
	for _, n := range s.Nodes {
		a.subject = subject{node: n.Name}
		a.assessConfigFile(n)
		a.assessAddresses(n)
	}
	a.assessKeys(s)
	return Verdict{}.With(s, a.problems)
}

// With returns h, a verdict on s, with more problems added.
func (h Verdict) With(s api.Status, more []Problem) Verdict {
	h.Problems = slices.Concat(h.Problems, more)
	slices.SortStableFunc(h.Problems, func(x, y Problem) int { return int(y.Level) - int(x.Level) })
	if len(h.Problems) > 0 {
		h.Level = h.Problems[0].Level
	}
	h.Summary = summary(s, h.Problems)
	return h
}

// About restricts the verdict on s to some groups. Of the other problems it keeps only critical ones
// that belong to no group.
func (h Verdict) About(s api.Status, groups []string) Verdict {
	return Verdict{}.With(s, slices.DeleteFunc(slices.Clone(h.Problems), func(p Problem) bool {
		return !slices.Contains(groups, p.Group) && (p.Group != "" || p.Level != Crit)
	}))
}

// assessment collects the problems of one status.
type assessment struct {
	status   api.Status
	links    []Link
	subject  subject // of the problems that are added next
	problems []Problem
}

func (a *assessment) add(l Level, text, fix string) {
	a.problems = append(a.problems, Problem{Level: l, Headline: text, Fix: fix, Group: a.subject.group, subject: a.subject})
}

// unit returns the systemd unit of the daemon that has made the status.
func (a *assessment) unit() string { return cmp.Or(a.status.Unit, "havend") }

// assessRemoval reports nodes that have been removed, but whose daemons have not ended.
func (a *assessment) assessRemoval() {
	for _, name := range a.status.Removed {
		if name == a.status.Node {
			a.add(Crit, fmt.Sprintf("%s has been removed from the cluster%s: its daemon ends when everything has stopped", name, a.runsHere()),
				"if this persists, stop those resources by hand, then: systemctl restart "+a.unit())
		} else {
			a.add(Warn, fmt.Sprintf("node %s has been removed from the cluster, but its daemon runs, and may run groups too", name),
				"on "+name+": systemctl disable --now havend; or apply a configuration that has it")
		}
	}
}

// assessDuplicateNodes reports names that two machines use. It comes first: other problems may follow from it.
func (a *assessment) assessDuplicateNodes() {
	for _, name := range a.status.DuplicateNodes {
		a.add(Crit, fmt.Sprintf("two machines are called %s, and only one of them is part of the cluster", name),
			"switch the copy off; haven status on the machine that is ignored says so")
	}
}

func (a *assessment) assessStuck() {
	if s := a.status; s.Stuck > 0 {
		a.add(Crit, fmt.Sprintf("the daemon of %s has been stuck for %s: it sends no heartbeats, and the rest of this status is as old",
			s.Node, phrase.Duration(time.Duration(s.Stuck)*time.Millisecond)), "on "+s.Node+": systemctl kill --kill-who=main --signal=ABRT "+a.unit())
	}
}

func failureSuffix(reason string) string {
	if reason == "" {
		return " has failed"
	}
	return ": " + reason
}
