// Package monitoring implements haven problem, haven alerts and haven metrics.
package monitoring

import (
	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
)

// AlertsCommand returns the command "haven alerts".
func AlertsCommand(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "alerts",
		Short: "Test the configured alerts",
	}, alertsTestCommand(env))
}

func alertsTestCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "test [NAME]",
		Short:             "Send a test alert from this node, to one [alerts.NAME] or to all",
		Example:           "  haven alerts test\n  haven alerts test ops",
		Long:              alertsTestHelp,
		Args:              cli.RangeArgs(0, 1, "which alert?"),
		ValidArgsFunction: completeAlert(env),
		RunE: func(cmd *cobra.Command, names []string) error {
			name := ""
			if len(names) == 1 {
				name = names[0]
			}
			tested, err := env.Dial().TestAlerts(cmd.Context(), name)
			if err != nil {
				return err
			}

			failed := 0
			for _, t := range tested {
				if t.Error != "" {
					failed++
				}
			}
			if env.JSON {
				env.PrintJSON(tested)
			} else {
				for _, t := range tested {
					what := "sent"
					if t.Error != "" {
						what = "NOT SENT: " + t.Error
					}
					env.Printf("%s: %s to %s: %s (%s)\n", t.Alert, t.Via, t.To, what, phrase.Duration(t.Took))
				}
			}
			if failed > 0 {
				return cli.Errorf(api.CodeError, "%d of %d test alerts could not be sent", failed, len(tested))
			}
			return nil
		},
	}
}

// completeAlert offers an alert of the active configuration as the only argument.
func completeAlert(env *cli.Env) cobra.CompletionFunc {
	return cli.CompleteOne(func(cmd *cobra.Command) []string {
		var names []string
		for _, a := range cli.QueryForCompletion(env, cmd, (*control.Client).Configuration).Active.Alerts {
			names = append(names, a.Name)
		}
		return names
	})
}
