package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"haven/agents"
	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/internal/phrase"
	"haven/problem"
	"haven/resources"
)

// The daemon adopts a group only if the whole group runs on one node, and restarts the group otherwise. This file
// predicts such restarts while the old cluster manager still serves.

var notAdoptable = problem.Declare("adoption", problem.Kind{
	Meaning: "Before a migration, a group is only partially running, or is running on two nodes. Haven adopts a group without " +
		"a restart only if the whole group runs on exactly one node.",
	Advice: "Start the missing resources on the active node, and stop those that run on the standby. If a script reports the " +
		"wrong state, correct its status action. See [the migration guide](../how-to/migrate.md).",
})

// probeFact names the fact whose value is a probe's outcome, followed by a space and its reason.
func probeFact(g *config.Group, r config.Resource) string { return "probe of " + g.Name + "/" + r.Name }

// ProbeResources probes this node's resources as the daemon will before an adoption, and adds the results to facts.
// It needs LookUpAgents. It leaves out groups with a database, which the plan may stop on purpose.
func (m *Machine) ProbeResources(ctx context.Context, facts map[string]string) {
	for _, g := range m.groups() {
		if _, hasDatabase := g.Database(); hasDatabase {
			continue
		}
		for i, r := range g.Resources {
			if m.canProbe(r) {
				outcome, reason := resources.ProbeForeign(ctx, m.registry, g, i)
				facts[probeFact(g, r)] = string(outcome) + " " + reason
			}
		}
	}
}

// canProbe is false for the built-in agents that need the daemon's state.
func (m *Machine) canProbe(r config.Resource) bool {
	found, err := m.registry.Find(r.Agent)
	if err != nil {
		return false // verify reports the error
	}
	_, isVirtualIP := r.ServiceAddress()
	return found.Kind != agents.Native || isVirtualIP || r.MountPoint() != ""
}

// probed is what one node has found of a group.
type probed struct {
	node    string
	running []config.Resource
	missing []string // a sentence for each resource that is known not to run
}

func readProbes(g *config.Group, d control.Diagnosis) probed {
	p := probed{node: d.Node}
	for _, r := range g.Resources {
		outcome, reason, _ := strings.Cut(d.Facts[probeFact(g, r)], " ")
		switch api.Outcome(outcome) {
		case "", api.Undetectable:
		case api.Running, api.Soft:
			p.running = append(p.running, r)
		default:
			p.missing = append(p.missing, strings.TrimSuffix(r.Name+" does not report running: "+reason, ": "))
		}
	}
	return p
}

// CheckAdoption returns what would keep the daemons from adopting the groups. all has the facts of ProbeResources.
func (m *Machine) CheckAdoption(all []control.Diagnosis) (found []problem.Problem) {
	for i := range m.Cluster.Groups {
		g := &m.Cluster.Groups[i]
		var finders []probed
		for _, d := range all {
			if p := readProbes(g, d); len(p.running) > 0 {
				finders = append(finders, p)
			}
		}
		if len(finders) == 0 {
			continue // Haven starts the group
		}

		slices.SortStableFunc(finders, func(a, b probed) int { return len(a.missing) - len(b.missing) })
		owner := finders[0]
		if len(owner.missing) > 0 {
			found = append(found, problem.Problem{Code: notAdoptable, Level: problem.Crit,
				Headline: fmt.Sprintf("%s is only partially running on %s", g.Name, owner.node),
				Cause:    strings.Join(owner.missing, "\n"),
				Impact:   "Haven would restart the whole group instead of adopting it",
				Fix:      "start the stopped resources. If they are in fact running, correct their definition or the script's status action: " + statusRule})
		}
		for _, other := range finders[1:] {
			found = append(found, m.runsElsewhere(g, owner.node, other))
		}
	}
	return found
}

const statusRule = "a script in resource.d must print running or stopped, and one in init.d must exit with 0 or 3"

// runsElsewhere returns the finding for resources on another node than the owner. Only a unit is harmless on such a
// node. A script may merely claim to be running, and would then never be started, and fail each stop.
func (m *Machine) runsElsewhere(g *config.Group, owner string, other probed) problem.Problem {
	harmless := len(other.missing) > 0
	var names []string
	for _, r := range other.running {
		names = append(names, r.Name)
		found, _ := m.registry.Find(r.Agent) // one that is missing here is no unit
		harmless = harmless && found.Kind == agents.Systemd && !r.Exclusive
	}
	f := problem.Problem{Code: notAdoptable, Level: problem.Crit,
		Headline: fmt.Sprintf("%s is running on both %s and %s", g.Name, owner, other.node),
		Cause:    other.node + " reports " + phrase.And(names) + " as running",
		Impact:   "Haven would restart the group, or be unable to stop it on " + other.node,
		Fix:      "stop the resources on the standby. If they are not running there, correct the script's status action: " + statusRule}
	if harmless {
		f.Level = problem.Warn
		f.Impact = "Haven will stop these resources on " + other.node
		f.Fix = "if a service must run on all nodes, remove it from the group in haven.toml"
	}
	return f
}
