package doctor

import (
	"context"
	"slices"
	"strings"

	"haven/agents"
	"haven/agents/drbd"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/services"
	"haven/internal/process"
)

// failoverCheck is a check whose findings break the failover of a group to this machine.
type failoverCheck struct {
	name string
	find func(ctx context.Context, m *Machine) []finding
	// affects narrows the groups for which a finding is certain; nil: all for which find reports it.
	affects func(m *Machine, g *config.Group) bool
}

// failoverChecks are the checks of doctor and verify that count for readiness, beside iscsi and the comparisons. A
// warning in the status cannot be silenced, so a finding that may be harmless stays with doctor.
var failoverChecks = []failoverCheck{
	{"cloud", checkCloud, usesNIC},
	{"masquerade", checkMasquerade, nil},
	{"dns", checkDNSSource, servesDNS},
	{"containers", checkRestartPolicies, nil},
	{"drbd", checkFencePeer, nil},
}

// failoverFaults returns the findings of failoverChecks by group.
func failoverFaults(ctx context.Context, m *Machine) map[string][]protocol.Fact {
	cached := *m
	cached.Run = cacheOutput(m.Run)
	faults := map[string][]protocol.Fact{}
	for _, c := range failoverChecks {
		groups := slices.DeleteFunc(m.groups(), func(g *config.Group) bool { return c.affects != nil && !c.affects(m, g) })
		if len(c.find(ctx, cached.withGroups(groups...))) == 0 {
			continue // the usual case takes one pass, however many groups there are
		}
		for _, g := range groups {
			for _, found := range c.find(ctx, cached.withGroups(g)) {
				faults[g.Name] = append(faults[g.Name], protocol.Fact{Name: c.name, Unconditional: true, Fault: found.String(), Fix: found.fix})
			}
		}
	}
	return faults
}

// withGroups returns a copy of the machine whose cluster has only these groups.
func (m *Machine) withGroups(groups ...*config.Group) *Machine {
	cluster := *m.Cluster
	cluster.Groups = nil
	for _, g := range groups {
		cluster.Groups = append(cluster.Groups, *g)
	}
	narrowed := *m
	narrowed.Cluster = &cluster
	return &narrowed
}

// runFunc is the type of Machine.Run.
type runFunc = func(ctx context.Context, program string, args ...string) (string, bool)

// cacheOutput returns a runFunc that runs each command line once.
func cacheOutput(run runFunc) runFunc {
	type output struct {
		text string
		ok   bool
	}
	outputs := map[string]output{}
	return func(ctx context.Context, program string, args ...string) (string, bool) {
		line := program + "\x00" + strings.Join(args, "\x00")
		out, known := outputs[line]
		if !known {
			out.text, out.ok = run(ctx, program, args...)
			outputs[line] = out
		}
		return out.text, out.ok
	}
}

// usesNIC reports whether a virtual IP of the group is on a network card. In a tunnel or a namespace, addresses move
// without the cloud's help.
func usesNIC(m *Machine, g *config.Group) bool {
	return slices.ContainsFunc(m.interfacesFor(g.Addresses()), func(i Interface) bool {
		stack := m.deviceStack(i.Name)
		return m.exists("/sys/class/net/" + stack[len(stack)-1] + "/device")
	})
}

// servesDNS reports whether clients ask the group's virtual IP for names.
func servesDNS(m *Machine, g *config.Group) bool {
	return slices.ContainsFunc(services.Endpoints(m.Cluster, g), func(e services.Endpoint) bool { return e.Address.Port() == 53 })
}

// checkFencePeer finds what verify knows to keep DRBD from a promotion while its peer is down.
func checkFencePeer(ctx context.Context, m *Machine) (found []finding) {
	agent := drbd.Agent{Root: m.Root}
	for _, g := range m.groups() {
		for i, r := range g.Resources {
			if r.Agent != "drbddisk" {
				continue
			}
			for _, p := range agent.Diagnose(ctx, agents.NewReview(m.Cluster, g, i)) {
				if p.Code == agents.FailoverRisk {
					found = append(found, finding{headline: p.Headline, fix: "correct the error, then run haven configure verify"})
				}
			}
		}
	}
	return found
}

// hookFacts returns whether the group's start hook can run. That often finishes a failover, as by moving a route.
func hookFacts(g *config.Group) []protocol.Fact {
	command := g.Hooks.Command(config.HookStart)
	if command == nil {
		return nil
	}
	_, reason := process.WhyNotRunnableAs(command[0], g.Hooks.User)
	if reason == "" {
		return []protocol.Fact{{Name: "start hook", Value: "runnable"}}
	}
	return []protocol.Fact{{
		Name: "start hook", Value: "not runnable",
		Fault: "its start hook will fail: " + reason, Fix: "install that executable, as on the group's current node",
	}}
}
