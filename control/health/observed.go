package health

import (
	"slices"

	"haven/cluster/api"
	"haven/problem"
)

// LocalProblems returns what the node that has made the status knows of its own machine, disk, database servers and
// links. Unlike a Verdict, it includes the links to nodes that are offline, since those links may be the cause.
func LocalProblems(s api.Status, links []Link) []problem.Problem {
	self, _ := s.FindNode(s.Node)
	found := slices.Clone(self.Problems)
	if self.DiskFault != "" {
		found = append(found, diskFaultOf(self))
	}
	for _, g := range s.Groups {
		if g.Database == nil {
			continue
		}
		for _, x := range g.Database.Servers {
			if x.Node == s.Node {
				found = append(found, findingProblems(g, x)...)
			}
		}
	}
	for _, l := range links {
		peer, _ := s.FindNode(l.Peer)
		isOff := peer.State == api.NodeLeft || peer.State == api.NodeFenced
		if p := l.Problem(s.Node); p.Cause != "" && !isOff {
			found = append(found, p)
		}
	}
	return found
}

// addObserved adds the problems that the nodes have found themselves.
func (a *assessment) addObserved() {
	for _, n := range a.status.Nodes {
		for _, p := range n.Problems {
			if p.Code == api.ProblemDiskLow && n.DiskFault != "" {
				continue // the fault says more
			}
			if p.Code == api.ProblemShortage {
				p = a.rateShortage(p)
			}
			a.problems = append(a.problems, a.asWarningOfGroup(p))
		}
	}
}

// rateShortage makes a node's shortage critical if a group is down and waits for that node.
func (a *assessment) rateShortage(p problem.Problem) problem.Problem {
	var waiting []string
	for _, g := range a.status.Groups {
		here := g.Owner == p.Node || slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
			return r.Node == p.Node && r.State != api.ResourceStopped
		})
		if here && g.ShouldRun() && g.State != api.GroupRunning {
			waiting = append(waiting, g.Name)
		}
	}
	if len(waiting) > 0 {
		p.Level = problem.Crit
		p.Impact = lines(p.Impact, "this delays the recovery of "+abbreviate(waiting))
	}
	return p
}
