package status

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/health"
	"haven/problem"
)

// LinkCommand returns the command "haven link".
func LinkCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "link",
		Short:   "Show the network links from this node to the others",
		Long:    linkHelp,
		Example: "  haven link",
		RunE: env.WithStatus(func(_ *cobra.Command, _ []string, report control.Report) error {
			links := report.Links
			if env.JSON {
				env.PrintJSON(links)
				return nil
			}
			if len(links) == 0 {
				env.Printf("no links: this is the only node\n")
				return nil
			}

			rows := [][]string{{"PEER", "LINK", "LOCAL", "REMOTE", "STATE", "RTT", "LOST", "PATH MTU", "LAST SEEN"}}
			for _, l := range links {
				rows = append(rows, []string{
					l.Peer, strconv.Itoa(l.Link), l.Local, l.Remote, linkState(env, report.Status, l),
					formatRTT(l), formatLoss(l), formatPathMTU(l), env.FormatTime(l.LastHeard),
				})
			}
			env.PrintTable(rows...)
			for _, l := range links {
				if p := l.Problem(report.Node); p.Cause != "" {
					env.Printf("%s", env.FormatProblem(p))
				}
			}
			return nil
		}),
	}
}

// linkState returns a link's state. The peer may be silent for deadtime before the link counts as down.
func linkState(env *cli.Env, s api.Status, l health.Link) string {
	silent := slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool {
		return n.Name == l.Peer && n.State == api.NodeOffline && s.Quorum
	})
	switch {
	case !l.Up:
		return env.Paint(problem.Crit, "DOWN")
	case silent:
		return env.Paint(problem.Warn, "no heartbeat")
	}
	return env.Paint(problem.OK, "up")
}

func formatRTT(l health.Link) string {
	if l.RTT == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f ms", l.RTT.Seconds()*1000)
}

// formatPathMTU formats the size of the largest packet that arrives.
func formatPathMTU(l health.Link) string {
	switch {
	case l.PathMTU == 0:
		return "-"
	case l.PathMTU < l.MTU:
		return fmt.Sprintf("%d of %d", l.PathMTU, l.MTU)
	}
	return strconv.Itoa(l.PathMTU)
}

func formatLoss(l health.Link) string {
	if l.Sent == 0 {
		return "-"
	}
	return fmt.Sprintf("%d of %d (%.1f %%)", l.Lost, l.Sent, 100*float64(l.Lost)/float64(l.Sent))
}
