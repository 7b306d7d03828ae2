package rolling

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
)

// A service answers nobody while it restarts. So the groups that have only addresses wait on another node meanwhile. A
// group with further resources stays, because its move would stop those too.

// tidyTimeout limits the end of a detour, which an interrupt must not skip.
const tidyTimeout = 10 * time.Second

// withoutClients calls change while the clients of the services that a request restarts are on other nodes, as far as
// that is possible. The groups come back unless change fails.
func withoutClients(ctx context.Context, env *cli.Env, s api.Status, request control.InstanceRequest, change func() error) (err error) {
	isReload := func(step control.InstanceStep) bool { return step.Action == control.InstanceReload }
	restarts := slices.DeleteFunc(slices.Clone(request.Steps), isReload)

	var detours []*detour
	defer func() {
		for _, d := range detours {
			if endErr := d.end(ctx); endErr != nil {
				err = errors.Join(err, endErr)
			}
		}
	}()
	for _, g := range groupsServedBy(s, request.Node, restarts) {
		to := refugeOf(ctx, env, g)
		if to == "" {
			env.PrintStep(fmt.Sprintf("%s stays on %s, so its clients may notice the restart", g.Name, g.Owner))
			continue
		}
		d := &detour{env: env, group: g}
		detours = append(detours, d)
		if err := d.moveTo(ctx, to); err != nil {
			return err
		}
	}

	if err := env.AwaitForwarding(ctx, func(_ api.Status, g api.GroupStatus) bool { return needsAny(g, restarts) }); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	for _, d := range detours {
		if err := d.moveTo(ctx, request.Node); err != nil {
			return err
		}
	}
	return nil
}

// refugeOf returns the node to which a group can move without any other effect, or "".
func refugeOf(ctx context.Context, env *cli.Env, g api.GroupStatus) (node string) {
	wouldLoseMove := g.Home != "" || g.Moved != "" && g.Moved != g.Owner
	if g.HasServices || g.State != api.GroupRunning || wouldLoseMove {
		return ""
	}
	changes, err := cli.Predict(ctx, env.Dial(), api.Request{Verb: api.RequestMove, Group: g.Name})
	if err != nil { // the cluster would refuse the move
		return ""
	}
	for _, x := range changes {
		switch {
		case x.What == api.TransitionStay:
		case x.Group == g.Name && x.What == api.TransitionMove && !x.Deferred && !x.KeptDown:
			node = x.To
		default:
			return ""
		}
	}
	return node
}

// detour is a group that leaves its node for the time of a restart.
type detour struct {
	env   *cli.Env
	group api.GroupStatus // as it was before
	moved string          // the node of the newest move
}

// moveTo moves the group, and waits until it runs.
func (d *detour) moveTo(ctx context.Context, node string) error {
	client := d.env.Dial()
	waiter, err := client.NewWaiter(ctx)
	if err != nil {
		return err
	}
	defer waiter.Close()

	d.moved = node
	requests := []api.Request{{Verb: api.RequestMove, Group: d.group.Name, Node: node}}
	results, err := d.env.SubmitRequests(ctx, client, &cli.WaitFlags{}, requests)
	if err == nil {
		results, err = waiter.Wait(ctx, requests, results, d.env.PrintStep)
	}
	if err != nil {
		return err
	}
	if results[0].Code != api.CodeOK {
		return cli.Errorf(results[0].Code, "cannot move %s to %s: %s", d.group.Name, node, results[0].Text)
	}
	d.env.PrintText("moved %s to %s\n", d.group.Name, node)
	return nil
}

// end removes the preference that the moves have left, unless the group had that preference before.
func (d *detour) end(ctx context.Context) error {
	if d.moved == "" || d.moved == d.group.Moved {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyTimeout)
	defer cancel()
	result, err := d.env.Dial().Request(ctx, api.Request{Verb: api.RequestClear, Group: d.group.Name, Node: d.moved})
	if err != nil || result.Code != api.CodeOK {
		return fmt.Errorf("%s may still prefer %s; undo that with: haven resource clear %[1]s %[2]s", phrase.Shell(d.group.Name), phrase.Shell(d.moved))
	}
	return nil
}
