// Package configure implements haven configure, which shows, changes and rolls back the configuration.
package configure

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
	"haven/problem"
)

// Command returns the command "haven configure".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "configure",
		Short: "Show, change and roll back the cluster configuration",
		Long:  configureHelp,
	}, verifyCommand(env), showConfigCommand(env), editCommand(env), diffCommand(env), applyCommand(env), groupCommand(env),
		getCommand(env), setCommand(env), unsetCommand(env), addCommand(env), removeCommand(env),
		deleteCommand(env), historyCommand(env), rollbackCommand(env), reloadCommand(env))
}

// printWarnings prints a configuration's warnings to standard error.
func printWarnings(env *cli.Env, warnings problem.List) {
	for _, p := range warnings {
		fmt.Fprintf(env.Err, "warning: %s\n", p)
	}
}

func showConfigCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "show [VERSION]",
		Short:             "Print the active configuration, or an earlier version",
		Long:              showHelp,
		Example:           "  haven configure show > new.toml\n  haven configure show 3",
		Args:              cli.RangeArgs(0, 1, "which version?"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			configuration, err := client.Configuration(cmd.Context())
			if err != nil {
				return err
			}
			if len(args) == 1 && args[0] != activeVersion && !defines(&configuration.Active, args[0]) {
				return showVersion(cmd.Context(), env, client, args[0])
			}
			if env.JSON {
				env.PrintJSON(configuration)
				return nil
			}
			env.Printf("%s", textOf(&configuration))
			return nil
		},
	}
}

// defines reports whether name is a group, resource or check. crmsh users name one to see its definition, and get the
// whole file, since a definition may be in several tables.
func defines(c *config.Cluster, name string) bool {
	_, isGroup := c.Group(name)
	_, _, isResource := c.FindResource(name)
	_, isCheck := c.ServiceCheck(name)
	return isGroup || isResource || isCheck
}

// reloadCommand is what systemctl reload runs: apply without a file, which neither previews, asks nor waits for the groups.
func reloadCommand(env *cli.Env) *cobra.Command {
	var force bool
	cmd := cli.Unlisted(&cobra.Command{
		Use:     "reload",
		Short:   "Apply this node's file without a preview, as systemctl reload does",
		Long:    reloadHelp,
		Example: "  haven configure reload",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return reload(cmd.Context(), env, env.Dial(), force)
		},
	})
	cmd.Flags().BoolVar(&force, "force", false,
		"apply the file even if that undoes a newer change, stops an unchanged resource, "+
			"takes something from clients, or adds a group that no node can run")
	return cmd
}

func reload(ctx context.Context, env *cli.Env, client *control.Client, force bool) error {
	r, err := client.Reload(ctx, force)
	if !env.JSON {
		printWarnings(env, r.Warnings)
	} else if err == nil && r.Code == api.CodeOK {
		env.PrintJSON(r)
		return nil
	}
	return printAnswer(env, r.RequestResult, err)
}

// printAnswer prints an answer of the daemon, or returns it as an error if it is a refusal.
func printAnswer(env *cli.Env, r api.RequestResult, err error) error {
	switch {
	case err != nil:
		return err
	case r.Code != api.CodeOK:
		return cli.Errorf(r.Code, "%s", r.Text)
	case env.JSON:
		env.PrintJSON(r)
	default:
		env.Printf("%s\n", r.Text)
	}
	return nil
}
