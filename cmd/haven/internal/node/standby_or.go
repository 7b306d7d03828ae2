package node

import (
	"context"
	"errors"
	"os/exec"
	"slices"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
)

// addOrFlag adds --or to haven node standby, and returns cmd.
func addOrFlag(env *cli.Env, cmd *cobra.Command) *cobra.Command {
	flags := cmd.Flags()
	flags.BoolFunc("or", "if havend is not running, run the rest of the line as a command instead",
		func(string) error {
			flags.SetInterspersed(false) // the options that follow belong to that command
			return nil
		})
	standby := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !flags.Changed("or") {
			return standby(cmd, args)
		}
		if len(args) == 0 {
			return cli.Usagef("--or requires a command, as in: haven node standby --or systemctl stop keepalived")
		}
		return standbyOr(cmd.Context(), env, args)
	}
	return cmd
}

// standbyOr does under Haven what stopping the old cluster manager did: the node gives up its groups, even if no other
// node can take them, until an operator or a reboot brings the node back. Before the migration and after a rollback
// there is no daemon, and standbyOr runs the command that does stop the old manager.
func standbyOr(ctx context.Context, env *cli.Env, command []string) error {
	client := env.Dial()
	report, err := client.Status(ctx)
	if err != nil && cli.AsError(err).Code == api.CodeDisconnected {
		return runInShell(env, command)
	}
	if err != nil {
		return err
	}

	// A check repeats the command every few seconds, which must not fill the history.
	if slices.ContainsFunc(report.Nodes, func(n api.NodeStatus) bool { return n.Name == report.Node && n.Standby }) {
		env.Printf("%s is already in standby\n", report.Node)
		return nil
	}
	request := api.Request{Verb: api.RequestStandby, Node: report.Node, UntilReboot: true, Automatic: true}
	return env.SendRequests(ctx, client, &cli.WaitFlags{}, report.Status, request)
}

// runInShell runs a command as its script would have, and passes on its exit code. kill may exist only in the shell.
func runInShell(env *cli.Env, command []string) error {
	// The command gets no context: stopping the old manager sends SIGTERM to its scripts too, which must not abort that
	// stop.
	cmd := exec.Command("/bin/sh", append([]string{"-c", `"$@"`, "sh"}, command...)...)
	cmd.Stdin = env.In
	cmd.Stdout = env.Out
	cmd.Stderr = env.Err
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return cli.ExitCode(max(exit.ExitCode(), 1)) // -1 after a signal
	}
	return err
}
