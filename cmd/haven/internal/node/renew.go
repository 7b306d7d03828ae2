package node

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control/goal"
)

func renewCommand(env *cli.Env) *cobra.Command {
	w := cli.WaitFlags{Wait: true}
	cmd := &cobra.Command{
		Use:     "renew",
		Short:   "Restart this node's daemon while its services keep running",
		Long:    renewHelp,
		Example: "  haven node renew",
		RunE:    func(cmd *cobra.Command, _ []string) error { return renew(cmd.Context(), env, &w) },
	}
	cmd.Flags().DurationVar(&w.Timeout, "timeout", time.Minute,
		"how long to wait for the maintenance to begin and to end, before exiting with 124")
	return cmd
}

func renew(ctx context.Context, env *cli.Env, w *cli.WaitFlags) error {
	client := env.Dial()
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	if err := env.Host.CheckDaemonStart(ctx); err != nil {
		return cli.Errorf(api.CodeError, "havend was not restarted, and keeps running until you fix this and run haven node renew:\n%v", err)
	}

	var skipMaintenance bool // already in maintenance, and stays so; or a witness, which needs none
	for _, n := range report.Nodes {
		switch {
		case n.Name == report.Node:
			skipMaintenance = report.Maintenance || n.Maintenance || n.Witness
		case n.Voter && !n.IsPresent() && !report.Maintenance: // in maintenance, a loss of quorum stops nothing
			return cli.Errorf(api.CodeAgain,
				"havend was not restarted, because %s is %s; when it is online, run: haven node renew", n.Name, n.State)
		}
	}
	w.Excused = groupsNotRunning(report.Status)
	if !skipMaintenance {
		if err := env.SendRequests(ctx, client, w, report.Status, api.Request{Verb: api.RequestMaintenance, Node: report.Node}); err != nil {
			return err
		}
	}
	if err := env.Host.ControlDaemon(ctx, "restart"); err != nil {
		return cli.Errorf(api.CodeError, "failed to restart havend: %v\n"+
			"    impact: this node's services keep running, but cannot fail over\n"+
			"    fix: see %s; when havend is running: haven node ready",
			err, env.LogCommand())
	}
	env.PrintText("havend has been restarted on %s\n", report.Node)
	if skipMaintenance {
		return nil
	}
	return env.SendRequests(ctx, client, w, report.Status, api.Request{Verb: api.RequestReady, Node: report.Node})
}

// groupsNotRunning returns the groups that are down already, which is no failure of the renewal.
func groupsNotRunning(s api.Status) (names []string) {
	for _, g := range s.Groups {
		if goal.StateOf(g) != api.GroupRunning {
			names = append(names, g.Name)
		}
	}
	return names
}
