// Package key implements haven key: generate, witness and rotate.
package key

import (
	"cmp"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/config/key"
	"haven/control"
)

// defaultKey is where the daemon looks for its key.
const defaultKey = "/etc/haven/key"

// Command returns the command "haven key".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "key",
		Short: "Manage the key that the nodes share",
	}, keyGenerateCommand(env), keyWitnessCommand(env), keyRotateCommand(env))
}

func keyRotateCommand(env *cli.Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the key on all machines while the cluster runs",
		Long: `Makes a new key, and replaces the old one on all machines in three steps. No daemon restarts, and no
group moves. A witness gets only the witness key. If it is cut off, no machine is locked out: run it again.

It refuses while a machine is away, which would be locked out. If a machine was stolen, remove it from
the configuration first.`,
		Example:           "  haven key rotate",
		Args:              cli.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := env.Dial()
			defer client.Close()
			done, err := client.RotateKey(cmd.Context(), force, func(text string) {
				if !env.JSON {
					env.Printf("%s\n", text)
				}
			})
			if err == nil {
				printRotated(env, done)
			}
			return err
		},
	}
	cmd.Flags().BoolVarP(&force, "force", "F", false,
		"go on without the machines that are away; they need a copy of the new key")
	return cmd
}

func printRotated(env *cli.Env, done control.Rotated) {
	if env.JSON {
		env.PrintJSON(done)
		return
	}
	env.Printf("the key is replaced; copies of the old one are useless now\n")
	for _, name := range done.LeftOut {
		env.Printf("%s is locked out: before its daemon starts, copy %s to it from this node (scp -p; for a witness, "+
			"what haven key witness writes).\n"+
			"    If its daemon runs already, run haven configure reload there after that. Until then it acts as in a network partition\n",
			name, env.Instance.Key())
	}
}

func keyGenerateCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "generate [FILE]",
		Short:   "Make a new key file (" + defaultKey + "); copy it to every node, but not to a witness",
		Example: "  haven key generate",
		Args:    cli.RangeArgs(0, 1, "into which file?"),
		RunE: func(_ *cobra.Command, args []string) error {
			path := env.Instance.Key()
			if len(args) == 1 {
				path = args[0]
			}
			if err := key.Generate(path); err != nil {
				return cli.Errorf(api.CodeError, "%v", err)
			}
			printKeyFile(env, path, "copy it to every node; anyone who has it can act as a node")
			return nil
		},
	}
}

func keyWitnessCommand(env *cli.Env) *cobra.Command {
	var from string
	cmd := &cobra.Command{
		Use:   "witness FILE",
		Short: "Write the key file for a witness, which gives no power over the nodes",
		Long: `Write the key file for a witness. It is derived from the nodes' key file, which cannot be
computed from it. With it a machine can vote, but can give no order, run nothing on a node, and read
no password. haven join --witness gets it by itself.

FILE is replaced only if it is a witness's key file already. With - the key goes to standard output.`,
		Example: "  haven key witness /root/witness.key && scp -p /root/witness.key w1:" + defaultKey,
		Args:    cli.RangeArgs(1, 1, "into which file?"),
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
	cmd.Flags().StringVar(&from, "from", "", "the nodes' key `file` (default: this machine's)")
	return cmd
}

func printKeyFile(env *cli.Env, path, next string) {
	if env.JSON {
		env.PrintJSON(struct {
			File string `json:"file"`
		}{path})
		return
	}
	env.Printf("%s made, mode 0600: %s\n", path, next)
}
