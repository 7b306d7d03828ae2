// Package key implements haven key: generate, witness and rotate.
package key

import (
	"cmp"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config/key"
	"haven/control"
)

// defaultKey is where the daemon looks for its key.
const defaultKey = "/etc/haven/key"

// Command returns the command "haven key".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "key",
		Short: "Manage the cluster's shared key",
		Long:  keyHelp,
	}, keyGenerateCommand(env), keyWitnessCommand(env), keyRotateCommand(env))
}

func keyRotateCommand(env *cli.Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:     "rotate",
		Short:   "Replace the cluster key on all nodes without downtime",
		Long:    rotateHelp,
		Example: "  haven key rotate",
		RunE: func(cmd *cobra.Command, _ []string) error {
			done, err := env.Dial().RotateKey(cmd.Context(), force, func(text string) {
				env.PrintText("%s\n", text)
			})
			if err == nil {
				printRotated(env, done)
			}
			return err
		},
	}
	cmd.Flags().BoolVarP(&force, "force", "F", false,
		"continue without the offline nodes; you must then copy the new key to them")
	return cmd
}

func printRotated(env *cli.Env, done control.Rotated) {
	if env.JSON {
		env.PrintJSON(done)
		return
	}
	env.Printf("the key has been replaced; the old key is no longer valid\n")
	for _, name := range done.Skipped {
		env.Printf("%s is locked out: before its daemon starts, copy %s to it from this node (scp -p; for a witness, "+
			"use the output of haven key witness).\n    If its daemon is already running, then run haven configure apply there. "+
			"Until then it behaves as in a network partition\n",
			name, env.Instance.Key())
	}
}

func keyGenerateCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "generate [FILE]",
		Short:   "Generate a new key file (" + defaultKey + ")",
		Long:    generateHelp,
		Example: "  haven key generate",
		Args:    cli.RangeArgs(0, 1, "expected at most one file name"),
		RunE: func(_ *cobra.Command, args []string) error {
			path := env.Instance.Key()
			if len(args) == 1 {
				path = args[0]
			}
			if err := key.Generate(path); err != nil {
				return cli.Errorf(api.CodeError, "%v", err)
			}
			printKeyFile(env, path, "copy it to every node, but not to a witness; anyone who has it can act as a node")
			return nil
		},
	}
}

func keyWitnessCommand(env *cli.Env) *cobra.Command {
	var from string
	cmd := &cobra.Command{
		Use:     "witness FILE",
		Short:   "Write a restricted key file for a witness",
		Long:    witnessHelp,
		Example: "  haven key witness /root/witness.key && scp -p /root/witness.key w1:" + defaultKey,
		Args:    cli.RangeArgs(1, 1, "expected at most one file name"),
		RunE: func(_ *cobra.Command, args []string) error {
			keys, err := key.Read(cmp.Or(from, env.Instance.Key()))
			if err != nil {
				return cli.Errorf(api.CodeError, "%v", err)
			}
			path := args[0]
			write := keys.Witness().Write
			if path == "-" {
				env.Printf("%s", keys.Witness().Text())
				return nil
			}
			if old, err := key.Read(path); err == nil && old.IsWitness() {
				write = keys.Witness().Replace
			}
			if err := write(path); err != nil {
				return cli.Errorf(api.CodeError, "%v", err)
			}
			printKeyFile(env, path, "copy it to the witness as "+defaultKey)
			return nil
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "the `file` with the nodes' key (default: this node's key file)")
	return cmd
}

func printKeyFile(env *cli.Env, path, next string) {
	if env.JSON {
		env.PrintJSON(struct {
			File string `json:"file"`
		}{path})
		return
	}
	env.Printf("created %s with mode 0600: %s\n", path, next)
}
