package resource

import (
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
)

// Constraint is one line of constraints.
type Constraint struct {
	Group   string   `json:"group"`
	Kind    string   `json:"kind"`           // prefers, starts, after, apart, needs, moved or banned
	Targets []string `json:"targets"`        // nodes, resources, groups or checks
	Undo    string   `json:"undo,omitempty"` // the command that removes the constraint, unless it is configured
}

// constraintTexts describes each kind of Constraint.
var constraintTexts = map[string]string{
	"prefers": "prefers node",
	"starts":  "starts on one node, in this order:",
	"after":   "starts after group",
	"apart":   "runs apart from group",
	"needs":   "needs check",
	"moved":   "was moved to node",
	"banned":  "is banned from node",
}

func constraintsCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "constraints [GROUP…]",
		Short:             "List the rules that decide where groups run, and in which order they start",
		Example:           "  haven resource constraints web",
		ValidArgsFunction: env.CompleteGroups(false),
		RunE: env.WithStatus(func(_ *cobra.Command, words []string, report control.Report) error {
			report, err := cli.FilterGroups(report, words)
			if err != nil {
				return err
			}

			all := []Constraint{}
			for _, g := range report.Groups {
				all = append(all, constraintsOf(report.Status, g)...)
			}
			if env.JSON {
				env.PrintJSON(all)
				return nil
			}
			for _, c := range all {
				env.Printf("%s %s %s", c.Group, constraintTexts[c.Kind], strings.Join(c.Targets, ", "))
				if c.Undo != "" {
					env.Printf("; undo: %s", c.Undo)
				}
				env.Printf("\n")
			}
			return nil
		}),
	}
}

func constraintsOf(s api.Status, g api.GroupStatus) (all []Constraint) {
	add := func(kind, undo string, targets ...string) {
		if len(targets) > 0 {
			all = append(all, Constraint{Group: g.Name, Kind: kind, Targets: targets, Undo: undo})
		}
	}
	var preferred, resources, checks []string
	for word := range strings.FieldsSeq(strings.ReplaceAll(string(g.Line), ",", " ")) {
		if cli.CheckNode(s, word) != nil {
			break
		}
		preferred = append(preferred, word)
	}
	for _, r := range g.Resources {
		resources = append(resources, r.Name)
	}
	for _, need := range g.Needs {
		checks = append(checks, need.Check)
	}

	add("prefers", "", preferred...)
	add("starts", "", resources...)
	add("after", "", g.After...)
	add("apart", "", g.Apart...)
	add("needs", "", checks...)
	if g.Moved != "" {
		add("moved", api.Request{Verb: api.RequestMove, Group: g.Name}.Undo(), g.Moved)
	}
	for _, b := range g.Bans {
		add("banned", api.Request{Verb: api.RequestBan, Group: g.Name, Node: b.Node}.Undo(), b.Node)
	}
	return all
}
