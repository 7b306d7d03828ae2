package configure

import (
	"errors"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/haventoml"
	"haven/problem"
)

// DiffResult is what diff prints as JSON.
type DiffResult struct {
	File    string          `json:"file"`
	Changes []config.Change `json:"changes"`
}

func diffCommand(env *cli.Env) *cobra.Command {
	var s Source
	cmd := &cobra.Command{
		Use:     "diff [FILE | VERSION [VERSION]]",
		Short:   "Compare a file or a version with the active configuration",
		Example: "  haven configure diff\n  haven configure diff new.toml\n  haven configure diff 3 4",
		Long:    diffHelp,
		Args:    cli.RangeArgs(0, 2, "which file?"),
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			if len(args) == 2 || len(args) == 1 && isVersion(args[0]) {
				return diffVersions(cmd.Context(), env, client, append(args, activeVersion))
			}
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
				s.active = &configuration.Active
				loaded, _, err := s.Load()
				if mistakes, ok := errors.AsType[problem.List](err); ok {
					return cli.Errorf(api.CodeBadConfig, "%s cannot be compared, it has errors:\n%v", s.path(), mistakes)
				}
				if err != nil {
					return err
				}
				d.File = s.path()
				file = &loaded.Cluster
				if loaded.Digest == configuration.Digest {
					file = &configuration.Active // includes the defaults filled in when the file was applied
				}
			}
			if file == nil {
				return cli.Errorf(api.CodeBadConfig, "%s cannot be compared: %s", d.File, configuration.FileError)
			}
			d.Changes = haventoml.Diff(&configuration.Active, file)
			return printChanges(env, d, d.File+" matches the active configuration", d.File+" would change:")
		},
	}
	return s.addFlags(cmd)
}

// printChanges prints a comparison below one of two headings, and returns the exit code.
func printChanges(env *cli.Env, d DiffResult, equal, different string) error {
	switch {
	case env.JSON:
		if d.Changes == nil {
			d.Changes = []config.Change{}
		}
		env.PrintJSON(d)
	case len(d.Changes) == 0:
		env.Printf("%s\n", equal)
	default:
		env.Printf("%s\n", different)
		printDiff(env, d.Changes)
	}
	if len(d.Changes) > 0 {
		return cli.ExitCode(api.CodeError)
	}
	return nil
}

func printDiff(env *cli.Env, changes []config.Change) {
	sign := map[config.ChangeKind]string{config.ChangeAdded: "+", config.ChangeRemoved: "-", config.ChangeChanged: "~",
		config.ChangeSettings: "~"}
	for _, change := range changes {
		env.Printf("  %s %s\n", sign[change.Kind], change.What)
	}
}
