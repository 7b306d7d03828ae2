package coordinator

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// exitTimeout is how long a daemon may keep answering after it has announced its restart, and has no start or stop to
// complete.
const exitTimeout = time.Minute

// aboutRestarts is the subject of all announcements of a restart, because each changes the quorum that the next one finds.
const aboutRestarts = "restarts"

// checkRenew names the owners that would lose their leases together with the vote of the restarting daemon. An owner that
// has failed gets no waiver, which would only hold up its failover.
func (c *Coordinator) checkRenew(req *api.Request) *api.RequestResult {
	if c.isProposed(aboutRestarts) {
		return state.Refuse(api.CodeAgain, "another daemon is just announcing its restart: try again")
	}
	req.Waived = nil
	if c.KeepsQuorumWithout(req.Node) && !c.log.State.Config.UsesTwoNodeFencing() { // a restarting peer is not fenced
		return nil
	}
	for _, g := range c.log.State.OrderedGroups() {
		if g.Owner == "" || g.Owner == req.Node || slices.Contains(req.Waived, g.Owner) {
			continue
		}
		if c.presenceOf(g.Owner) <= Present || c.log.State.Node(g.Owner).Waiver.Restarting {
			req.Waived = append(req.Waived, g.Owner)
		}
	}
	return nil
}

// decideRestart ends the restart of a daemon if no later one is about to join. A restart that is only slow lasts, however
// long it takes, because the node's services still work.
func (c *Coordinator) decideRestart(node string) {
	if !c.log.State.Node(node).Waiver.Restarting {
		delete(c.restarts, node)
		return
	}
	if cause := c.whyRestartEnds(node); cause != "" {
		reason := fmt.Sprintf("havend on %s has not completed its restart: %s", node, cause)
		c.proposeOnce(&state.EndRestartRecord{Node: node, Reason: reason})
	}
}

func (c *Coordinator) whyRestartEnds(node string) string {
	switch c.presenceOf(node) {
	case Gone:
		return "the node " + c.log.State.Nodes[node].WhyAbsent()
	case Silent:
		if !c.consensus.MayBeRestarting(node) {
			return "the machine does not answer"
		}
	case Present:
		if c.isStartingOrStopping(node) {
			delete(c.restarts, node)
		}
		if c.SurelyElapsed(c.restarts.Start(node, c.Now), exitTimeout) {
			return "the daemon has not exited"
		}
	}
	return ""
}

// isStartingOrStopping reports whether a node is at work on one of its groups, which its daemon completes before it exits.
func (c *Coordinator) isStartingOrStopping(node string) bool {
	for _, report := range c.peers[node].report {
		if report.State == api.GroupStarting || report.State == api.GroupStopping {
			return true
		}
	}
	return false
}
