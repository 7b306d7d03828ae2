package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/control"
)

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
	answer, err := what(env.Dial(), ctx)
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

// NoFiles keeps the shell from offering file names.
const NoFiles = cobra.ShellCompDirectiveNoFileComp

// Completions returns the names that start with word and are not taken.
func Completions(names, taken []string, word string) ([]string, cobra.ShellCompDirective) {
	return slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, word) || slices.Contains(taken, name)
	}), NoFiles
}

// CompleteOne offers names as the only argument.
func CompleteOne(names func(*cobra.Command) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, NoFiles
		}
		return Completions(names(cmd), nil, word)
	}
}

// CompleteGroups offers groups, and their resources as GROUP/RESOURCE.
func (env *Env) CompleteGroups(resources bool) cobra.CompletionFunc {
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
		return Completions(names, args, word)
	}
}

// CompleteGroup offers a group as the only argument.
func (env *Env) CompleteGroup(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, NoFiles
	}
	return env.CompleteGroups(false)(cmd, args, word)
}

// CompleteNodes offers the nodes that are not among the arguments yet.
func (env *Env) CompleteNodes(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	report := env.CompletionStatus(cmd)
	var names []string
	for _, n := range report.Nodes {
		names = append(names, n.Name)
	}
	return Completions(names, args, word)
}

// CompleteGroupNode offers a group, then the nodes that can run groups.
func (env *Env) CompleteGroupNode(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	switch len(args) {
	case 0:
		return env.CompleteGroup(cmd, args, word)
	case 1:
		report := env.CompletionStatus(cmd)
		var names []string
		for _, n := range report.Nodes {
			if !n.Witness {
				names = append(names, n.Name)
			}
		}
		return Completions(names, args, word)
	}
	return nil, NoFiles
}

// CompleteNode offers nodes for the only argument.
func (env *Env) CompleteNode(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, NoFiles
	}
	return env.CompleteNodes(cmd, args, word)
}
