package resource

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/goal"
)

// Location is one line of locate.
type Location struct {
	Group    string `json:"group"`
	Resource string `json:"resource,omitempty"`
	Node     string `json:"node,omitempty"` // empty if the resource runs nowhere, or its node is unknown
	State    string `json:"state"`
}

func locateCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "locate [GROUP[/RESOURCE]…]",
		Short:             "Show where a group or resource is running",
		Long:              locateHelp,
		Example:           "  haven resource locate web",
		ValidArgsFunction: env.CompleteGroups(true),
		RunE: env.WithStatus(func(_ *cobra.Command, words []string, report control.Report) error {
			if len(words) == 0 {
				for _, g := range report.Groups {
					words = append(words, g.Name)
				}
			}
			code := api.CodeOK
			for _, word := range words {
				g, resource, err := cli.FindGroup(report.Status, word)
				if clone, isClone := cli.FindClone(report.Status, word); isClone && err != nil {
					code = cmp.Or(code, locateClone(env, report.Status, clone))
					continue
				}
				if err != nil {
					return err
				}
				l := locate(g, resource)
				text := fmt.Sprintf("%s is running on: %s", word, l.Node)
				switch {
				case l.State == string(api.GroupUnknown):
					code = cmp.Or(code, api.CodeNoQuorum)
					text = fmt.Sprintf("the state of %s is unknown on %s: %s",
						word, report.Node, explainUnknownState(report.Status))
				case l.Node == "":
					code = cmp.Or(code, api.CodeNotRunning)
					text = fmt.Sprintf("%s is not running (%s)", word, l.State)
				}
				env.PrintResult(l, "%s\n", text)
			}
			if code != api.CodeOK {
				return cli.ExitCode(code)
			}
			return nil
		}),
	}
}

// locateClone prints a line for each node on which a clone works, and returns the exit code.
func locateClone(env *cli.Env, s api.Status, c cli.Clone) api.Code {
	l := Location{Resource: c.Name}
	if groups := c.Groups(s); len(groups) > 0 {
		l.Group = groups[0]
	}
	nodes := c.Nodes(api.CheckOK)
	switch {
	case !s.Quorum, len(nodes)+len(c.Nodes(api.CheckFailed)) == 0:
		l.State = string(api.GroupUnknown)
		env.PrintResult(l, "the state of %s is unknown on %s: %s\n", c.Name, s.Node, explainUnknownState(s))
		return api.CodeNoQuorum
	case len(nodes) == 0:
		l.State = string(api.ResourceFailed)
		env.PrintResult(l, "%s is not running (%s)\n", c.Name, l.State)
		return api.CodeNotRunning
	}
	l.State = string(api.ResourceRunning)
	for _, node := range nodes {
		l.Node = node
		env.PrintResult(l, "%s is running on: %s\n", c.Name, node)
	}
	return api.CodeOK
}

// explainUnknownState explains why this node does not know a group's state.
func explainUnknownState(s api.Status) string {
	if s.Quorum {
		return "no node has reported it yet; see haven status --why"
	}
	return "no quorum; run this command on another node"
}

func locate(g api.GroupStatus, resource string) Location {
	l := Location{Group: g.Name, Resource: resource, State: string(goal.StateOf(g))}
	if resource == "" {
		if goal.StateOf(g) == api.GroupRunning {
			l.Node = g.Owner
		}
		return l
	}
	for _, r := range g.Resources {
		if r.Name == resource && g.State != api.GroupUnknown { // otherwise the resource may run on another node
			state := goal.StateOfResource(r)
			l.State = string(state)
			if state == api.ResourceRunning {
				l.Node = r.Node
			}
		}
	}
	return l
}
