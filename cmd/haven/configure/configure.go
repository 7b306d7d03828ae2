// Package configure implements haven configure: verify, show, diff, apply, group, delete, reload and restore.
package configure

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/config"
	"haven/config/haventoml"
)

// defaultConfig is the file the daemon reads.
const defaultConfig = "/etc/haven/haven.toml"

// Command returns the command "haven configure".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "configure",
		Short: "Check, show, compare and apply the cluster's configuration",
	}, verifyCommand(env), showConfigCommand(env), diffCommand(env), applyCommand(env), groupCommand(env),
		deleteCommand(env), reloadCommand(env), restoreCommand(env))
}

// printWarnings prints a configuration's warnings to standard error.
func printWarnings(env *cli.Env, warnings config.Problems) {
	for _, p := range warnings {
		fmt.Fprintf(env.Err, "warning: %s\n", p)
	}
}

func showConfigCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "show",
		Short:             "Print the configuration in force, as haven.toml",
		Example:           "  haven configure show > new.toml",
		Args:              cli.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := env.Dial()
			defer client.Close()
			configuration, err := client.Configuration(cmd.Context())
			if err != nil {
				return err
			}
			if env.JSON {
				env.PrintJSON(configuration)
				return nil
			}
			if configuration.Text == "" { // it came from heartbeat's files
				configuration.Text = haventoml.Format(&configuration.InForce)
			}
			env.Printf("%s", configuration.Text)
			return nil
		},
	}
}

func reloadCommand(env *cli.Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:     "reload",
		Short:   "Apply this node's configuration file to every node",
		Example: "  haven configure reload",
		Long: `Applies the daemon's own file, as haven configure apply does, but without preview and
questions. SIGHUP and systemctl reload havend do the same. A file with a mistake changes
nothing (exit code 78).

Unless --force, it refuses a file that would undo a newer change: an earlier configuration
(107), an edit of one (75), or any edit while another configuration is pending (75).`,
		Args:              cli.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := env.Dial()
			defer client.Close()
			r, err := client.Reload(cmd.Context(), force)
			if !env.JSON {
				printWarnings(env, r.Warnings)
			} else if err == nil && r.Code == api.CodeOK {
				env.PrintJSON(r)
				return nil
			}
			return printAnswer(env, r.OrderResult, err)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "even if that undoes a newer change")
	return cmd
}

func restoreCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "restore [NODE]",
		Short:   "Put the configuration in force back into a node's file",
		Example: "  haven configure restore\n  haven configure restore n2",
		Long: `Replaces the file of NODE, or of this node, by the configuration in force. The old content is
kept as FILE.old. Nothing changes in the cluster.`,
		Args:              cli.RangeArgs(0, 1, "which node?"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			defer client.Close()
			result, err := client.Restore(cmd.Context(), strings.Join(args, ""))
			return printAnswer(env, result, err)
		},
	}
}

// printAnswer prints an answer of the daemon, or returns it as an error if it is a refusal.
func printAnswer(env *cli.Env, r api.OrderResult, err error) error {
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
