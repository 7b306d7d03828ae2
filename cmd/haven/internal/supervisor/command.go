package supervisor

import (
	"os"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/internal/instance"
)

// RunCommand returns the command "haven run".
func RunCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "run [-- JOIN-ARGUMENTS]",
		Short:             "Run the daemon without systemd, unprivileged or in a container",
		Long:              runHelp,
		Example:           "  haven run\n  HAVEN_TOKEN_FILE=token haven --dir /srv/witness run -- --witness 10.0.0.11",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(_ *cobra.Command, join []string) error {
			if own, err := instance.ForUser(); err == nil && env.Instance.IsDefault() && os.Geteuid() != 0 {
				env.SelectInstance(own)
			}
			if env.Instance.Unit() != "" {
				return cli.Usagef("run needs --dir: %s is started by systemd", env.Instance.Unit())
			}
			if len(join) == 0 {
				join = strings.Fields(os.Getenv("HAVEN_JOIN"))
			}

			code, err := supervise(env.Instance, join, env.Err)
			if err != nil {
				return cli.Errorf(api.CodeError, "%v", err)
			}
			return cli.ExitCode(code)
		},
	}
}
