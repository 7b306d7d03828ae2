package changeover

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
)

// Plan is what an operator does to change a running cluster over to Haven. It works whichever node
// owns a group, and is safe however long the operator pauses between two steps.
type Plan struct {
	Steps    []Step `json:"steps"`
	Rollback []Step `json:"rollback"` // from Haven to the old program, after all of Steps
}

// Step is done on all of its nodes, in any order, before the next step begins.
type Step struct {
	Description string   `json:"description"`     // one or two short sentences, with full stops
	Nodes       []string `json:"nodes,omitempty"` // none: the machine that has converted the files
	// Commands are shell lines to run as root. Each exits with 0 only if all its parts succeed (see Script), and none
	// depends on the shell state of another.
	// A step without commands is manual work, as its description explains.
	Commands []string `json:"commands,omitempty"`
	Impact   string   `json:"impact,omitempty"` // what clients notice, or what is at risk meanwhile; empty: nothing

	awaitsAdoption bool
}

// String formats the plan for the operator. Only commands are indented by six spaces.
func (p Plan) String() string {
	var b strings.Builder
	list := func(title string, steps []Step) {
		if len(steps) > 0 {
			fmt.Fprintf(&b, "\n%s\n", title)
		}
		for i, s := range steps {
			where := "this machine"
			if len(s.Nodes) > 0 {
				where = phrase.And(s.Nodes)
			}
			fmt.Fprintf(&b, "\n%2d. On %s: %s\n", i+1, where, s.Description)
			for _, command := range s.Commands {
				fmt.Fprintf(&b, "      %s\n", command)
			}
			if s.Impact != "" {
				fmt.Fprintf(&b, "    Impact: %s\n", s.Impact)
			}
		}
	}
	title := "Migration plan. Work as root, and finish each step on all of its nodes before the next.\n" +
		"If a command fails, stop, fix the cause and repeat it."
	if i := slices.IndexFunc(p.Steps, func(s Step) bool { return s.Impact != "" }); i >= 0 {
		title += fmt.Sprintf("\nThe steps before step %d affect no running service. To abort later, follow the rollback.", i+1)
	}
	list(title, p.Steps)
	list("Rollback:", p.Rollback)
	return b.String()
}

// NodeNames returns the names of all nodes.
func NodeNames(c *config.Cluster) []string {
	var names []string
	for _, n := range c.Nodes {
		names = append(names, n.Name)
	}
	return names
}

// FirstNode returns the name of the first node that is no witness, for a step that any one node can do.
func FirstNode(c *config.Cluster) []string {
	i := slices.IndexFunc(c.Nodes, func(n config.Node) bool { return !n.Witness })
	if i < 0 {
		return nil
	}
	return []string{c.Nodes[i].Name}
}
