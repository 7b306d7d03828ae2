package root

import (
	"github.com/spf13/cobra"

	"haven/cmd/haven/internal/cli"
)

func completionCommand(env *cli.Env) *cobra.Command {
	shell := func(name, how string, write func(root *cobra.Command) error) *cobra.Command {
		return &cobra.Command{
			Use:     name,
			Short:   "Print the completion script for " + name,
			Example: "  " + how,
			RunE:    func(cmd *cobra.Command, _ []string) error { return write(cmd.Root()) },
		}
	}
	return env.ParentCommand(&cobra.Command{
		Use:   "completion",
		Short: "Print a shell completion script",
	},
		shell("bash", "source <(haven completion bash)",
			func(root *cobra.Command) error { return root.GenBashCompletionV2(env.Out, true) }),
		shell("zsh", `haven completion zsh > "${fpath[1]}/_haven"`,
			func(root *cobra.Command) error { return root.GenZshCompletion(env.Out) }),
		shell("fish", "haven completion fish | source",
			func(root *cobra.Command) error { return root.GenFishCompletion(env.Out, true) }),
	)
}
