package node

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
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
		"how long to wait for the new daemon to join, before exiting with 124")
	return cmd
}

func renew(ctx context.Context, env *cli.Env, w *cli.WaitFlags) error {
	if err := env.AwaitForwarding(ctx, cli.InvolvesThisNode); err != nil {
		return err
	}
	client := env.Dial()
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	if err := env.Host.CheckDaemonStart(ctx); err != nil {
		return cli.Errorf(api.CodeError, "havend was not restarted, and keeps running until you fix this and run haven node renew:\n%v", err)
	}

	for _, n := range report.Nodes {
		// In maintenance, a loss of quorum stops nothing.
		if n.Name != report.Node && n.Voter && !n.IsPresent() && !report.Maintenance {
			return cli.Errorf(api.CodeAgain,
				"havend was not restarted, because %s is %s; when it is online, run: haven node renew", n.Name, n.State)
		}
	}

	w.Excused = groupsNotRunning(report.Status)
	announcement, isNeeded := announcementOfRestart(report.Status)
	if isNeeded {
		if err := env.SendRequests(ctx, client, w, report.Status, announcement); err != nil {
			return err
		}
	}
	if err := env.Host.ControlDaemon(ctx, "restart"); err != nil {
		fix := "see " + env.LogCommand()
		if undo := announcement.Undo(); undo != "" {
			fix += "; when havend is running: " + undo
		}
		return cli.Errorf(api.CodeError, "failed to restart havend: %v\n"+
			"    impact: this node's services keep running, but Haven does not restart or move them\n"+
			"    fix: %s", err, fix)
	}
	env.PrintText("havend has been restarted on %s\n", report.Node)
	switch announcement.Verb {
	case api.RequestMaintenance:
		return env.SendRequests(ctx, client, w, report.Status, api.Request{Verb: api.RequestReady, Node: report.Node})
	case api.RequestRenew:
		return awaitRejoin(ctx, client, w.Timeout)
	}
	return nil
}

// announcementOfRestart returns the request that keeps this node's groups running without its daemon. A witness and a node
// in maintenance need none. Until the last member is upgraded, the cluster knows only a maintenance for that purpose.
func announcementOfRestart(s api.Status) (request api.Request, isNeeded bool) {
	if self, _ := s.FindNode(s.Node); s.Maintenance || self.Maintenance || self.Witness {
		return api.Request{}, false
	}
	if s.ClusterVersion < api.RequestRenew.Rules().Since {
		return api.Request{Verb: api.RequestMaintenance, Node: s.Node}, true
	}
	return api.Request{Verb: api.RequestRenew, Node: s.Node}, true
}

// awaitRejoin returns when the groups of this node can fail over again.
func awaitRejoin(ctx context.Context, client *control.Client, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := client.Await(ctx, func(r control.Report) bool {
		self, _ := r.FindNode(r.Node)
		return r.Quorum && self.IsPresent() && !self.LeaseWaived
	})
	if err != nil && ctx.Err() != nil {
		return cli.Errorf(api.CodeTimeout, "the new havend has not joined the cluster within %v; haven status shows why", timeout)
	}
	return err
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
