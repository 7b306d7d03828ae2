// Package agent implements haven agent, which lists, describes and tests resource agents.
package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/phrase"
)

// Command returns the command "haven agent".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "agent",
		Short: "List, describe and test this node's resource agents",
		Long:  agentHelp,
	}, agentListCommand(env), agentInfoCommand(env), agentTestCommand(env), agentClassesCommand(env))
}

func agentInfoCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "info NAME",
		Short:             "Describe an agent or a resource, with its parameters and timeouts",
		Long:              infoHelp,
		Example:           "  haven agent info IPaddr2",
		Args:              cli.RangeArgs(1, 1, "which agent?"),
		ValidArgsFunction: completeAgents(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			configuration, err := client.Configuration(cmd.Context())
			if err != nil {
				return err
			}

			name := args[0]
			group, resource, defined := configuration.Active.FindResource(name)
			if defined {
				name = resource.Agent
			}
			info, err := findAgent(cmd.Context(), client, name)
			if err != nil {
				return err
			}

			switch {
			case env.JSON && defined:
				env.PrintJSON(definedAgent{info, group, &resource})
			case env.JSON:
				env.PrintJSON(info)
			default:
				if defined {
					printDefinition(env, group, resource)
				}
				printAgent(env, info)
			}
			return nil
		},
	}
}

// findAgent looks up an agent. For a name such as ocf:heartbeat:IPaddr2 that is not installed, it tries the last part:
// Haven has built-in versions of the common OCF agents.
func findAgent(ctx context.Context, client *control.Client, name string) (control.AgentInfo, error) {
	info, err := client.Agent(ctx, strings.Replace(name, "ocf::", "ocf:", 1))
	_, plainName, hasClass := strings.CutLast(name, ":")
	if err == nil || !hasClass {
		return info, err
	}
	if plain, plainErr := client.Agent(ctx, plainName); plainErr == nil {
		return plain, nil
	}
	return info, err
}

// definedAgent is an agent with the resource that was asked for, as JSON.
type definedAgent struct {
	control.AgentInfo
	Group    string           `json:"group"`
	Resource *config.Resource `json:"resource"`
}

// describeTimeout formats a start or stop timeout, which may yield to that of a systemd unit.
func describeTimeout(timeout time.Duration, own bool) string {
	if own {
		return timeout.String() + " (a systemd unit uses its own timeout)"
	}
	return timeout.String()
}

func printDefinition(env *cli.Env, group string, r config.Resource) {
	env.Printf("%s: a resource of group %s, with the agent %s\n", r.Name, group, r.Agent)
	if len(r.Args) > 0 {
		env.Printf("  arguments: %s\n", strings.Join(r.Args, " "))
	}
	for _, k := range slices.Sorted(maps.Keys(r.Params)) {
		env.Printf("  %s = %q\n", k, r.Params[k])
	}
	env.Printf("  start %s, stop %s", describeTimeout(r.StartTimeout, r.OwnStartTimeout), describeTimeout(r.StopTimeout, r.OwnStopTimeout))
	switch {
	case r.MonitorInterval > 0:
		env.Printf(", monitor %v every %v\n", r.MonitorTimeout, r.MonitorInterval)
	case r.Address:
		env.Printf(", monitor %v when the network changes\n", r.MonitorTimeout)
	default:
		env.Printf(", not monitored\n")
	}
	if r.Check != nil {
		env.Printf("  check = %s\n", haventoml.DescribeCheck(r.Check))
	}
	env.Printf("  after a failure: %s; failure_limit %d, failure_timeout %v\n", r.OnFailure, r.FailureLimit, r.FailureTimeout)
}

func printAgent(env *cli.Env, a control.AgentInfo) {
	env.Printf("%s: %s", a.Name, a.Kind)
	if a.Path != "" {
		env.Printf(", %s", a.Path)
	}
	env.Printf("\n")
	if a.Text != "" {
		env.Printf("  %s\n", a.Text)
	}
	if a.Usage != "" {
		env.Printf("  in a group's line: %s\n", a.Usage)
	}
	if a.Address {
		env.Printf("  this is a virtual IP, which the kernel removes if havend dies\n")
	}
	if a.Exclusive {
		env.Printf("  exclusive: this resource must never run on two nodes at once\n")
	}

	var timing []string
	for _, action := range slices.Sorted(maps.Keys(a.Timeouts)) {
		timeout := (time.Duration(a.Timeouts[action]) * time.Millisecond).String()
		if a.Kind == "systemd" && action != "monitor" {
			timeout = "as in the unit"
		}
		timing = append(timing, action+" "+timeout)
	}
	if len(timing) > 0 {
		env.Printf("  timeouts: %s\n", strings.Join(timing, ", "))
	}

	switch {
	case a.Address:
		env.Printf("  monitored when the network changes\n")
	case a.Interval > 0:
		env.Printf("  monitored every %v\n", time.Duration(a.Interval)*time.Millisecond)
	default:
		env.Printf("  not monitored\n")
	}
	if len(a.Params) > 0 {
		env.Printf("  parameters:\n")
		var rows [][]string
		for _, p := range a.Params {
			note := ""
			if p.Required {
				note = "required"
			} else if p.Default != "" {
				note = "default " + p.Default
			}
			rows = append(rows, []string{"    " + p.Name, note, p.Text})
		}
		env.PrintTable(rows...)
	}
	if a.Warning != "" {
		env.Printf("  warning: %s\n", a.Warning)
	}
}

