// Package cluster implements haven cluster: it stops and starts the whole cluster or this node's daemon, and shows
// the quorum.
package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/goal"
)

// Command returns the command "haven cluster".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "cluster",
		Short: "Stop and start the whole cluster, or this node's daemon",
		Long:  clusterHelp,
	},
		powerCommand(env, (*invocation).stop, &cobra.Command{
			Use:     "stop [--all]",
			Short:   "Stop all groups in a safe order (--all), or this node's daemon",
			Long:    stopHelp,
			Example: "  haven cluster stop --all",
		}),
		powerCommand(env, (*invocation).start, &cobra.Command{
			Use:     "start [--all]",
			Short:   "Start a stopped cluster (--all), or this node's daemon",
			Long:    startHelp,
			Example: "  haven cluster start --all",
		}),
		powerCommand(env, (*invocation).restart, &cobra.Command{
			Use:     "restart [--all]",
			Short:   "Stop and start all groups (--all), or this node's daemon",
			Long:    restartHelp,
			Example: "  haven cluster restart --all",
		}),
		bootCommand(env, "enable", "Start this node's daemon at boot"),
		bootCommand(env, "disable", "Do not start this node's daemon at boot"),
		cli.Unlisted(quorumCommand(env)), // for corosync-quorumtool and pcs quorum; haven status shows the same
	)
}

// invocation is one run of stop, start or restart.
type invocation struct {
	env     *cli.Env
	client  *control.Client
	wait    cli.WaitFlags
	confirm cli.ConfirmFlags
	all     bool
	sent    bool // a request may have reached the cluster
}

func powerCommand(env *cli.Env, run func(*invocation, context.Context) error, cmd *cobra.Command) *cobra.Command {
	in := &invocation{env: env}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !in.all && cmd.Flags().Changed("no-wait") {
			return cli.Usagef("%s: --no-wait requires --all; for this node's daemon use systemctl --no-block", cli.Name(cmd))
		}
		in.client = env.Dial()
		return run(in, cmd.Context())
	}
	in.wait.AddTo(cmd)
	if cmd.Name() != "start" {
		in.confirm.AddTo(cmd)
	}
	cmd.Flags().BoolVar(&in.all, "all", false, "act on all groups of the cluster, not on this node's daemon")
	return cmd
}

func (in *invocation) stop(ctx context.Context) error {
	if in.all {
		return in.stopAll(ctx)
	}
	return in.endDaemon(ctx, "stop", "havend is stopped on this node; undo: haven cluster start")
}

// stopAll stops the whole cluster, and says what the operator can do next.
func (in *invocation) stopAll(ctx context.Context) error {
	err := in.send(ctx, &in.wait, api.RequestStopAll)
	if err != nil || in.env.JSON || in.wait.DryRun || !in.wait.Wait {
		return err
	}
	report, err := in.client.Status(ctx)
	if err == nil && goal.CanPowerOff(report.Status) {
		in.env.Printf("the nodes can be powered off in any order\n")
	}
	in.env.Printf("the cluster starts when all nodes have rebooted, or with: haven cluster start --all\n")
	return nil
}

func (in *invocation) start(ctx context.Context) error {
	report, err := in.client.Status(ctx)
	if err != nil && cli.AsError(err).Code == api.CodeDisconnected && !in.wait.DryRun {
		if err := in.controlDaemon(ctx, "start"); err != nil {
			return err
		}
		report, err = in.client.Status(ctx)
	}
	if err != nil {
		return err
	}
	if in.all {
		defer in.warnOfOfflineNodes(ctx)
		return in.send(ctx, &in.wait, api.RequestStartAll)
	}
	text := "havend is running on " + report.Node
	if report.Stopped {
		text += "; the whole cluster is still stopped: haven cluster start --all"
	}
	in.env.PrintRequestResult(api.Request{}, api.RequestResult{Text: text})
	return nil
}

func (in *invocation) restart(ctx context.Context) error {
	if !in.all {
		return in.endDaemon(ctx, "restart", "havend was restarted on this node")
	}
	untilStopped := in.wait
	untilStopped.Wait = true // an earlier start would cancel the stop
	err := in.send(ctx, &untilStopped, api.RequestStopAll)
	if in.wait.DryRun {
		return err
	}
	if err == nil {
		err = in.send(ctx, &in.wait, api.RequestStartAll)
	}
	if err != nil {
		return in.withStoppedNote(ctx, err)
	}
	return nil
}

// withStoppedNote adds to the error of an incomplete restart that nothing will start the cluster again.
func (in *invocation) withStoppedNote(ctx context.Context, failure error) error {
	report, err := in.client.Status(context.WithoutCancel(ctx))
	var state string
	switch {
	case err == nil && report.Stopped:
		state = "remains stopped"
	case in.sent && (err != nil || ctx.Err() != nil): // the stop may be stored, or still on its way
		state = "may remain stopped"
	default:
		return failure
	}
	note := "the restart did not complete, and the cluster " + state + "\n    fix: haven cluster start --all"
	if _, printed := errors.AsType[cli.ExitCode](failure); printed {
		fmt.Fprintln(in.env.Err, note)
		return failure
	}
	return cli.Errorf(cli.AsError(failure).Code, "%v\n%s", failure, note)
}

func (in *invocation) send(ctx context.Context, w *cli.WaitFlags, verb api.Verb) error {
	report, err := in.client.Status(ctx)
	if err != nil {
		return err
	}
	req := api.Request{Verb: verb}
	if verb == api.RequestStopAll && !w.DryRun {
		if err := in.env.ConfirmEmptiedTables(ctx, &in.confirm, report.Status, req); err != nil {
			return err
		}
	}
	in.sent = true
	return in.env.SendRequests(ctx, in.client, w, report.Status, req)
}

// warnOfOfflineNodes names the daemons that crmsh would have started over ssh.
func (in *invocation) warnOfOfflineNodes(ctx context.Context) {
	report, err := in.client.Status(ctx)
	if err != nil || in.env.JSON {
		return
	}
	for _, n := range report.Nodes {
		if !n.IsPresent() && n.State != api.NodePending {
			fmt.Fprintf(in.env.Err, "warning: %s is offline, and Haven cannot start it from here\n    fix: on %[1]s: haven cluster start\n", n.Name)
		}
	}
}

// bootCommand returns the command enable or disable. Both are hidden because systemctl is the documented way.
func bootCommand(env *cli.Env, action, short string) *cobra.Command {
	return &cobra.Command{
		Use:    action,
		Short:  short,
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			in := invocation{env: env}
			if err := in.controlDaemon(cmd.Context(), action); err != nil {
				return err
			}
			env.PrintRequestResult(api.Request{}, api.RequestResult{Text: "havend is " + action + "d at boot on this node"})
			return nil
		},
	}
}
