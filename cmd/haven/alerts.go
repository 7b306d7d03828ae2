package main

import (
	"github.com/spf13/cobra"

	"haven/cluster"
	"haven/control"
)

func (c *cli) alertsCommand() *cobra.Command {
	return c.noun(&cobra.Command{
		Use:   "alerts",
		Short: "Who is told when something happens: try it",
	}, c.alertsTestCommand())
}

func (c *cli) alertsTestCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "test [NAME]",
		Short:   "Send a test alert from this node, by one [alerts.NAME] or by all",
		Example: "  haven alerts test\n  haven alerts test ops",
		Long: `Has this node's daemon run the programs and send the mails of its alerts with an event
"test", whatever events and level they are for, and says what came of each. A mail is
tried once: what a mail server puts off for a while is an error here.

Exit codes: 0 all have been told, 1 somebody has not, 105 there is no such alert.`,
		Args: between(0, 1, "which alert?"), ValidArgsFunction: c.completeAlert,
		RunE: func(cmd *cobra.Command, names []string) error {
			name := ""
			if len(names) == 1 {
				name = names[0]
			}
			client := c.client()
			defer client.Close()
			tested, err := client.TestAlerts(cmd.Context(), name)
			if err != nil {
				return err
			}
			failed := 0
			for _, t := range tested {
				if t.Error != "" {
					failed++
				}
			}
			if c.json {
				c.printJSON(tested)
			} else {
				for _, t := range tested {
					what := "told"
					if t.Error != "" {
						what = "NOT TOLD: " + t.Error
					}
					c.printf("%s: %s to %s: %s (%s)\n", t.Alert, t.Via, t.To, what, control.Span(t.Took))
				}
			}
			if failed > 0 {
				return fail(cluster.CodeError, "%d of %d could not be told", failed, len(tested))
			}
			return nil
		},
	}
}

// completeAlert offers an alert of the configuration in force as the only argument.
func (c *cli) completeAlert(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, noFiles
	}
	var names []string
	for _, a := range ask(c, cmd, (*control.Client).Configuration).InForce.Alerts {
		names = append(names, a.Name)
	}
	return offer(names, nil, word)
}
