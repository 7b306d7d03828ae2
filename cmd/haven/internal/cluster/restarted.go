package cluster

import (
	"cmp"
	"context"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/goal"
)

// awaitGroups waits until the groups that ran on this node before the restart of its daemon run again, here or elsewhere.
// It returns result with the failure of each group that does not.
func (in *invocation) awaitGroups(ctx context.Context, before api.Status, result api.RequestResult) (api.RequestResult, error) {
	var starts []api.Request // only goals: nothing is sent
	for _, g := range before.Groups {
		if g.Owner == before.Node && g.ShouldRun() && goal.StateOf(g) == api.GroupRunning && before.IsManaged(g, g.Owner) {
			starts = append(starts, api.Request{Verb: api.RequestStart, Group: g.Name})
		}
	}
	if len(starts) == 0 {
		return result, nil
	}
	ctx, cancel, err := in.wait.Limit(ctx)
	if err != nil {
		return result, err
	}
	defer cancel()
	if !in.awaitJoin(ctx) {
		return result, cli.Errorf(api.CodeTimeout, "%s, but has not joined the cluster yet; see haven status", result.Text)
	}

	waiter, err := in.client.NewWaiter(ctx)
	if err != nil {
		return result, err
	}
	defer waiter.Close()
	outcomes, err := waiter.Wait(ctx, starts, make([]api.RequestResult, len(starts)), in.env.PrintStep)
	for _, outcome := range outcomes {
		if outcome.Code != api.CodeOK {
			result = result.WithOutcome(cmp.Or(result.Code, outcome.Code), result.Text+"\n"+outcome.Text)
		}
	}
	return result, err
}

// awaitJoin reports whether this node has joined in time. Until then, a group that needs it seems to have no node.
func (in *invocation) awaitJoin(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, control.IdleTimeout)
	defer cancel()
	return in.client.Await(ctx, func(r control.Report) bool { return r.Quorum && r.IsPresent(r.Node) }) == nil
}
