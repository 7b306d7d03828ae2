package needs

import (
	"context"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
)

// An instance of a service that runs on all nodes is restarted once if its check begins to fail. The restart waits until
// the virtual IP has left the node, so that a false alarm interrupts no client, unless no other node can take the group.
// An instance whose check has not passed since its start is left alone, because it may only be slow.

// hang is how far the restart of an instance with a failing check has come.
type hang int

const (
	hangNone hang = iota
	// hangSeen means that the instance may be restarted. The restart waits for the next round, because a grant may be on
	// its way from a coordinator that does not know of the failure yet.
	hangSeen
	hangHandled
)

// restartHung makes one round over the services that run on all nodes. The rounds are reasonReportInterval apart.
func (r *runner) restartHung(ctx context.Context, v View) {
	for _, c := range r.checks {
		h, _ := r.engine.Health(c.target)
		switch {
		case c.Everywhere == "" || h.Up || h.Passed.IsZero():
			delete(r.hung, c.Name)
		case r.hung[c.Name] == hangHandled:
		case !r.mayKeepRunning(c, v) || r.awaitsMove(c) || r.instanceOf(c).state == api.InstanceRestarting:
			r.hung[c.Name] = hangNone
		case r.hung[c.Name] == hangNone:
			r.hung[c.Name] = hangSeen
		default:
			r.hung[c.Name] = hangHandled
			r.tasks.Go(func() { r.o.RestartUnlessNew(ctx, c.Everywhere, time.Since(h.Passed)) })
		}
	}
}

// awaitsMove reports whether a group with the check's unit may be on its way to this node, or is here and may still leave.
func (r *runner) awaitsMove(c check) bool {
	s := r.o.Status()
	return !s.Quorum || slices.ContainsFunc(r.groupsWith(c), func(name string) bool {
		g, _ := s.FindGroup(name)
		if g.State == api.GroupRunning {
			mayTakeOver := func(why api.Reason) bool { return r.mayTakeOver(s, c, why) }
			return g.Owner == r.o.Node && slices.ContainsFunc(g.Why, mayTakeOver)
		}
		hasNoPlace := g.Owner == "" && g.IsExcludedEverywhere() // as when a strict check fails on all nodes
		return !hasNoPlace && g.ShouldRun()
	})
}

// commonFaultWindow is how much earlier a check may have begun to fail on another node, for the same cause as on this one.
const commonFaultWindow = 30 * time.Second

// mayTakeOver reports whether the node of a placement's reason can take a group from this node, now or when its instance
// has been restarted. If the check fails on both nodes for the same cause, the restart on the standby shows whether a
// restart helps, without any harm to the clients.
func (r *runner) mayTakeOver(s *api.Status, c check, why api.Reason) bool {
	if why.Node == "" || why.Node == r.o.Node {
		return false
	}
	if why.Code != placement.ReasonNeeds {
		return !why.Excludes()
	}
	own, other := resultOn(s, c, r.o.Node), resultOn(s, c, why.Node)
	if other.Instance == api.InstanceUnhealthy {
		return own.Since-other.Since < commonFaultWindow.Milliseconds()
	}
	return other.State != api.CheckOK && other.Instance != api.InstanceDown
}

// resultOn returns the status of a check on a node.
func resultOn(s *api.Status, c check, node string) api.CheckStatus {
	for _, result := range s.Checks {
		if result.Name == c.Name && result.Node == node {
			return result
		}
	}
	return api.CheckStatus{}
}
