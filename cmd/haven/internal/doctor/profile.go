package doctor

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
)

// ProfileCommand returns the command "haven profile".
func ProfileCommand(env *cli.Env) *cobra.Command {
	var length time.Duration
	cmd := &cobra.Command{
		Use:       "profile KIND [FILE]",
		Short:     "Record a CPU or memory profile of this node's daemon",
		Long:      profileHelp,
		Example:   "  haven profile cpu --for 1m",
		Args:      cli.RangeArgs(1, 2, "specify the kind of profile: "+strings.Join(control.ProfileKinds, ", ")),
		ValidArgs: control.ProfileKinds,
		RunE: func(cmd *cobra.Command, args []string) error {
			kind := args[0]
			path := "havend." + args[0]
			if !slices.Contains(control.ProfileKinds, kind) {
				return cli.Usagef("unknown profile %q: expected one of %s",
					kind, strings.Join(control.ProfileKinds, ", "))
			}
			if len(args) == 2 {
				path = args[1]
			}

			profile, err := env.Dial().Profile(cmd.Context(), kind, length)
			if err != nil {
				return err
			}
			if err := os.WriteFile(path, profile, 0o600); err != nil {
				return cli.Errorf(api.CodeError, "failed to write the profile: %v", err)
			}
			if env.JSON {
				env.PrintJSON(struct {
					File string `json:"file"`
				}{path})
			} else {
				env.Printf("%s written\n", path)
			}
			return nil
		},
	}
	cmd.Flags().DurationVar(&length, "for", 30*time.Second, "how long to record cpu or trace")
	return cmd
}
