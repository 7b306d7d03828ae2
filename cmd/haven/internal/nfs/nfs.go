// Package nfs implements haven nfs: export and unexport.
package nfs

import (
	"github.com/spf13/cobra"

	"haven/agents/nfs"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/configure"
	"haven/config"
	"haven/config/editor"
	"haven/control"
)

// Command returns the command "haven nfs".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{Use: "nfs", Short: "Add and remove NFS exports"}, exportCommand(env), unexportCommand(env))
}

func exportCommand(env *cli.Env) *cobra.Command {
	return configure.Edits(env, &cobra.Command{
		Use:               "export DIRECTORY CLIENTS [OPTIONS]",
		Short:             "Export a directory, or change the options of some clients",
		Long:              exportHelp,
		Example:           "  haven nfs export /srv/nfs/home 10.0.0.0/24\n  haven nfs export /srv/nfs/iso '*' ro",
		Args:              cli.RangeArgs(2, 3, "which directory, and to which clients?"),
		ValidArgsFunction: completeDirectory(env),
	}, func(text string, c *config.Cluster, args []string) (string, error) {
		group, line, err := nfs.AddExport(c, args[0], args[1], optional(args, 2))
		if err != nil {
			return "", err
		}
		return editor.SetGroup(text, group, line)
	})
}

func unexportCommand(env *cli.Env) *cobra.Command {
	return configure.Edits(env, &cobra.Command{
		Use:               "unexport DIRECTORY [CLIENTS]",
		Short:             "Withdraw an export from all clients, or from some",
		Long:              unexportHelp,
		Example:           "  haven nfs unexport /srv/nfs/iso\n  haven nfs unexport /srv/nfs/home 10.0.1.5",
		Args:              cli.RangeArgs(1, 2, "which directory?"),
		ValidArgsFunction: completeDirectory(env),
	}, func(text string, c *config.Cluster, args []string) (string, error) {
		group, line, err := nfs.RemoveExport(c, args[0], optional(args, 1))
		if err != nil {
			return "", err
		}
		return editor.SetGroup(text, group, line)
	})
}

// optional returns the i-th argument, or "".
func optional(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

// completeDirectory offers the exported directories as the first argument.
func completeDirectory(env *cli.Env) cobra.CompletionFunc {
	return cli.CompleteOne(func(cmd *cobra.Command) (directories []string) {
		for _, g := range cli.QueryForCompletion(env, cmd, (*control.Client).Configuration).Active.Groups {
			directories = append(directories, nfs.Directories(&g)...)
		}
		return directories
	})
}
