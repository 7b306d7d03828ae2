package status

import (
	"slices"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/internal/phrase"
)

// WhatIfCommand returns the command "haven what-if".
func WhatIfCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "what-if NODE down",
		Short:             "Predict the failover of each group if a node lost power now",
		Long:              whatIfHelp,
		Example:           "  haven what-if n1 down",
		Args:              cli.RangeArgs(2, 2, "expected a node and the word down"),
		ValidArgsFunction: env.CompleteNode,
		RunE: func(cmd *cobra.Command, words []string) error {
			if words[1] != "down" {
				return cli.Usagef("unknown event %q; the only supported one is: haven what-if %s down", words[1], phrase.Shell(words[0]))
			}
			r, err := env.Dial().WhatIf(cmd.Context(), words[0])
			switch {
			case err != nil:
				return err
			case r.Code != api.CodeOK && !env.JSON:
				return cli.Errorf(r.Code, "%s", r.Text)
			case r.Code == api.CodeOK && slices.ContainsFunc(r.Changes, api.Transition.CausesOutage):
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
