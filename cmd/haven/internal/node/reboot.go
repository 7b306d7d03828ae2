package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
	"haven/internal/process"
)

const (
	// witnessPolls is how many poll intervals a node waits after it has got its turn, if there is a witness. A witness
	// cannot write to the log, so it reboots without a turn. If the witness has just begun to reboot, the status shows
	// the reboot within this time.
	witnessPolls = 5
	// finishTimeout limits the last step: the request to systemd, or the end of the turn after a failure.
	finishTimeout = 30 * time.Second
)

func rebootCommand(env *cli.Env) *cobra.Command {
	var w cli.WaitFlags
	var confirm cli.ConfirmFlags
	var cancel bool
	cmd := confirm.AddTo(&cobra.Command{
		Use:               "reboot [NODE]",
		Short:             "Reboot this node as soon as that causes no outage",
		Long:              rebootHelp,
		Example:           "  haven node reboot\n  haven node reboot --cancel n2   # n2 does not come back",
		Args:              cli.RangeArgs(0, 1, ""),
		ValidArgsFunction: env.CompleteNode,
		RunE: env.WithStatus(func(cmd *cobra.Command, names []string, report control.Report) error {
			requests, err := nodeRequests(report, api.RequestCancelReboot, names)
			if err != nil {
				return err
			}
			node := requests[0].Node
			if n, _ := report.FindNode(node); cancel && report.Quorum && !n.Rebooting {
				text := node + " has not begun to reboot, so nothing is canceled; if haven node reboot is still waiting on that node, interrupt it there"
				env.PrintRequestResult(api.Request{}, api.RequestResult{Text: text})
				return nil
			}
			if cancel {
				return env.SendRequests(cmd.Context(), env.Dial(), &cli.WaitFlags{Wait: true}, report.Status, requests...)
			}
			if node != report.Node {
				return cli.Usagef("this is %s, and a node can only reboot itself: run haven node reboot on %s", report.Node, node)
			}
			r := reboot{env: env, client: env.Dial(), wait: &w, confirm: &confirm, node: node}
			return r.run(cmd.Context(), report.Status)
		}),
	})
	cmd.Flags().DurationVar(&w.Timeout, "timeout", time.Hour, "cancel the reboot after this time, and exit with 124")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "end the unfinished reboot of any node, so that other nodes can reboot")
	return cmd
}

// reboot is one run of haven node reboot.
type reboot struct {
	env     *cli.Env
	client  *control.Client
	wait    *cli.WaitFlags
	confirm *cli.ConfirmFlags
	node    string

	awaited   string           // the newest obstacle
	requested bool             // the node has, or may have, its turn to reboot
	changes   []api.Transition // what the turn is expected to do to the groups
}

func (r *reboot) run(ctx context.Context, s api.Status) error {
	limited, cancel, err := r.wait.Limit(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	if s.OnWitness() {
		err = r.await(limited, r.obstacle)
	} else {
		err = r.evacuate(limited, s)
	}

	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	switch {
	case ctx.Err() != nil:
		return r.abort(last, errors.New("interrupted"))
	case err != nil && limited.Err() != nil:
		return r.abort(last, cli.Errorf(api.CodeTimeout, "timed out after %s: %s", phrase.Duration(r.wait.Timeout), r.awaited))
	case err != nil:
		return r.abort(last, err)
	}
	err = r.env.Host.Reboot(last)
	if err != nil && ctx.Err() == nil { // otherwise the shutdown has begun, and has ended systemctl too
		return r.abort(last, err)
	}
	r.env.PrintRequestResult(api.Request{}, api.RequestResult{Text: r.node + " is rebooting"})
	return nil
}

// evacuate gets the node's turn, and returns when its groups run elsewhere and a reboot is still safe.
func (r *reboot) evacuate(ctx context.Context, s api.Status) error {
	err := r.await(ctx, func(report control.Report) (string, error) {
		if obstacle := cmp.Or(clusterObstacle(report), takeoverRisk(report)); obstacle != "" {
			return obstacle, nil
		}
		err := r.takeTurn(ctx)
		if err != nil && cli.AsError(err).Code == api.CodeAgain {
			return err.Error(), nil
		}
		return "", err
	})
	if err != nil {
		return err
	}
	r.awaited = "connections from before a move have not ended"
	if err := r.env.AwaitForwarding(ctx, cli.InvolvesThisNode); err != nil {
		return err
	}
	if slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Witness }) {
		if err := process.Pause(ctx, witnessPolls*r.pollInterval()); err != nil {
			return err
		}
	}
	return r.await(ctx, r.obstacle)
}

