package cluster

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
)

// Quorum is the output of haven cluster quorum. The fields mean the same as in api.Status.
type Quorum struct {
	Quorum           bool   `json:"quorum"`
	Coordinator      string `json:"coordinator,omitempty"`
	Voters           int    `json:"voters"`
	VotersOnline     int    `json:"voters_online"`
	FailureTolerance int    `json:"failure_tolerance"`
}

func quorumCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "quorum",
		Short:   "Show the quorum and the votes; exit code 106 without quorum",
		Long:    quorumHelp,
		Example: "  haven cluster quorum",
		RunE: env.WithStatus(func(_ *cobra.Command, _ []string, report control.Report) error {
			if env.JSON {
				env.PrintJSON(quorumOf(report.Status))
			} else {
				printQuorum(env, report.Status)
			}
			if !report.Quorum {
				return cli.ExitCode(api.CodeNoQuorum)
			}
			return nil
		}),
	}
}

func quorumOf(s api.Status) Quorum {
	q := Quorum{Quorum: s.Quorum, Coordinator: s.Coordinator, FailureTolerance: s.FailureTolerance}
	for _, n := range s.Nodes {
		if n.Voter {
			q.Voters++
		}
		if n.Voter && n.IsPresent() {
			q.VotersOnline++
		}
	}
	return q
}

func printQuorum(env *cli.Env, s api.Status) {
	q := quorumOf(s)
	summary := [][]string{{"Quorum:", "NO, as seen from " + s.Node}}
	if q.Quorum {
		summary = [][]string{
			{"Quorum:", "yes"},
			{"Coordinator:", cmp.Or(q.Coordinator, "none")},
			{"Votes:", fmt.Sprintf("%d of %d online", q.VotersOnline, q.Voters)},
			{"Can lose:", phrase.Count(q.FailureTolerance, "more vote")},
		}
	} else if s.Waiting != "" {
		summary = append(summary, []string{"Cause:", s.Waiting})
	}
	env.PrintTable(summary...)
	env.Printf("\n")

	nodes := [][]string{{"NODE", "STATE", "VOTES"}}
	for _, n := range s.Nodes {
		votes := "0"
		if n.Voter {
			votes = "1"
		}
		if n.Witness {
			votes += " (witness)"
		}
		nodes = append(nodes, []string{n.Name, string(n.State), votes})
	}
	env.PrintTable(nodes...)
}
