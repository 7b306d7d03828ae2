package main

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/test/core/simulation"
)

// Promise 6 compares a group without data with the same service on a single server. That server has the faults of the
// machine that has served the group last. While it would be up and the group is down, the group uses up an allowance, to
// which each fault adds one failover. Haven's own work adds nothing.

// comparison is the account of all groups since the last command quiet.
type comparison struct {
	isOpen bool // the groups have started, so the account is kept
	faults int  // including the administrator's requests, which a single server would carry out by a restart
	// extra is what slow and hanging operations add to the failovers.
	extra time.Duration
	// mayNeedStart means that a single server would have had to start its services since then.
	mayNeedStart bool
	// unitsMayNeedStart is the same for the services that run on all nodes.
	unitsMayNeedStart bool
	groups            map[string]*downtime
}

// downtime is the account of one group.
type downtime struct {
	home string // the machine that has served the group last
	used time.Duration
	// lackedNode means that the cluster has lacked one of the group's nodes during this outage; see hasLostLastInstance.
	lackedNode bool
}

var (
	// costsNothing matches Haven's own work, the passing of time, the end of a fault, and what only a later command applies.
	costsNothing = regexp.MustCompile(`^(restartdaemon|run|wait|rehearse|rotate|apply|timing|group|check|wallclock|firewall|relay|norelay|` +
		`heal|plug|restart|repair|freespace|freedisk|endfaults)\b|^(unit|service) .* (ok|works|fail-start|masked|unanswered)$|installing$`)
	// leavesServicesRunning matches the faults that a single server survives without a start.
	leavesServicesRunning = regexp.MustCompile(`^(cut|unplug|loss|duplicate|delay|kill|pause|migrate|service)\b`)
	endsUnits             = regexp.MustCompile(`^(unit|crash|boot|order|reboot)\b`)
	durationInCommand     = regexp.MustCompile(`=(\d[\w.]*)`)
)

// noteCommand adds a command of the simulator to the account.
func (c *comparison) noteCommand(command string) {
	if costsNothing.MatchString(command) {
		return
	}
	c.faults++
	c.mayNeedStart = c.mayNeedStart || !leavesServicesRunning.MatchString(command)
	c.unitsMayNeedStart = c.unitsMayNeedStart || endsUnits.MatchString(command)
	if strings.Contains(command, "hang-") {
		c.extra += hangTime
	}
	if found := durationInCommand.FindStringSubmatch(command); found != nil {
		slow, _ := time.ParseDuration(found[1])
		c.extra += slow
	}
}

const (
	// hangTime covers the timeouts of a start and a stop, and the time for which an operation cannot be killed.
	hangTime = 90 * time.Second
	// operationsTime covers the monitor that finds a fault, and the stops and starts of a group.
	operationsTime = 5 * time.Second
	// proofTime covers the wait for a watchdog, or for a fence device with one retry.
	proofTime = 30 * time.Second
)

// failoverTime returns the allowance for one fault: the silence, an election, the end of the lease, the operations and the
// proof that the group requires. A group that fails back makes two moves for a fault.
func failoverTime(c *config.Cluster, g config.Group) time.Duration {
	allowed := 3*c.Deadtime + operationsTime
	if g.Requires != config.RequiresNothing || c.UsesTwoNodeFencing() {
		allowed += proofTime
	}
	if g.AutoFailback || g.MoveByWeight {
		allowed += operationsTime
	}
	return allowed
}

// beginComparison opens a new account, in which no fault has happened yet.
func (p *player) beginComparison() {
	p.compared = comparison{isOpen: true, groups: map[string]*downtime{}}
}

// Passes judges promise 6.
func (p *player) Passes(d time.Duration) {
	c := &p.compared
	if !c.isOpen || !slices.Contains(p.promised, neverWorse) {
		return
	}
	var machines []simulation.Machine
	for _, g := range p.world.File().Groups {
		if slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.HasData() }) {
			continue
		}
		if machines == nil {
			machines = p.world.Machines()
		}
		p.compare(servingPart(g), machines, d)
	}
}

// servingPart returns a group without its helpers: the resources after the last virtual IP of a group whose clients are
// served by services on all nodes.
func servingPart(g config.Group) config.Group {
	for i, r := range slices.Backward(g.Resources) {
		if r.Address && len(g.Everywhere) > 0 {
			g.Resources = g.Resources[:i+1]
			break
		}
	}
	return g
}