func agentTestCommand(env *cli.Env) *cobra.Command {
	var dryRun, force bool
	cmd := &cobra.Command{
		Use:     "test NAME ACTION [ARGUMENT…] [KEY=VALUE…]",
		Short:   "Run one operation of an agent manually, or test its conformance",
		Example: "  haven agent test web/nginx monitor",
		Long:    testHelp,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				return cli.Usagef("%s: name an agent and an action, which is probe, start, stop, monitor or conformance", cli.Name(cmd))
			}
			return nil
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return []string{"probe", "start", "stop", "monitor", "conformance"}, cobra.ShellCompDirectiveNoFileComp
			}
			return completeAgents(env)(cmd, args, word)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			call := control.AgentCall{Action: api.Action(args[1])}
			switch call.Action {
			case api.Probe, api.Start, api.Stop, api.Monitor, control.Conformance:
			default:
				return cli.Usagef("unknown action %q: expected probe, start, stop, monitor or conformance", args[1])
			}

			for _, word := range args[2:] {
				if k, v, ok := strings.Cut(word, "="); ok {
					if call.Params == nil {
						call.Params = map[string]string{}
					}
					call.Params[k] = v
				} else {
					call.Args = append(call.Args, word)
				}
			}

			client := env.Dial()
			if dryRun {
				return previewTest(cmd.Context(), env, client, args[0], call.Action)
			}
			if call.Action == control.Conformance {
				return testConformance(cmd.Context(), env, client, args[0], call)
			}
			if !force {
				if err := checkHarmless(cmd.Context(), client, args[0], call.Action); err != nil {
					return err
				}
			}
			run, err := client.TestAgent(cmd.Context(), args[0], call)
			if err != nil {
				return err
			}
			if env.JSON {
				env.PrintJSON(run)
			} else {
				printRun(env, args[0], call.Action, run)
				printStopCommand(env, args, run)
			}
			return outcomeCode(call.Action, run.Outcome)
		},
	}
	cmd.Flags().BoolVarP(&dryRun, "dry-run", "n", false, "show what would be run and which group it affects, and change nothing")
	cmd.Flags().BoolVar(&force, "force", false, "start or stop the resource even if its group is running")
	return cmd
}

// previewTest is the dry run of haven agent test. The cluster has no part in the operation, so there is no prediction.
func previewTest(ctx context.Context, env *cli.Env, client *control.Client, name string, action api.Action) error {
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("would run %s of %s on %s, outside the cluster's control\n", action, name, report.Node)
	if g, _, err := cli.FindGroup(report.Status, name); err == nil && g.Owner != "" {
		text += fmt.Sprintf("group %s is %s on %s\n", g.Name, g.State, g.Owner)
	}
	env.PrintRequestResult(api.Request{}, api.RequestResult{Text: text + cli.DryRunText})
	return nil
}

func printRun(env *cli.Env, name string, action api.Action, run control.AgentRun) {
	if run.Output != "" {
		env.Printf("%s\n", strings.TrimRight(run.Output, "\n"))
	}
	text := fmt.Sprintf("%s %s: %s after %s", name, action, run.Outcome, phrase.Duration(run.Took))
	if run.Reason != "" {
		text += ": " + run.Reason
	}
	env.Printf("%s\n", text)
}

// printStopCommand says how to undo a start, which the cluster knows nothing of. A failed start can leave processes too.
func printStopCommand(env *cli.Env, args []string, run control.AgentRun) {
	if api.Action(args[1]) != api.Start || run.Outcome == api.Stopped {
		return
	}
	words := slices.Clone(args)
	words[1] = string(api.Stop)
	env.Printf("to stop it: haven agent test %s\n", phrase.Shell(words...))
}

// outcomeCode maps the outcome of an action to the exit code of haven agent test.
func outcomeCode(action api.Action, o api.Outcome) error {
	switch {
	case o == api.Running && action != api.Stop, o == api.Unmonitored, o == api.Soft:
		return nil
	case o == api.Stopped && action == api.Stop:
		return nil
	case o == api.Stopped:
		return cli.ExitCode(api.CodeNotRunning)
	}
	return cli.ExitCode(api.CodeError)
}

func completeAgents(env *cli.Env) cobra.CompletionFunc {
	return cli.CompleteOne(func(cmd *cobra.Command) []string {
		var names []string
		for _, a := range cli.QueryForCompletion(env, cmd, (*control.Client).Agents) {
			names = append(names, a.Name)
		}
		return names
	})
}
