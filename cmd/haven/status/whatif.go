package status

import (
	"slices"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/control/health"
)

// WhatIfCommand returns the command "haven what-if".
func WhatIfCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "what-if NODE down",
		Short: "Predict where the groups would run if a node lost power now",
		Long: `Asks the coordinator what would happen to each group if a node lost power now: where it would
run and after how long, or why it would not. The coordinator uses its real rules and its current
state, but changes nothing. The times do not include starting the group; with --json, "within" does.
It assumes that fence devices work and that starts succeed.

Exit code 113: a group that runs would run nowhere, or wait for an operator.`,
		Example:           "  haven what-if n1 down && haven node standby n1 --wait",
		Args:              cli.RangeArgs(2, 2, "name a node, and then the word down"),
		ValidArgsFunction: env.CompleteNode,
		RunE: func(cmd *cobra.Command, words []string) error {
			if words[1] != "down" {
				return cli.Usagef("what if %s is %q? The only supported question is: haven what-if %[1]s down",
					words[0], words[1])
			}
			client := env.Dial()
			defer client.Close()
			r, err := client.WhatIf(cmd.Context(), words[0])
			switch {
			case err != nil:
				return err
			case r.Code != api.CodeOK && !env.JSON:
				return cli.Errorf(r.Code, "%s", r.Text)
			case r.Code == api.CodeOK && slices.ContainsFunc(r.Changes, health.CausesOutage):
				r.Code = api.CodeUnsatisfied
			}
			if env.JSON {
				env.PrintJSON(r)
			} else {
				for _, x := range r.Changes {
					env.Printf("%s\n", x.Text)
				}
			}
			if r.Code != api.CodeOK {
				return cli.ExitCode(r.Code)
			}
			return nil
		},
	}
}
