package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

var (
	packetLoss = problem.Declare("packet-loss", problem.Kind{
		Meaning: "The network between two nodes loses packets.",
		Advice:  "Look for errors and drops with `ip -s link` on both nodes. Check the cables, the switch ports and their load.",
	})
	pathDown = problem.Declare("path-down", problem.Kind{
		Meaning: "Two nodes cannot reach each other directly, so a third node relays their heartbeats.",
		Advice:  "Run `haven link` on one of the two nodes, and repair the network between them.",
	})
	nodeSuspected = problem.Declare("node-suspected", problem.Kind{
		Meaning: "The other nodes cannot reach a node reliably, so Haven does not use that node for a switchover or a failback.",
		Advice:  "Run `haven link` on the node to see which links are down or lose packets.",
	})
	pathUnknown = problem.Declare("path-unknown", problem.Kind{
		Meaning: "Haven has not confirmed that the voting nodes can reach each other without one particular node. If that node " +
			"fails, the cluster may lose quorum.",
		Advice: "If the problem persists, run `haven link` on the node that the fix names.",
	})
)

// lossFix lists where to look: the probes cannot tell where they are lost.
const lossFix = "look for errors and drops on both nodes: ip -s link\ncheck the cables, the switch ports and their load"

func describeLoss(percent int) string { return fmt.Sprintf("about %d%% packet loss", percent) }

// moveOffPath returns the commands that move groups away from the ends of a lossy path. Haven does not make such a move
// by itself, because the clients may be on the owner's side of the fault.
func (a *assessment) moveOffPath(ends ...string) string {
	var advice []string
	for _, node := range ends {
		var movable []string
		for _, g := range a.status.Groups {
			if g.Owner == node && g.Takeover != "" {
				movable = append(movable, g.Name)
			}
		}
		switch {
		case len(movable) == 1:
			advice = append(advice, fmt.Sprintf("if the clients of %s are affected too: haven resource move %s",
				node, phrase.Shell(movable[0])))
		case len(movable) > 1:
			advice = append(advice, fmt.Sprintf("if the clients of %s are affected too: haven node standby %[1]s", node))
		}
	}
	return lines(advice...)
}

// assessPacketLoss reports this node's lossy links.
func (a *assessment) assessPacketLoss() {
	for _, l := range a.links {
		if l.Loss > 0 {
			a.report(problem.Problem{
				Code:     packetLoss,
				Subject:  l.subject(a.status.Node),
				Level:    problem.Warn,
				Headline: headline("link %d to %s (%s - %s) has %s", l.Link, l.Peer, l.Local, l.Remote, describeLoss(l.Loss)),
				Fix:      lines(lossFix, a.moveOffPath(a.status.Node, l.Peer)),
			})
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
				Code:     nodeSuspected,
				Node:     n.Name,
				Level:    problem.Warn,
				Headline: headline("node %s is not reliably reachable", n.Name),
				Cause:    n.Member.Suspected,
				Impact:   "Haven does not use this node for a switchover or a failback",
				Fix:      runOn(n.Name, "haven link"),
			})
		}
	}
}

// assessRelay reports a quorum that depends on one node, unless a fault between the other voters is reported already.
// The coordinator predicts that no failover would follow, so no node may say OK, whatever its own gossip says.
func (a *assessment) assessRelay() {
	relay := a.status.Relay
	if relay.Node == "" {
		return
	}
	isEnd := func(node string) bool { return node == relay.Candidate || slices.Contains(relay.Unreached, node) }
	explains := func(p problem.Problem) bool {
		return slices.Contains(unreachable, p.Code) && isEnd(p.Node) && isEnd(p.Peer)
	}
	if slices.ContainsFunc(a.problems, explains) {
		return
	}
	a.report(problem.Problem{
		Code: pathUnknown,
		Node: relay.Candidate, Peer: relay.Unreached[0],
		Level:    problem.Warn,
		Headline: headline("%s may be unable to reach %s without %s as a relay", relay.Candidate, phrase.And(relay.Unreached), relay.Node),
		Impact:   "the cluster may lose quorum if " + relay.Node + " fails",
		Fix:      "if this persists, " + runOn(relay.Candidate, "haven link"),
	})
}

func (a *assessment) assessPaths(n api.NodeStatus) {
	for _, peer := range n.Member.Unreached {
		if a.reportsPath(n, peer) && !a.hasLinkDown(n.Name, peer) {
			a.report(problem.Problem{
				Code: pathDown,
				Node: n.Name, Peer: peer,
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
			a.report(problem.Problem{
				Code: packetLoss,
				Node: n.Name, Peer: p.Peer,
				Level:    problem.Warn,
				Headline: headline("the path between %s and %s has %s", n.Name, p.Peer, describeLoss(p.Loss)),
				Fix:      lines(lossFix, a.moveOffPath(n.Name, p.Peer)),
			})
		}
	}
}

// reportsPath reports whether a fault of the path from n to a peer is reported with n. Each path has two ends, and
// an absent node is a problem of its own.
func (a *assessment) reportsPath(n api.NodeStatus, peer string) bool {
	other, _ := a.status.FindNode(peer)
	return n.Name < peer && n.IsPresent() && other.IsPresent()
}

// hasLinkDown reports whether this node is one end of a path, and reports a link of that path as down, which is more
// specific. A link that only receives is up, but does not make a working path.
func (a *assessment) hasLinkDown(one, other string) bool {
	self := a.status.Node
	return slices.ContainsFunc(a.links, func(l Link) bool {
		onPath := one == self && l.Peer == other || other == self && l.Peer == one
		return onPath && !l.Up
	})
}
