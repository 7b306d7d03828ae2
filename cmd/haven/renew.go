package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
)

func renewCommand(env *Env) *cobra.Command {
	w := waitFlags{wait: true}
	cmd := &cobra.Command{
		Use: "renew", Short: "Restart this node's daemon with the installed version; services keep running",
		Long: `Restarts this node's daemon so that the installed version takes over. No group is stopped or
moved: the node is in maintenance meanwhile. Packages do this when they are upgraded.

It is refused while another node that votes is away, since the others might then be without
quorum for a moment. It is also refused unless havend --check finds that the new daemon would
start. The old daemon then keeps running.`,
		Example: "  haven node renew",
		Args:    NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error { return renew(cmd.Context(), env, &w) },
	}
	cmd.Flags().DurationVar(&w.timeout, "timeout", time.Minute, "how long each of the two orders may take; then exit code 124")
	return cmd
}

func renew(ctx context.Context, env *Env, w *waitFlags) error {
	client := env.Dial()
	defer client.Close()
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	var skipMaintenance bool // already in maintenance, and stays so; or a witness, which needs none
	for _, n := range report.Nodes {
		switch {
		case n.Name == report.Node:
			skipMaintenance = n.Maintenance || n.Witness
		case n.Voter && !health.Present(n):
			return Errorf(api.CodeAgain, "%s is %s: the daemon is not restarted before it is back; then: haven node renew", n.Name, n.State)
		}
	}
	if err := env.Host.CheckDaemonStart(ctx); err != nil {
		return Errorf(api.CodeError, "the daemon is not restarted, and keeps running: %v; then: haven node renew", err)
	}
	if !skipMaintenance {
		if err := env.sendOrders(ctx, client, w, report.Status, api.Order{Verb: api.OrderMaintenance, Node: report.Node}); err != nil {
			return err
		}
	}
	if err := env.Host.RestartDaemon(ctx); err != nil {
		return Errorf(api.CodeError, "the daemon did not start again: %v; "+
			"services keep running, and nothing takes over from this node: %s; when it runs: haven node ready", err, env.LogCommand())
	}
	if skipMaintenance {
		return nil
	}
	return env.sendOrders(ctx, client, w, report.Status, api.Order{Verb: api.OrderReady, Node: report.Node})
}

// checkStart runs havend --check with the binary and the flags that the next start would use.
func checkStart(ctx context.Context, env *Env) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	argv, err := checkCommandLine(ctx, env)
	if err != nil {
		return err
	}
	if err := runProgram(exec.CommandContext(ctx, argv[0], argv[1:]...)); err != nil {
		return fmt.Errorf("%s: %w", strings.Join(argv, " "), err)
	}
	return nil
}

// nextCommand returns the command in a unit's ExecStart, as systemctl shows it. That has neither
// quotes nor the values of variables, which the command of the running daemon supplies.
func nextCommand(execStart string, running []string) []string {
	_, line, _ := strings.Cut(execStart, "argv[]=")
	line, _, _ = strings.Cut(line, " ; ")
	argv := strings.Fields(line)
	if len(argv) == 0 {
		return running
	}
	if len(running) == 0 {
		return argv
	}
	hasVariables := strings.Contains(line, "$")
	sameArguments := strings.Join(argv[1:], " ") == strings.Join(running[1:], " ")
	if hasVariables || sameArguments {
		return append(argv[:1], running[1:]...)
	}
	return argv
}

// runningCommand returns the command of the process that listens at a socket, or nil.
func runningCommand(socket string) []string {
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", control.DaemonPID(socket)))
	if err != nil {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
}

func systemctl(ctx context.Context, args ...string) error {
	if err := runProgram(exec.CommandContext(ctx, "systemctl", args...)); err != nil {
		return fmt.Errorf("systemctl %s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// runProgram runs a command. An error includes the command's output on one line.
func runProgram(command *exec.Cmd) error {
	out, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, strings.Join(strings.Fields(string(out)), " "))
	}
	return nil
}