// takeTurn asks the coordinator for the node's turn, and waits for the moves. An error with api.CodeAgain is a refusal.
func (r *reboot) takeTurn(ctx context.Context) error {
	request := api.Request{Verb: api.RequestReboot, Node: r.node}
	var err error
	r.changes, err = cli.Predict(ctx, r.client, request)
	if err != nil {
		return err
	}
	report, err := r.client.Status(ctx)
	if err != nil {
		return err
	}
	if warning := cli.EvacuationWarning(report.Status, r.node, r.changes); warning != "" {
		if err := r.env.Confirm(ctx, r.confirm, "yes", strings.TrimSpace(warning)); err != nil {
			return err
		}
		r.confirm.Yes = true
	}

	waiter, err := r.client.NewWaiter(ctx)
	if err != nil {
		return err
	}
	defer waiter.Close()
	r.requested = true
	accepted, err := r.client.Request(ctx, request)
	if err != nil {
		return err
	}
	if accepted.Code == api.CodeAgain {
		r.requested = false
	}
	r.awaited = "the groups have not left " + r.node
	results, err := waiter.Wait(ctx, []api.Request{request}, []api.RequestResult{accepted}, r.env.PrintStep)
	if err != nil {
		return err
	}
	for _, g := range results[0].Groups {
		r.env.PrintText("%s\n", g.Text)
	}
	if results[0].Code != api.CodeOK {
		return cli.Errorf(results[0].Code, "%s", results[0].Text)
	}
	return nil
}

// obstacle is the last check before the reboot. It fails if waiting would be wrong: a group may need this node back.
func (r *reboot) obstacle(report control.Report) (string, error) {
	if !report.Quorum {
		return clusterObstacle(report), nil // nothing is known of the groups
	}
	if self, _ := report.FindNode(r.node); r.requested && !self.Rebooting {
		return "", errors.New("another command has canceled the reboot: see haven history")
	}
	for _, x := range r.changes {
		g, _ := report.FindGroup(x.Group)
		if x.StopsAndStarts() && !x.Deferred && g.ShouldRun() && g.State != api.GroupRunning {
			return "", cli.Errorf(api.CodeUnsatisfied, "%s is %s, and not running on another node: see haven history", g.Name, g.State)
		}
	}
	return clusterObstacle(report), nil
}

// clusterObstacle returns what the status has against a reboot, or "".
func clusterObstacle(report control.Report) string {
	if !report.Quorum {
		return "there is no quorum"
	}
	return report.RebootObstacle()
}

// takeoverRisk returns the first cli.TakeoverRisk of this node's groups, or "".
func takeoverRisk(report control.Report) string {
	for _, g := range report.Groups {
		if risk := cli.TakeoverRisk(report.Health, g); risk != "" && g.Owner == report.Node {
			return risk
		}
	}
	return ""
}

// await reads the status until check finds no obstacle, and shows each new one.
func (r *reboot) await(ctx context.Context, check func(control.Report) (obstacle string, err error)) error {
	for {
		report, err := r.client.Status(ctx)
		if err != nil {
			return err
		}
		obstacle, err := check(report)
		if err != nil || obstacle == "" {
			return err
		}
		if obstacle != r.awaited {
			r.env.PrintStep("waiting: " + obstacle)
		}
		r.awaited = obstacle
		if err := process.Pause(ctx, r.pollInterval()); err != nil {
			return err
		}
	}
}

func (r *reboot) pollInterval() time.Duration { return cmp.Or(r.env.Host.PollInterval, time.Second) }

// abort gives up the node's turn, and returns cause with the state in which that leaves the node.
func (r *reboot) abort(ctx context.Context, cause error) error {
	code := cli.AsError(cause).Code
	if r.requested {
		result, err := r.client.Request(ctx, api.Request{Verb: api.RequestCancelReboot, Node: r.node})
		if err != nil || result.Code != api.CodeOK {
			return cli.Errorf(code, "%v\n%s was not rebooted, and may not get any groups until you run: haven node reboot --cancel %[2]s",
				cause, r.node)
		}
	}
	return cli.Errorf(code, "%v\nthe reboot of %s is canceled", cause, r.node)
}
