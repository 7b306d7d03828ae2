package node

import (
	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control/bystander"
)

func nodeMaintenanceCommand(env *cli.Env, verb api.Verb, use, short string) *cobra.Command {
	var w cli.WaitFlags
	var force cli.ForceFlags
	var all bool
	cmd := w.AddTo(&cobra.Command{
		Use:               use,
		Short:             short,
		Example:           nodeExamples[verb],
		Long:              requestHelp[verb],
		ValidArgsFunction: env.CompleteNodes,
		RunE: func(cmd *cobra.Command, names []string) error {
			if all && len(names) > 0 {
				return allWithNameError(cmd, names[0])
			}
			client := env.Dial()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			if all {
				return env.SendRequests(cmd.Context(), client, &w, report.Status, api.Request{Verb: verb})
			}

			requests, err := nodeRequests(report, verb, names)
			if err != nil {
				return err
			}
			if err := env.ConfirmEffects(cmd.Context(), &w, force, report.Status, bystander.NodesOf(requests), requests...); err != nil {
				return err
			}
			return env.SendRequests(cmd.Context(), client, &w, report.Status, requests...)
		},
	})
	cmd.Flags().BoolVar(&all, "all", false, "act on the whole cluster")
	return force.AddTo(verb, cmd)
}
