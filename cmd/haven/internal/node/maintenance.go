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

			requests := []api.Request{{Verb: verb}}
			var named bystander.Named
			if all {
				for _, n := range report.Nodes {
					named.Nodes = append(named.Nodes, n.Name)
				}
			} else {
				if requests, err = nodeRequests(report, verb, names); err != nil {
					return err
				}
				named = bystander.NodesOf(requests)
			}
			if err := env.ConfirmEffects(cmd.Context(), &w, force, report.Status, named, requests...); err != nil {
				return err
			}
			return env.SendRequests(cmd.Context(), client, &w, report.Status, requests...)
		},
	})
	cmd.Flags().BoolVar(&all, "all", false, "act on the whole cluster")
	return force.AddTo(verb, cmd)
}
