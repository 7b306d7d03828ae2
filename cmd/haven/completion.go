package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/control"
)

func completionCommand(env *Env) *cobra.Command {
	shell := func(name, how string, write func(root *cobra.Command) error) *cobra.Command {
		return &cobra.Command{
			Use: name, Short: "Print the completion script for " + name, Example: "  " + how,
			Args: NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
			RunE: func(cmd *cobra.Command, _ []string) error { return write(cmd.Root()) },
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

// CompletionTimeout bounds a query to the daemon during shell completion. Tests raise it.
var CompletionTimeout = 500 * time.Millisecond

// QueryForCompletion calls a client method, such as (*control.Client).Status, for completion. It returns the zero
// value if no daemon answers.
func QueryForCompletion[T any](env *Env, cmd *cobra.Command, what func(*control.Client, context.Context) (T, error)) T {
	ctx := cmd.Context()
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, CompletionTimeout)
	defer cancel()
	client := env.Dial()
	defer client.Close()
	answer, err := what(client, ctx)
	if err != nil {
		var zero T
		return zero
	}
	return answer
}

// CompletionStatus returns the cluster's status for completion, or an empty one if no daemon answers.
func (env *Env) CompletionStatus(cmd *cobra.Command) control.Report {
	return QueryForCompletion(env, cmd, (*control.Client).Status)
}

// noFiles keeps the shell from offering file names.
const noFiles = cobra.ShellCompDirectiveNoFileComp

// completions returns the names that start with word and are not taken.
func completions(names, taken []string, word string) ([]string, cobra.ShellCompDirective) {
	return slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, word) || slices.Contains(taken, name)
	}), noFiles
}

// completeGroups offers groups, and their resources as GROUP/RESOURCE.
func (env *Env) completeGroups(resources bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		report := env.CompletionStatus(cmd)
		var names []string
		for _, g := range report.Groups {
			names = append(names, g.Name)
			if resources && strings.HasPrefix(word, g.Name+"/") {
				for _, r := range g.Resources {
					names = append(names, g.Name+"/"+r.Name)
				}
			}
		}
		return completions(names, args, word)
	}
}

// completeGroup offers a group as the only argument.
func (env *Env) completeGroup(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, noFiles
	}
	return env.completeGroups(false)(cmd, args, word)
}

// completeNodes offers the nodes that are not among the arguments yet.
func (env *Env) completeNodes(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	report := env.CompletionStatus(cmd)
	var names []string
	for _, n := range report.Nodes {
		names = append(names, n.Name)
	}
	return completions(names, args, word)
}

// completeGroupNode offers a group, then the nodes that can run groups.
func (env *Env) completeGroupNode(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	switch len(args) {
	case 0:
		return env.completeGroup(cmd, args, word)
	case 1:
		report := env.CompletionStatus(cmd)
		var names []string
		for _, n := range report.Nodes {
			if !n.Witness {
				names = append(names, n.Name)
			}
		}
		return completions(names, args, word)
	}
	return nil, noFiles
}

func completeAgents(env *Env) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, noFiles
		}
		var names []string
		for _, a := range QueryForCompletion(env, cmd, (*control.Client).Agents) {
			names = append(names, a.Name)
		}
		return completions(names, nil, word)
	}
}
