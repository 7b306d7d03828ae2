package node

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/control/health"
)

func renewCommand(env *cli.Env) *cobra.Command {
	w := cli.WaitFlags{Wait: true}
	cmd := &cobra.Command{
		Use:   "renew",
		Short: "Restart this node's daemon with the installed version; services keep running",
		Long: `Restarts this node's daemon so that the installed version takes over. No group is stopped or
moved: the node is in maintenance meanwhile. Packages do this when they are upgraded.

It is refused while another node that votes is away, since the others might then be without
quorum for a moment. It is also refused unless havend --check finds that the new daemon would
start. The old daemon then keeps running.`,
		Example:           "  haven node renew",
		Args:              cli.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(cmd *cobra.Command, _ []string) error { return renew(cmd.Context(), env, &w) },
	}
	cmd.Flags().DurationVar(&w.Timeout, "timeout", time.Minute,
		"how long each of the two orders may take; then exit code 124")
	return cmd
}

func renew(ctx context.Context, env *cli.Env, w *cli.WaitFlags) error {
	client := env.Dial()
	defer client.Close()
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}

	var skipMaintenance bool // already in maintenance, and stays so; or a witness, which needs none
	for _, n := range report.Nodes {
		switch {
		case n.Name == report.Node:
			skipMaintenance = n.Maintenance || n.Witness
		case n.Voter && !health.Present(n):
			return cli.Errorf(api.CodeAgain,
				"%s is %s: the daemon is not restarted before it is back; then: haven node renew", n.Name, n.State)
		}
	}
	if err := env.Host.CheckDaemonStart(ctx); err != nil {
		return cli.Errorf(api.CodeError, "the daemon is not restarted, and keeps running: %v; then: haven node renew", err)
	}
	if !skipMaintenance {
		if err := env.SendOrders(ctx, client, w, report.Status, api.Order{Verb: api.OrderMaintenance, Node: report.Node}); err != nil {
			return err
		}
	}
	if err := env.Host.RestartDaemon(ctx); err != nil {
		return cli.Errorf(api.CodeError, "the daemon did not start again: %v; "+
			"services keep running, and nothing takes over from this node: %s; when it runs: haven node ready",
			err, env.LogCommand())
	}
	if skipMaintenance {
		return nil
	}
	return env.SendOrders(ctx, client, w, report.Status, api.Order{Verb: api.OrderReady, Node: report.Node})
}
