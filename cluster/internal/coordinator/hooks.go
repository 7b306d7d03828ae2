package coordinator

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// HookFailures returns the hook failures in a node's report that still count: the hook exists, and no cleanup has come since.
func HookFailures(g *state.Group, node string, rep protocol.GroupReport) (failures []api.HookFailure) {
	for _, f := range rep.HookFailures {
		f.Node = node
		if f.Cleaned >= g.Cleaned && g.Spec.Hooks.Command(f.Hook) != nil {
			failures = append(failures, f)
		}
	}
	return failures
}

// runsHooksFor returns the node whose hooks a group waits for after a planned stop, or "". People stop services
// in them. A takeover never waits: then the group still has its owner, or that node is silent.
func (c *Coordinator) runsHooksFor(g *state.Group) string {
	p := c.Peers[g.Last]
	awaitsHooks := g.Owner == "" && p != nil && p.Report[g.Spec.Name].AwaitHooks
	if !awaitsHooks || g.Last != c.Self && c.IsSilent(g.Last) {
		return ""
	}
	c.PendingTimers++
	return g.Last
}
