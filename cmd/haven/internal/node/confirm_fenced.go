package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/internal/phrase"
)

func confirmFencedCommand(env *cli.Env) *cobra.Command {
	var w cli.WaitFlags
	var f cli.ConfirmFlags
	return f.AddTo(w.AddTo(&cobra.Command{
		Use:               "confirm-fenced NODE…",
		Short:             "Confirm that nodes are powered off",
		Aliases:           []string{"clearstate"},
		Long:              confirmFencedHelp,
		Example:           nodeExamples[api.RequestConfirm],
		Args:              cli.RangeArgs(1, 1000, "which node?"),
		ValidArgsFunction: env.CompleteNodes,
		RunE: func(cmd *cobra.Command, names []string) error {
			return confirmFenced(cmd.Context(), env, &w, &f, names)
		},
	}))
}

func confirmFenced(ctx context.Context, env *cli.Env, w *cli.WaitFlags, f *cli.ConfirmFlags, names []string) error {
	client := env.Dial()
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	if report.OnWitness() { // do not prompt for a request that would be refused
		return cli.Errorf(api.CodeNoPermission,
			"a witness cannot confirm fencing or force quorum: run this command on a surviving node")
	}

	requests, err := nodeRequests(report, api.RequestConfirm, names)
	if err != nil {
		return err
	}
	text, err := explainConfirmation(report, names)
	if err != nil {
		return err
	}
	if w.DryRun {
		return env.SendRequests(ctx, client, w, report.Status, requests...)
	}
	if len(report.Lost) > 0 {
		configuration, err := client.Configuration(ctx)
		if err != nil {
			return err
		}
		text += "\n\n" + lostMajorityWarning(report, &configuration.Active)
	}
	if err := env.Confirm(ctx, f, strings.Join(names, " "), text); err != nil {
		return err
	}

	// While the majority is lost, print only the result of the confirmation that completes the list.
	for len(report.Lost) > 0 && len(requests) > 1 {
		r, err := client.Request(ctx, requests[0])
		if err != nil {
			return err
		}
		if len(r.Missing) == 0 {
			env.PrintRequestResult(requests[0], r)
			if r.Code != api.CodeOK {
				return cli.ExitCode(r.Code)
			}
			report.Lost = nil
		}
		requests = requests[1:]
	}
	return env.SendRequests(ctx, client, w, report.Status, requests...)
}

// explainConfirmation explains what the operator is about to confirm. It fails for a node that is in contact.
func explainConfirmation(r control.Report, names []string) (string, error) {
	text := ""
	for _, n := range r.Nodes {
		heard := !r.Quorum && r.Index > 0 && n.State == api.NodePending
		switch {
		case !slices.Contains(names, n.Name):
		case heard && slices.Contains(r.Lost, n.Name):
			text += fmt.Sprintf("node %s is up without its cluster state: you confirm that its old disk is gone.\n",
				n.Name)
		case heard || n.IsPresent():
			return "", cli.Errorf(api.CodeUnsafe,
				"node %s is not powered off: it is reachable (%s); to power it off: haven node fence %s", n.Name, n.State, n.Name)
		default:
			text += fmt.Sprintf("node %s %s.\n%s", n.Name, describeLastContact(n), describeGroupsOn(r, n))
		}
	}
	text += databaseWarnings(r.Status, names)
	if !r.Quorum && r.Index > 0 && len(r.Lost) == 0 {
		text += fmt.Sprintf(`This node will continue with its own state: configuration %s, and the commands that
haven history shows here. Changes that were stored only on %s may be lost.
`, r.Digest, phrase.And(names))
	}
	if len(names) > 1 {
		return text + fmt.Sprintf(`You are about to confirm that %s are powered off, or have been reset since then.
Their groups fail over at once. If one of them is still running, two nodes will use the same
virtual IPs and write to the same storage, which destroys the data. Missing heartbeats are no proof.`, phrase.And(names)), nil
	}
	return text + fmt.Sprintf(`You are about to confirm that %s is powered off, or has been reset since then.
Its groups fail over at once. If %[1]s is still running, two nodes will use the same
virtual IPs and write to the same storage, which destroys the data. Missing heartbeats are no proof.`, names[0]), nil
}

// databaseWarnings returns warnings about the databases whose newest writes are on the named nodes.
func databaseWarnings(s api.Status, names []string) (text string) {
	for _, d := range health.Databases(s) {
		survives := func(x health.Server) bool { return x.InSync && !slices.Contains(names, x.Node) }
		switch {
		case !slices.Contains(names, d.Primary):
		case !slices.ContainsFunc(d.Servers, survives):
			text += fmt.Sprintf("Database %s will stay down: "+
				"no other node is known to have its newest writes (haven database %[1]s).\n", phrase.Shell(d.Group))
		case d.Replication == config.Asynchronous:
			text += fmt.Sprintf("Database %s will lose the writes that its replica has not received.\n", d.Group)
		}
	}
	return text
}

// lostMajorityWarning explains what may be lost by continuing without the majority.
func lostMajorityWarning(r control.Report, active *config.Cluster) string {
	text := fmt.Sprintf(`The cluster has lost quorum. Confirming %s forces quorum; recent changes may be lost.
The cluster continues with this node's state: configuration %s, and the commands
that haven history shows here.
`, phrase.And(r.Lost), r.Digest)
	var copied []string
	for _, g := range active.Groups {
		if slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Replicated }) {
			copied = append(copied, g.Name)
		}
	}
	if len(copied) > 0 {
		text += fmt.Sprintf(`The data of %s may be newer on a lost node. Unless such a group is still running, it stays down
until you accept the remaining data: haven resource move GROUP NODE --force
`, phrase.And(copied))
	}
	return text + `A lost node that returns rejoins as soon as it reaches a survivor. Lost nodes that reach only
each other cause a split brain: they start the groups a second time, and may fence the survivors.`
}
