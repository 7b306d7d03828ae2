package agent

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cmd/haven/internal/cli"
	"haven/control"
)

func agentListCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "list [CLASS [PROVIDER]|NAME]",
		Short:             "List the agents that are installed on this node",
		Long:              listHelp,
		Example:           "  haven agent list\n  haven agent list ocf heartbeat",
		Args:              cobra.MaximumNArgs(2),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, words []string) error {
			list, err := env.Dial().Agents(cmd.Context())
			if err != nil {
				return err
			}
			filter := strings.ToLower(strings.Join(words, ":"))
			list = slices.DeleteFunc(list, func(a control.AgentSummary) bool {
				return a.Kind != filter && !strings.Contains(strings.ToLower(a.Name), filter)
			})
			if env.JSON {
				env.PrintJSON(list)
				return nil
			}

			var rows [][]string
			for _, a := range list {
				rows = append(rows, []string{a.Name, a.Kind, a.Text})
			}
			env.PrintTable(rows...)
			switch {
			case filter == "systemd" || filter == "service":
				env.Printf("every systemd unit can be a resource: see systemctl list-unit-files\n")
			case len(list) == 0:
				env.Printf("no installed agent matches %q\n", filter)
			}
			return nil
		},
	}
}

// agentClassesCommand is crmsh's ra classes. It is hidden because haven agent list shows each agent's class.
func agentClassesCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:    "classes",
		Short:  "List the classes of agents, and the OCF providers",
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := env.Dial().Agents(cmd.Context())
			if err != nil {
				return err
			}
			classes := []string{"systemd"} // units are not listed as agents
			for _, a := range list {
				class := a.Kind
				if lastColon := strings.LastIndex(a.Name, ":"); lastColon > 0 {
					class = a.Name[:lastColon]
				}
				classes = append(classes, class)
			}
			slices.Sort(classes)
			classes = slices.Compact(classes)
			env.PrintResult(classes, "%s\n", strings.Join(classes, "\n"))
			return nil
		},
	}
}