// compare judges a time for which the machines have been in the given state. A group counts from when it has first served.
func (p *player) compare(g config.Group, machines []simulation.Machine, d time.Duration) {
	c := &p.compared
	if i := slices.IndexFunc(machines, func(m simulation.Machine) bool { return serves(m, g) }); i >= 0 {
		if c.groups[g.Name] == nil {
			c.groups[g.Name] = &downtime{}
			p.judge(neverWorse, true, "")
		}
		c.groups[g.Name].home = machines[i].Name
		c.groups[g.Name].lackedNode = false
		return
	}
	account := c.groups[g.Name]
	if account == nil {
		return
	}
	if c.faults > 0 {
		if p.hasLostLastInstance(g, account) || p.isSingleServerDown(g, account.home, machines) || p.isExcepted(g, account.home) {
			return
		}
	}
	account.used += d
	allowed := time.Duration(c.faults)*failoverTime(p.world.File(), g) + c.extra
	if account.used > allowed {
		p.judge(neverWorse, false, "%s has been down for %v longer than on a single server, and %d faults allow %v",
			g.Name, account.used.Round(100*time.Millisecond), c.faults, allowed)
	}
}

// serves reports whether a machine answers the clients of a group.
func serves(m simulation.Machine, g config.Group) bool {
	working := slices.DeleteFunc(instancesOf(g, m), func(i simulation.Instance) bool { return !i.Works })
	return m.Reachable && len(working) == len(g.Resources) && !hasSilentService(m, g)
}

func hasSilentService(m simulation.Machine, g config.Group) bool {
	return slices.ContainsFunc(m.Services, func(s simulation.Service) bool { return slices.Contains(g.Everywhere, s.Name) && !s.Answers })
}

// isSingleServerDown reports whether the single server would be down too. A fault that keeps a service from starting
// counts on any machine, because it may be the one that the group has failed over to.
func (p *player) isSingleServerDown(g config.Group, home string, machines []simulation.Machine) bool {
	for _, m := range machines {
		failsAtHome := func(s simulation.Service) bool { return m.Name == home && s.Fails }
		switch {
		case m.Clone, !slices.Contains(g.Nodes, m.Name):
		case m.Name == home && !m.Reachable, slices.ContainsFunc(m.Services, failsAtHome):
			return true
		case p.world.HasFault(m.Name, g):
			return true
		case p.compared.unitsMayNeedStart && m.Powered && hasSilentService(m, g):
			return true
		}
	}
	return false
}

// isExcepted reports whether the group may be down although the single server is not; see docs/promises.md.
func (p *player) isExcepted(g config.Group, home string) bool {
	if p.compared.mayNeedStart && p.machine(home).IsBetweenDaemons {
		return true
	}
	needsMajority := !g.HasNoRival() || p.compared.mayNeedStart
	if needsMajority && !p.world.CanDecide(g) {
		return true
	}
	return slices.ContainsFunc(p.consoles(), func(node string) bool { return p.awaitsAdministrator(p.world.Status(node), g) })
}

// hasLostLastInstance reports whether a service that runs on all nodes has ceased to answer on the last node that the
// cluster had, and has answered on none of its nodes since. The restart of that instance is like that of a service on one
// node, and may meet a fault that keeps the unit from starting.
func (p *player) hasLostLastInstance(g config.Group, account *downtime) bool {
	if len(g.Everywhere) == 0 {
		return false
	}
	answers := func(node string) bool { return !hasSilentService(p.machine(node), g) }
	for _, console := range p.consoles() {
		s := p.world.Status(console)
		present := slices.DeleteFunc(slices.Clone(g.Nodes), func(node string) bool {
			shown, _ := s.FindNode(node)
			return !shown.IsPresent()
		})
		if s.Quorum && len(present) > 0 && !slices.ContainsFunc(present, answers) {
			account.lackedNode = account.lackedNode || len(present) < len(g.Nodes)
			return account.lackedNode
		}
	}
	return false
}

// awaitsAdministrator reports whether a status shows that the administrator keeps a group down, or that only the
// administrator can supply the proof of a stop.
func (p *player) awaitsAdministrator(s *api.Status, g config.Group) bool {
	shown, exists := s.FindGroup(g.Name)
	if !exists || shown.State == api.GroupBlocked || !shown.ShouldRun() || len(shown.ResourceStops) > 0 {
		return true
	}
	return len(p.overridesIn(s)) > 0
}
