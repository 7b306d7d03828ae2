package doctor

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"haven/agents/ipvs/director"
	"haven/agents/systemd"
	healthchecks "haven/checks"
	"haven/checks/needs"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
	"haven/resources"
)

// trial is a health check, and what its failure would mean.
type trial struct {
	name    string                // for messages: "check web"
	targets []healthchecks.Target // the trial fails if all targets fail
	level   problem.Level
	impact  string
}

// TryChecks runs each health check of this node once, as the daemon would, and keeps the failures for Diagnose.
// It runs no hook, and no script that appears to stop the old cluster manager.
func (m *Machine) TryChecks(ctx context.Context, programs process.Runner) {
	trials := slices.DeleteFunc(m.trials(), m.mayStopOldManager)
	options := healthchecks.Options{Programs: programs, Types: needs.NodeTypes(new(systemd.Units).Active), Eager: true}
	failures := make([]string, len(trials))
	var running sync.WaitGroup
	for i, t := range trials {
		running.Go(func() { failures[i] = probeOnce(ctx, options, t.targets) })
	}
	running.Wait()

	for i, t := range trials {
		if failures[i] != "" {
			m.failedChecks = append(m.failedChecks, problem.Problem{Headline: t.name + " fails", Cause: failures[i], Level: t.level, Impact: t.impact,
				Fix: "fix the service or the script; if the check is not needed, remove it from haven.toml on all nodes"})
		}
	}
}

// checkTrials reports the results of TryChecks, and checks that cannot pass after the migration.
func checkTrials(_ context.Context, m *Machine) []problem.Problem {
	found := slices.Clone(m.failedChecks)
	if m.Cluster == nil || m.Replaces == "" {
		return found
	}
	for _, c := range m.Cluster.ChecksOn(m.Node) {
		if filepath.Base(unitOf(c.Subject)) == m.Replaces || filepath.Base(c.Subject) == m.Replaces+".pid" {
			found = append(found, problem.Problem{Headline: fmt.Sprintf("check %s monitors %s", c.Name, m.Replaces), Level: problem.Crit,
				Impact: "the check will fail on all nodes after the migration", Fix: "remove the check from haven.toml on all nodes"})
		}
	}
	return found
}

// serves reports whether this node has a virtual IP of the group. A group without any is assumed to be on its first node.
func (m *Machine) serves(g *config.Group) bool {
	addresses := g.Addresses()
	if len(addresses) == 0 {
		return g.Nodes[0] == m.Node
	}
	return len(m.interfacesWith(addresses)) > 0
}

// trials returns the health checks to try on this node.
func (m *Machine) trials() (all []trial) {
	if m.Cluster == nil {
		return nil
	}
	for _, c := range m.Cluster.ChecksOn(m.Node) {
		if c.Type == config.CheckReplica { // this type of check needs the cluster's status
			continue
		}
		level, impact := m.impactOfCheck(c.Name)
		all = append(all, trial{"check " + c.Name, []healthchecks.Target{needs.Target(c)}, level, impact})
	}
	for _, g := range m.groups() {
		if m.serves(g) {
			all = append(all, m.ownerTrials(g)...)
		}
	}
	return all
}

// impactOfCheck says what follows if a check fails on this node. Only a strict check on the owner takes a service down:
// on a standby, the service that the check monitors is often stopped.
func (m *Machine) impactOfCheck(name string) (problem.Level, string) {
	impact := "this node is a standby, and is avoided in a failover; that is normal if the service is stopped here"
	for _, g := range m.groups() {
		at := slices.IndexFunc(g.Needs, func(n config.Need) bool { return n.Check == name })
		switch {
		case at < 0:
		case g.Needs[at].Strict && m.serves(g):
			return problem.Crit, "the check is strict, so Haven would stop " + g.Name + ", which this node is serving"
		case m.serves(g):
			impact = "Haven may move " + g.Name + " to a node where the check passes"
		case g.Needs[at].Strict:
			impact = g.Name + " cannot fail over to this node until the check passes"
		}
	}
	return problem.Warn, impact
}

// ownerTrials returns the checks of a running group's resources and real servers.
func (m *Machine) ownerTrials(g *config.Group) (all []trial) {
	for i, r := range g.Resources {
		if r.Check != nil {
			target := resources.CheckTarget(protocol.Operation{Resource: r, Earlier: g.Resources[:i]})
			all = append(all, trial{"the check of " + r.Name, []healthchecks.Target{target}, problem.Crit,
				"Haven would restart or move " + g.Name + ", which this node is serving"})
		}
	}
	for _, d := range m.Directors[g.Name] {
		for _, v := range d.Virtual {
			t := trial{name: "the check of every real server of " + v.String(), level: problem.Crit,
				impact: "Haven would remove all of them from the IPVS table"}
			for _, s := range d.Servers {
				t.targets = append(t.targets, director.Target(d, s, v))
			}
			all = append(all, t)
		}
	}
	return all
}

// mayStopOldManager reports whether a trial may stop a cluster manager. Without a daemon, standby --or does too.
func (m *Machine) mayStopOldManager(t trial) bool {
	for _, target := range t.targets {
		c := command{argv: target.Check.Command}
		for manager := range managerUse {
			if len(c.argv) > 0 && len(m.linesOnManager(c, manager)) > 0 {
				return true
			}
		}
	}
	return false
}

// probeOnce probes the targets. It returns "" if there is none or one passes, and otherwise the reason of a failure.
func probeOnce(ctx context.Context, options healthchecks.Options, targets []healthchecks.Target) (failure string) {
	const margin = 5 * time.Second // for starting and killing a program
	var limit time.Duration
	pending := map[string]bool{}
	for i := range targets {
		c := &targets[i].Check
		c.Fall = 1
		c.Interval = 24 * time.Hour
		limit = max(limit, time.Duration(c.Retry+1)*(c.Timeout+c.RetryDelay))
		pending[targets[i].Key()] = true
	}
	ctx, cancel := context.WithTimeout(ctx, limit+margin)
	defer cancel()

	results := make(chan healthchecks.Health)
	options.Changed = func(_ string, h healthchecks.Health) {
		select {
		case results <- h:
		case <-ctx.Done():
		}
	}
	engine := healthchecks.New(options)
	defer engine.Close()
	engine.Set(targets)

	passed := false
	for range len(pending) {
		select {
		case h := <-results:
			passed = passed || h.Up
			failure = cmp.Or(failure, h.Reason)
		case <-ctx.Done():
			failure = cmp.Or(failure, "the check could not be run")
		}
	}
	if passed {
		return ""
	}
	return failure
}
