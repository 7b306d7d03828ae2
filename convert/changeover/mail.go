package changeover

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/config/services"
	"haven/problem"
)

// ProtectMailQueues lets each mail server without storage run on all nodes of its group, so that no move strands its
// queue. verified is the output as the agents have completed it. A server that cannot run everywhere is left as it is,
// and the output is then refused.
func (c *Conversion) ProtectMailQueues(verified *config.Cluster) {
	for i := range c.Cluster.Groups {
		g := &c.Cluster.Groups[i]
		completed, _ := verified.Group(g.Name)
		completed.Resources = slices.Clone(completed.Resources) // verified may be c.Cluster itself
		for _, r := range completed.LocalData() {
			isUnitOrScript := len(r.Args) == 0 && !strings.HasPrefix(r.Agent, "ocf:")
			if r.MailServer() != "" && isUnitOrScript && len(g.Nodes) > 1 && len(g.Resources) > 1 {
				c.runEverywhere(g, r)
			}
		}
	}
}

// runEverywhere turns a resource of a group into a service on all nodes. systemd has a unit for each init script.
func (c *Conversion) runEverywhere(g *config.Group, r *config.Resource) {
	words := strings.Fields(g.Text)
	words[1+slices.Index(words[1:], g.WordOf(r))] = r.Name
	g.Text = strings.Join(words, " ")
	g.Resources = slices.DeleteFunc(g.Resources, func(other config.Resource) bool { return other.Name == r.Name })
	g.Everywhere = append(g.Everywhere, r.Name)
	g.Needs = append(g.Needs, config.Need{Check: r.Name})

	if _, exists := c.Cluster.ServiceCheck(r.Name); !exists {
		unit := config.Resource{Name: r.Name, Agent: services.Name(r.Agent), Check: r.Check}
		c.Cluster.Checks = append(c.Cluster.Checks, config.EverywhereCheck(&unit))
	}
	c.Warn(problem.Place{}, fmt.Sprintf("%s runs on all nodes from now on, because a move would strand the mail in its queue", r.Name),
		"let it listen on all addresses, so that it starts without the virtual IP")
}
