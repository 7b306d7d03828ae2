package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/health"
	"haven/internal/phrase"
)

func nodeListCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "list [NODE…]",
		Short:             "List the nodes and their states",
		Long:              listHelp,
		Example:           "  haven node list",
		Aliases:           []string{"show", "status"},
		ValidArgsFunction: env.CompleteNodes,
		RunE: env.WithStatus(func(_ *cobra.Command, names []string, report control.Report) error {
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

			env.PrintTable(nodeRows(report.Status, nodes)...)
			return nil
		}),
	}
}

// nodeRows returns the table of nodes. The table has columns for the version and the paths if the gossip knows any of
// the nodes.
func nodeRows(s api.Status, nodes []api.NodeStatus) (rows [][]string) {
	gossiped := slices.ContainsFunc(nodes, func(n api.NodeStatus) bool { return n.Member.Version != "" })
	for _, n := range nodes {
		row := []string{n.Name, string(n.State)}
		if gossiped {
			row = append(row, cmp.Or(n.Member.Version, "-"), describePaths(n.Member.Paths))
		}
		rows = append(rows, append(row, strings.Join(nodeRemarks(s, n), ", ")))
	}
	return rows
}

func describePaths(paths []api.Path) string {
	if len(paths) == 0 {
		return "-"
	}
	var texts []string
	for _, p := range paths {
		quality := fmt.Sprintf("%d ms", p.RTT)
		if p.Loss > 0 {
			quality += fmt.Sprintf(", %d %% loss", p.Loss)
		}
		texts = append(texts, fmt.Sprintf("%s (%s)", p.Peer, quality))
	}
	return "reaches " + strings.Join(texts, ", ")
}

// roleRemarks says what part a node has in the cluster's decisions.
func roleRemarks(s api.Status, n api.NodeStatus) []string {
	var remarks []string
	if n.Name == s.Coordinator {
		remarks = append(remarks, "coordinator")
	}
	if n.Witness {
		remarks = append(remarks, "witness")
	}

	switch {
	case n.Learner:
		remarks = append(remarks, "catching up")
	case !n.Voter && n.State != api.NodeLeft:
		remarks = append(remarks, "no vote")
	}
	return remarks
}

func nodeRemarks(s api.Status, n api.NodeStatus) []string {
	remarks := roleRemarks(s, n)
	if n.Fencing != nil {
		remarks = append(remarks, health.FencingSummary(n.Fencing))
	}
	if n.Fenced && n.State != api.NodeFenced && !n.IsPresent() {
		remarks = append(remarks, "powered off")
	}
	if n.Maintenance && n.State != api.NodeMaintenance {
		remarks = append(remarks, "maintenance")
	}
	if n.Standby && n.State != api.NodeStandby {
		remarks = append(remarks, "standby")
	}
	if n.Rebooting {
		remarks = append(remarks, "rebooting")
	}
	if n.Member.Suspected != "" && n.IsPresent() {
		remarks = append(remarks, "suspected")
	}
	if len(n.Member.Unreached) > 0 {
		remarks = append(remarks, "no direct path to "+phrase.And(n.Member.Unreached))
	}
	if n.NoPing {
		remarks = append(remarks, "reaches no ping host")
	}
	if n.Watchdog > 0 {
		remarks = append(remarks, "watchdog "+phrase.Duration(time.Duration(n.Watchdog)*time.Millisecond))
	}
	if n.Silent > 0 && n.State == api.NodeOffline {
		remarks = append(remarks, "no heartbeat for "+phrase.Duration(time.Duration(n.Silent)*time.Millisecond))
	}
	if n.Late > 0 {
		remarks = append(remarks, phrase.Count(n.Late, "late heartbeat")+" since the last election")
	}
	if n.Name == s.Node {
		remarks = append(remarks, "this node")
	}
	return remarks
}
