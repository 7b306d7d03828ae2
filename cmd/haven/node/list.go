package node

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/control/health"
	"haven/internal/phrase"
)

func nodeListCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "list [NODE…]",
		Short:             "List the nodes and their states",
		Example:           "  haven node list",
		Aliases:           []string{"show", "status"},
		ValidArgsFunction: env.CompleteNodes,
		RunE: func(cmd *cobra.Command, names []string) error {
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}

			for _, name := range names {
				if err := cli.CheckNode(report.Status, name); err != nil {
					return err
				}
			}
			nodes := slices.DeleteFunc(slices.Clone(report.Nodes), func(n api.NodeStatus) bool {
				return len(names) > 0 && !slices.Contains(names, n.Name)
			})
			if env.JSON {
				env.PrintJSON(nodes)
				return nil
			}

			var rows [][]string
			for _, n := range nodes {
				rows = append(rows, []string{n.Name, string(n.State), strings.Join(nodeRemarks(report.Status, n), ", ")})
			}
			env.PrintTable(rows...)
			return nil
		},
	}
}

func nodeRemarks(s api.Status, n api.NodeStatus) []string {
	var remarks []string
	if n.Name == s.Coordinator {
		remarks = append(remarks, "coordinator")
	}
	if n.Witness {
		remarks = append(remarks, "witness")
	}

	switch {
	case n.Name == s.Tiebreaker:
		remarks = append(remarks, "tie-breaking vote")
	case n.Learner && s.Tiebreaker == "":
		remarks = append(remarks, "catching up")
	case !n.Voter && n.State != api.NodeLeft:
		remarks = append(remarks, "no vote")
	}
	if n.Fencing != nil {
		remarks = append(remarks, health.FencingSummary(n.Fencing))
	}
	if n.Fenced && n.State != api.NodeFenced && !health.Present(n) {
		remarks = append(remarks, "off")
	}
	if n.Maintenance && n.State != api.NodeMaintenance {
		remarks = append(remarks, "maintenance")
	}
	if n.Standby && n.State != api.NodeStandby {
		remarks = append(remarks, "standby by order")
	}
	if n.NoPing {
		remarks = append(remarks, "reaches no ping host")
	}
	if n.Watchdog > 0 {
		remarks = append(remarks, "watchdog "+phrase.Duration(time.Duration(n.Watchdog)*time.Millisecond))
	}
	if n.Silent > 0 && n.State == api.NodeOffline {
		remarks = append(remarks, "silent for "+phrase.Duration(time.Duration(n.Silent)*time.Millisecond))
	}
	if n.Late > 0 {
		remarks = append(remarks,
			"late "+phrase.Times(n.Late)+" since "+cmp.Or(s.Coordinator, "its coordinator")+" decides")
	}
	if n.Name == s.Node {
		remarks = append(remarks, "this node")
	}
	return remarks
}
