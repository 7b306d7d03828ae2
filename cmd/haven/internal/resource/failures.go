package resource

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
)

// selection is a group, or one of its resources, on one node or on all.
type selection struct {
	group          api.GroupStatus
	resource, node string
}

// failures returns the selected failures.
func (s selection) failures() []api.Failure {
	return slices.DeleteFunc(slices.Clone(s.group.Failures), func(f api.Failure) bool {
		return s.resource != "" && f.Resource != s.resource || s.node != "" && f.Node != s.node
	})
}

// hasDoubleMountOn reports whether a node has found the group's storage active while the owner had it too.
func hasDoubleMountOn(g api.GroupStatus, node string) bool {
	return slices.ContainsFunc(g.DoubleMounts, func(x api.StrayStorage) bool { return x.Node == node })
}

// selectResources resolves the words [GROUP[/RESOURCE]…] [NODE]. Without a name it selects all groups; with only a
// node, the groups that have failed on that node. pcs writes the node as node=NAME, and crmsh may append "force".
func selectResources(s api.Status, words []string) ([]selection, error) {
	var selected []selection
	node := ""
	for _, word := range words {
		g, resource, err := cli.FindGroup(s, word)
		name, isNode := strings.CutPrefix(word, "node=")
		switch instances := selectInstances(s, word); {
		case err != nil && len(instances) > 0:
			selected = append(selected, instances...)
		case err == nil:
			selected = append(selected, selection{group: g, resource: resource})
		case word == "force":
		case node == "" && (isNode || cli.CheckNode(s, name) == nil):
			if err := cli.CheckNode(s, name); err != nil {
				return nil, err
			}
			node = name
		default:
			return nil, err
		}
	}
	if len(selected) == 0 {
		for _, g := range s.Groups {
			if node == "" || len(selection{group: g, node: node}.failures()) > 0 || hasDoubleMountOn(g, node) {
				selected = append(selected, selection{group: g})
			}
		}
	}
	for i := range selected {
		selected[i].node = node
	}
	return selected, nil
}

// selectInstances selects a service that runs on all nodes: in one group for GROUP/RESOURCE, and otherwise in all of them.
func selectInstances(s api.Status, word string) (selected []selection) {
	for _, clone := range cli.Clones(s) {
		for _, g := range s.Groups {
			if clone.IsPartOf(g) && (word == clone.Name || word == g.Name+"/"+clone.Name) {
				selected = append(selected, selection{group: g, resource: clone.Name})
			}
		}
	}
	return selected
}

func cleanupCommand(env *cli.Env) *cobra.Command {
	var w cli.WaitFlags
	var force cli.ForceFlags
	var node string
	cmd := w.AddTo(&cobra.Command{
		Use:   "cleanup [GROUP[/RESOURCE]…] [NODE]",
		Short: "Reset fail counts, probe the resources again, and unblock groups",
		Long:  cleanupHelp,
		Example: "  haven resource cleanup                # all groups\n" +
			"  haven resource cleanup web/nginx n1",
		ValidArgsFunction: env.CompleteGroups(true),
		RunE: env.WithStatus(func(cmd *cobra.Command, words []string, report control.Report) error {
			if node != "" {
				words = append(words, "node="+node)
			}
			selected, err := selectResources(report.Status, words)
			if err != nil {
				return err
			}
			if len(selected) == 0 {
				env.PrintRequestResult(api.Request{Verb: api.RequestCleanup}, api.RequestResult{Text: "nothing to clean up", Unchanged: true})
				return nil
			}

			named := cli.NamedBy(report.Status, words...)
			var requests []api.Request
			for _, s := range selected {
				requests = append(requests, api.Request{Verb: api.RequestCleanup, Group: s.group.Name, Resource: s.resource, Node: s.node})
				if s.group.State != api.GroupRunning { // a cleanup is meant to recover the whole group
					named.Groups = append(named.Groups, s.group.Name)
				}
			}
			if err := env.ConfirmEffects(cmd.Context(), &w, force, report.Status, named, requests...); err != nil {
				return err
			}
			return env.SendRequests(cmd.Context(), env.Dial(), &w, report.Status, requests...)
		}),
	})
	cmd.Flags().StringVar(&node, "node", "", "as in pcs 0.9")
	cmd.Flags().Lookup("node").Hidden = true
	return force.AddTo(api.RequestCleanup, cmd)
}

// FailCount is one line of failcount.
type FailCount struct {
	Group string `json:"group"`
	api.Failure
}

func failcountCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "failcount [GROUP[/RESOURCE]…] [NODE]",
		Short:             "Show how often resources have failed on each node",
		Example:           "  haven resource failcount web          # to reset them: haven resource cleanup web",
		ValidArgsFunction: env.CompleteGroups(true),
		RunE: env.WithStatus(func(_ *cobra.Command, words []string, report control.Report) error {
			selected, err := selectResources(report.Status, words)
			if err != nil {
				return err
			}

			counts := []FailCount{}
			for _, s := range selected {
				for _, f := range s.failures() {
					counts = append(counts, FailCount{s.group.Name, f})
				}
			}
			switch {
			case env.JSON:
				env.PrintJSON(counts)
			case len(counts) > 0:
				printFailCounts(env, counts)
			case len(selected) > 0:
				env.Printf("no failures%s: fail-count=0\n", phrase.On(selected[0].node))
			default:
				env.Printf("no failures: fail-count=0\n")
			}
			return nil
		}),
	}
}

func printFailCounts(env *cli.Env, counts []FailCount) {
	rows := [][]string{{"RESOURCE", "NODE", "FAIL-COUNT", "LIMIT", "LAST FAILURE"}}
	for _, c := range counts {
		last := fmt.Sprintf("%s at %s", c.Action, env.FormatTime(c.Timestamp))
		if c.IsLastResort() {
			last += fmt.Sprintf("; %s is a last resort for %s", c.Node, c.Group)
		}
		rows = append(rows, []string{c.Group + "/" + c.Resource, c.Node, strconv.Itoa(c.Count), strconv.Itoa(c.Limit), last})
	}
	env.PrintTable(rows...)
}
