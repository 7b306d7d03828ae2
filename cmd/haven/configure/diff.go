package configure

import (
	"errors"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/config"
	"haven/config/haventoml"
)

// DiffResult is what diff prints as JSON.
type DiffResult struct {
	File    string          `json:"file"`
	Changes []config.Change `json:"changes"`
}

func diffCommand(env *cli.Env) *cobra.Command {
	var s Source
	cmd := &cobra.Command{
		Use:     "diff [FILE]",
		Short:   "Compare a file with the configuration in force",
		Example: "  haven configure diff\n  haven configure diff new.toml",
		Long: `Compares a file with the configuration in force; without FILE it is the one this
node's daemon reads. Exit codes as for diff(1): 0 equal, 1 different; others are errors.`,
		Args: cli.RangeArgs(0, 1, "which file?"),
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			defer client.Close()
			configuration, err := client.Configuration(cmd.Context())
			if err != nil {
				return err
			}

			d := DiffResult{File: configuration.Source}
			file := configuration.File
			if len(args) > 0 || s.Heartbeat != "" {
				if err := s.SelectFile(args, env.Instance.Config()); err != nil {
					return err
				}
				loaded, _, err := s.Load()
				if mistakes, ok := errors.AsType[config.Problems](err); ok {
					return cli.Errorf(api.CodeBadConfig, "%s cannot be compared, it has mistakes:\n%v", s.path(), mistakes)
				}
				if err != nil {
					return err
				}
				d.File = s.path()
				file = &loaded.Cluster
				if loaded.Digest == configuration.Digest {
					file = &configuration.InForce // includes the defaults filled in when it was applied
				}
			}
			if file == nil {
				return cli.Errorf(api.CodeBadConfig, "%s cannot be compared: %s", d.File, configuration.FileError)
			}
			d.Changes = haventoml.Diff(&configuration.InForce, file)
			if env.JSON {
				if d.Changes == nil {
					d.Changes = []config.Change{}
				}
				env.PrintJSON(d)
			} else {
				printChanges(env, d)
			}
			if len(d.Changes) > 0 {
				return cli.ExitCode(api.CodeError)
			}
			return nil
		},
	}
	return s.addFlags(cmd)
}

func printChanges(env *cli.Env, d DiffResult) {
	if len(d.Changes) == 0 {
		env.Printf("%s matches the configuration in force\n", d.File)
		return
	}
	env.Printf("%s would change:\n", d.File)
	printDiff(env, d.Changes)
}

func printDiff(env *cli.Env, changes []config.Change) {
	sign := map[config.ChangeKind]string{config.ChangeAdded: "+", config.ChangeRemoved: "-", config.ChangeChanged: "~",
		config.ChangeSettings: "~"}
	for _, change := range changes {
		env.Printf("  %s %s\n", sign[change.Kind], change.What)
	}
}
