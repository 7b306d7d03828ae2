package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
)

// lossRemedy lists where to look: the probes cannot tell where they are lost.
const lossRemedy = "ip -s link on both machines shows errors and drops; then check the cables, the switch ports and their load"

func describeLoss(percent int) string {
	return fmt.Sprintf("packet loss: about %d %% of the probes get no answer", percent)
}

// assessPacketLoss reports this node's lossy links.
func (a *assessment) assessPacketLoss() {
	for _, l := range a.links {
		if l.Loss > 0 {
			text := fmt.Sprintf("link %d to %s (%s - %s) has %s", l.Link, l.Peer, l.Local, l.Remote, describeLoss(l.Loss))
			a.add(Warn, text, lossRemedy)
		}
	}
}

// assessGossip reports suspected nodes and faulty paths.
func (a *assessment) assessGossip() {
	for _, n := range a.status.Nodes {
		a.assessPaths(n)
	}
	for _, n := range a.status.Nodes {
		if n.Member.Suspected != "" && Present(n) {
			a.add(Warn, fmt.Sprintf("node %s is suspected, and gets no planned move: %s", n.Name, n.Member.Suspected),
				"on "+n.Name+": haven link")
		}
	}
}

func (a *assessment) assessPaths(n api.NodeStatus) {
	for _, peer := range n.Member.Unreached {
		if a.reportsPath(n, peer) && !a.hasLinkDown(n.Name, peer) {
			a.add(Warn, fmt.Sprintf("%s and %s do not reach each other directly: they depend on a relay", n.Name, peer),
				"on "+n.Name+": haven link")
		}
	}
	for _, p := range n.Member.Paths {
		isOwn := n.Name == a.status.Node || p.Peer == a.status.Node // see assessPacketLoss
		if p.Loss > 0 && a.reportsPath(n, p.Peer) && !isOwn {
			a.add(Warn, fmt.Sprintf("the path between %s and %s has %s", n.Name, p.Peer, describeLoss(p.Loss)), lossRemedy)
		}
	}
}

// reportsPath reports whether a fault of the path from n to a peer is reported with n. Each path has two ends, and
// an absent node is a problem of its own.
func (a *assessment) reportsPath(n api.NodeStatus, peer string) bool {
	other, _ := findNode(a.status, peer)
	return n.Name < peer && Present(n) && Present(other)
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
