package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/internal/phrase"
)

func (c *cli) agentCommand() *cobra.Command {
	return c.ParentCommand(&cobra.Command{
		Use:   "agent",
		Short: "List, describe and test this node's resource agents",
	}, c.agentListCommand(), c.agentInfoCommand(), c.agentTestCommand())
}

func (c *cli) agentListCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List the agents found on this node",
		Example: "  haven agent list",
		Args:    NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := c.Dial()
			defer client.Close()
			list, err := client.Agents(cmd.Context())
			if err != nil {
				return err
			}
			if c.JSON {
				c.PrintJSON(list)
				return nil
			}
			var rows [][]string
			for _, a := range list {
				rows = append(rows, []string{a.Name, a.Kind, a.Text})
			}
			c.PrintTable(rows...)
			return nil
		},
	}
}

func (c *cli) agentInfoCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "info NAME",
		Short:             "Describe the agent behind a name in a group's line",
		Example:           "  haven agent info IPaddr2",
		Args:              RangeArgs(1, 1, "which agent?"),
		ValidArgsFunction: c.completeAgents,
		RunE: func(cmd *cobra.Command, args []string) error {
			client := c.Dial()
			defer client.Close()
			configuration, err := client.Configuration(cmd.Context())
			if err != nil {
				return err
			}
			name := args[0]
			group, resource, defined := configuration.InForce.FindResource(name)
			if defined {
				name = resource.Agent
			}
			info, err := client.Agent(cmd.Context(), name)
			if err != nil {
				return err
			}
			switch {
			case c.JSON && defined:
				c.PrintJSON(definedAgent{info, group, &resource})
			case c.JSON:
				c.PrintJSON(info)
			default:
				if defined {
					c.printDefinition(group, resource)
				}
				c.printAgent(info)
			}
			return nil
		},
	}
}

// definedAgent is an agent with the resource that was asked for, as JSON.
type definedAgent struct {
	control.AgentInfo
	Group    string           `json:"group"`
	Resource *config.Resource `json:"resource"`
}

func (c *cli) printDefinition(group string, r config.Resource) {
	c.Printf("%s: a resource of group %s, with the agent %s\n", r.Name, group, r.Agent)
	if len(r.Args) > 0 {
		c.Printf("  arguments: %s\n", strings.Join(r.Args, " "))
	}
	for _, k := range slices.Sorted(maps.Keys(r.Params)) {
		c.Printf("  %s = %q\n", k, r.Params[k])
	}
	c.Printf("  start %v, stop %v", r.StartTimeout, r.StopTimeout)
	switch {
	case r.MonitorInterval > 0:
		c.Printf(", monitor %v every %v\n", r.MonitorTimeout, r.MonitorInterval)
	case r.Address:
		c.Printf(", monitor %v when the network changes\n", r.MonitorTimeout)
	default:
		c.Printf(", not monitored\n")
	}
	if r.Check != nil {
		c.Printf("  check = %s\n", config.DescribeCheck(r.Check))
	}
	c.Printf("  when it fails: %s; failure_limit %d, failure_timeout %v\n", r.OnFailure, r.FailureLimit, r.FailureTimeout)
}

func (c *cli) printAgent(a control.AgentInfo) {
	c.Printf("%s: %s", a.Name, a.Kind)
	if a.Path != "" {
		c.Printf(", %s", a.Path)
	}
	c.Printf("\n")
	if a.Text != "" {
		c.Printf("  %s\n", a.Text)
	}
	if a.Usage != "" {
		c.Printf("  in a group's line: %s\n", a.Usage)
	}
	if a.Address {
		c.Printf("  an address: it expires in the kernel if havend dies\n")
	}
	if a.Exclusive {
		c.Printf("  exclusive: it must never run on two nodes\n")
	}
	var timing []string
	for _, action := range slices.Sorted(maps.Keys(a.Timeouts)) {
		timing = append(timing, fmt.Sprintf("%s %v", action, time.Duration(a.Timeouts[action])*time.Millisecond))
	}
	if len(timing) > 0 {
		c.Printf("  timeouts: %s\n", strings.Join(timing, ", "))
	}
	switch {
	case a.Address:
		c.Printf("  monitored when the network changes\n")
	case a.Interval > 0:
		c.Printf("  monitored every %v\n", time.Duration(a.Interval)*time.Millisecond)
	default:
		c.Printf("  not monitored\n")
	}
	if len(a.Params) > 0 {
		c.Printf("  parameters:\n")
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
		c.PrintTable(rows...)
	}
	if a.Warning != "" {
		c.Printf("  warning: %s\n", a.Warning)
	}
}

func (c *cli) agentTestCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "test NAME ACTION [ARGUMENT…] [KEY=VALUE…]",
		Short:   "Run one operation of an agent by hand and show what it prints",
		Example: "  haven agent test web/nginx monitor",
		Long: `Runs probe, start, stop or monitor of an agent on this node, as the daemon would.
NAME is an agent, a resource as [resources.NAME] defines it, or GROUP/RESOURCE. Words with = are parameters,
the others are the arguments after ::. This bypasses the cluster: do not start a resource that runs elsewhere.
Exit codes: 0 success, 7 not running, 1 failed.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				return Usagef("%s: which agent, and probe, start, stop or monitor?", cmd.CommandPath())
			}
			return nil
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return []string{"probe", "start", "stop", "monitor"}, cobra.ShellCompDirectiveNoFileComp
			}
			return c.completeAgents(cmd, args, word)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			call := control.AgentCall{Action: api.Action(args[1])}
			switch call.Action {
			case api.Probe, api.Start, api.Stop, api.Monitor:
			default:
				return Usagef("an agent has no action %q: probe, start, stop or monitor", args[1])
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
			client := c.Dial()
			defer client.Close()
			run, err := client.TestAgent(cmd.Context(), args[0], call)
			if err != nil {
				return err
			}
			if c.JSON {
				c.PrintJSON(run)
			} else {
				c.printRun(args[0], call.Action, run)
			}
			return outcomeCode(call.Action, run.Outcome)
		},
	}
}

func (c *cli) printRun(name string, action api.Action, run control.AgentRun) {
	if run.Output != "" {
		c.Printf("%s\n", strings.TrimRight(run.Output, "\n"))
	}
	text := fmt.Sprintf("%s %s: %s after %s", name, action, run.Outcome, phrase.Duration(run.Took))
	if run.Reason != "" {
		text += ": " + run.Reason
	}
	c.Printf("%s\n", text)
}

// outcomeCode maps the outcome of an action to the exit code of haven agent test.
func outcomeCode(action api.Action, o api.Outcome) error {
	switch {
	case o == api.Running && action != api.Stop, o == api.Unmonitored, o == api.Soft:
		return nil
	case o == api.Stopped && action == api.Stop:
		return nil
	case o == api.Stopped:
		return ExitCode(api.CodeNotRunning)
	}
	return ExitCode(api.CodeError)
}
