package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/problem"
)

// lossFix lists where to look: the probes cannot tell where they are lost.
const lossFix = "look for errors and drops on both nodes: ip -s link\ncheck the cables, the switch ports and their load"

func describeLoss(percent int) string { return fmt.Sprintf("about %d%% packet loss", percent) }

// assessPacketLoss reports this node's lossy links.
func (a *assessment) assessPacketLoss() {
	for _, l := range a.links {
		if l.Loss > 0 {
			a.add(problem.Warn, headline("link %d to %s (%s - %s) has %s", l.Link, l.Peer, l.Local, l.Remote, describeLoss(l.Loss)), lossFix)
		}
	}
}

// assessGossip reports suspected nodes and faulty paths.
func (a *assessment) assessGossip() {
	for _, n := range a.status.Nodes {
		a.assessPaths(n)
	}
	for _, n := range a.status.Nodes {
		if n.Member.Suspected != "" && n.IsPresent() {
			a.report(problem.Problem{
				Level:    problem.Warn,
				Headline: headline("node %s is not reliably reachable", n.Name),
				Cause:    n.Member.Suspected,
				Impact:   "it is not used for a switchover or failback",
				Fix:      runOn(n.Name, "haven link"),
			})
		}
	}
}

func (a *assessment) assessPaths(n api.NodeStatus) {
	for _, peer := range n.Member.Unreached {
		if a.reportsPath(n, peer) && !a.hasLinkDown(n.Name, peer) {
			a.report(problem.Problem{
				Level:    problem.Warn,
				Headline: headline("%s and %s cannot reach each other directly", n.Name, peer),
				Impact:   "their heartbeats depend on a third node as a relay",
				Fix:      runOn(n.Name, "haven link"),
			})
		}
	}
	for _, p := range n.Member.Paths {
		isOwn := n.Name == a.status.Node || p.Peer == a.status.Node // see assessPacketLoss
		if p.Loss > 0 && a.reportsPath(n, p.Peer) && !isOwn {
			a.add(problem.Warn, headline("the path between %s and %s has %s", n.Name, p.Peer, describeLoss(p.Loss)), lossFix)
		}
	}
}

// reportsPath reports whether a fault of the path from n to a peer is reported with n. Each path has two ends, and
// an absent node is a problem of its own.
func (a *assessment) reportsPath(n api.NodeStatus, peer string) bool {
	other, _ := a.status.FindNode(peer)
	return n.Name < peer && n.IsPresent() && other.IsPresent()
}

// hasLinkDown reports whether this node is one end of a path, and reports a link of it as down, which says more. A
// link that only receives is up, and yet no path.
func (a *assessment) hasLinkDown(one, other string) bool {
	self := a.status.Node
	return slices.ContainsFunc(a.links, func(l Link) bool {
		onPath := one == self && l.Peer == other || other == self && l.Peer == one
		return onPath && !l.Up
	})
}
