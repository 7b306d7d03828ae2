package needs

import (
	"context"
	"slices"
	"time"

	"haven/cluster/api"
)

// An instance of a service that runs on all nodes is restarted once if its check begins to fail. The restart waits until
// the virtual IP has left the node, so a false alarm never interrupts a client. An instance whose check has not passed
// since its start is left alone, because it may only be slow.

// hang is how far the restart of an instance with a failing check has come.
type hang int

const (
	hangNone hang = iota
	// hangSeen means that the instance serves no group. The restart waits for the next round, because a grant may be on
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
		case !r.mayKeepRunning(c, v) || r.mayServeClients(c):
			r.hung[c.Name] = hangNone
		case r.hung[c.Name] == hangNone:
			r.hung[c.Name] = hangSeen
		default:
			r.hung[c.Name] = hangHandled
			r.tasks.Go(func() { r.o.RestartUnlessNew(ctx, c.Everywhere, time.Since(h.Passed)) })
		}
	}
}

// mayServeClients reports whether a group with the check's unit may be on this node, or on its way here.
func (r *runner) mayServeClients(c check) bool {
	s := r.o.Status()
	return !s.Quorum || slices.ContainsFunc(r.groupsWith(c), func(name string) bool {
		g, _ := s.FindGroup(name)
		runsElsewhere := g.State == api.GroupRunning && g.Owner != r.o.Node
		hasNoPlace := g.Owner == "" && g.IsExcludedEverywhere() // as when a strict check fails on all nodes
		return !runsElsewhere && !hasNoPlace && g.ShouldRun()
	})
}
