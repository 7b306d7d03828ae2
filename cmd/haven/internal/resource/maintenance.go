package resource

import (
	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
)

func groupMaintenanceCommand(env *cli.Env) *cobra.Command {
	var w cli.WaitFlags
	var force cli.ForceFlags
	return force.AddTo(api.RequestReady, w.AddTo(&cobra.Command{
		Use:   "maintenance GROUP [on|off]",
		Short: "Put a group in maintenance, or end its maintenance",
		Long:  maintenanceHelp + "\n\n" + cli.MaintenanceText,
		Example: `  haven resource maintenance web
  haven resource maintenance web off`,
		Args: cli.RangeArgs(1, 2, "which group, and on or off?"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return cli.Completions([]string{"on", "off"}, nil, word)
			}
			return env.CompleteGroup(cmd, args, word)
		},
		RunE: func(cmd *cobra.Command, words []string) error {
			verb := api.RequestMaintenance
			if len(words) == 2 {
				switch words[1] {
				case "on", "true", "yes":
				case "off", "false", "no":
					verb = api.RequestReady
				default:
					return cli.Usagef("%s: %q is neither on nor off (%s)", cli.Name(cmd), words[1], cmd.UseLine())
				}
			}

			client := env.Dial()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}

			g, err := findWholeGroup(env, report.Status, words[0])
			if err != nil {
				return err
			}
			req := api.Request{Verb: verb, Group: g.Name}
			if err := env.ConfirmEffects(cmd.Context(), &w, force, report.Status, cli.NamedBy(report.Status, words[0]), req); err != nil {
				return err
			}
			return env.SendRequests(cmd.Context(), client, &w, report.Status, req)
		},
	}))
}
