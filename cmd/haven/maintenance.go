package main

import (
	"github.com/spf13/cobra"

	"haven/cluster/api"
)

// maintenanceText is the help text that the maintenance of groups and of nodes share.
const maintenanceText = `In maintenance nothing is started, stopped or monitored, and addresses stay even when the
daemon ends: the daemons can be stopped, updated and started under running services.
When maintenance ends, Haven probes the resources before it acts.`

func groupMaintenanceCommand(env *Env) *cobra.Command {
	var w waitFlags
	return w.AddTo(&cobra.Command{
		Use:   "maintenance GROUP [on|off]",
		Short: "Do not start, stop or monitor a group, until off",
		Long: "Puts a group in maintenance (on, the default), or takes it out again.\n" + maintenanceText + `

  haven resource maintenance web
  haven resource maintenance web off --wait`,
		Args: RangeArgs(1, 2, "which group, and on or off?"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return completions([]string{"on", "off"}, nil, word)
			}
			return env.completeGroup(cmd, args, word)
		},
		RunE: func(cmd *cobra.Command, words []string) error {
			verb := api.OrderMaintenance
			if len(words) == 2 {
				switch words[1] {
				case "on", "true", "yes":
				case "off", "false", "no":
					verb = api.OrderReady
				default:
					return Usagef("%s: %q is neither on nor off (%s)", cmd.CommandPath(), words[1], cmd.UseLine())
				}
			}
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			g, err := findWholeGroup(report.Status, api.OrderMaintenance, words[0])
			if err != nil {
				return err
			}
			return env.sendOrders(cmd.Context(), client, &w, report.Status, api.Order{Verb: verb, Group: g.Name})
		},
	})
}

func nodeMaintenanceCommand(env *Env, verb api.Verb, use, short string) *cobra.Command {
	var w waitFlags
	var all bool
	cmd := w.AddTo(&cobra.Command{
		Use: use, Short: short, Example: nodeExamples[verb], Long: short + ".\n" + maintenanceText,
		ValidArgsFunction: env.completeNodes,
		RunE: func(cmd *cobra.Command, names []string) error {
			if all && len(names) > 0 {
				return Usagef("%s: --all means the whole cluster: leave out %s", cmd.CommandPath(), names[0])
			}
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			if all {
				return env.sendOrders(cmd.Context(), client, &w, report.Status, api.Order{Verb: verb})
			}
			orders, err := nodeOrders(report, verb, names)
			if err != nil {
				return err
			}
			return env.sendOrders(cmd.Context(), client, &w, report.Status, orders...)
		},
	})
	cmd.Flags().BoolVar(&all, "all", false, "the whole cluster")
	return cmd
}
