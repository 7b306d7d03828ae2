package main

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/test/core/simulation"
)

// Work by hand. Whether a step is within the assumptions of the promises depends on the state of the machines, which
// nobody knows when a script is drawn. So the administrator looks first, and leaves out a step that is not.

// noticeTime is how long a daemon takes to find a resource that was started by hand: a monitor interval and a probe.
const noticeTime = 12 * time.Second

// stopByHand stops the last count resources that a machine has of a group, in reverse order.
func (p *player) stopByHand(g config.Group, node string, count int) {
	instances := instancesOf(g, p.machine(node))
	if slices.ContainsFunc(instances, func(i simulation.Instance) bool { return i.Busy || i.Frozen }) {
		return // the command would hang
	}
	for _, r := range slices.Backward(g.Resources) {
		if count > 0 && hasInstance(instances, r) {
			count--
			p.do(fmt.Sprintf("die %s %s/%s silently", node, g.Name, r.Name))
		}
	}
}

// startByHand starts the first count resources of a group on a machine.
func (p *player) startByHand(g config.Group, node string, count int) {
	if !p.mayStartOn(g, node) || p.isActiveElsewhere(g, node) {
		return
	}
	p.byHand = true
	defer func() { p.byHand = false }()
	for _, r := range g.Resources[:min(count, len(g.Resources))] {
		if hasInstance(instancesOf(g, p.machine(node)), r) {
			continue
		}
		promotesReplica := r.Replication != "" && !p.showsServer(g, node, isPrimary)
		if !p.world.MayPromote(node, r) || promotesReplica && !p.mayPromoteReplica(g, node) {
			return
		}
		p.do(fmt.Sprintf("foreign %s %s %s again", node, g.Name, r.Name))
		p.startsByHand++
		if !p.hasEnteredMaintenance(g, node) {
			p.unnoticedUntil = p.world.Now() + noticeTime
		}
		if promotesReplica {
			// The new writes are on one machine only, so no cluster manager could protect them before it knows of them.
			p.byHand = false
			p.await(patience, func() bool { return p.showsServer(g, node, isPrimary) })
			return
		}
	}
}

// forceByHand starts the first resource of a group on a machine, whether or not another machine has it.
func (p *player) forceByHand(g config.Group, node string) {
	p.byHand = true
	defer func() { p.byHand = false }()
	p.do(fmt.Sprintf("foreign %s %s %s again", node, g.Name, g.Resources[0].Name))
	p.startsByHand++
}

// moveByHand stops a group wherever it runs, and starts its first count resources on the next node.
func (p *player) moveByHand(g config.Group, count int) {
	for i, from := range g.Nodes {
		to := g.Nodes[(i+1)%len(g.Nodes)]
		if len(instancesOf(g, p.machine(from))) > 0 && p.mayStartOn(g, to) {
			p.stopByHand(g, from, len(g.Resources))
			p.startByHand(g, to, count)
			return
		}
	}
}

func hasInstance(instances []simulation.Instance, r config.Resource) bool {
	return slices.ContainsFunc(instances, func(i simulation.Instance) bool { return i.Is(r) })
}

// mayStartOn reports whether Haven can see a machine, or else has been told to expect work by hand there.
func (p *player) mayStartOn(g config.Group, node string) bool {
	m := p.machine(node)
	if !m.Powered || !slices.Contains(g.Nodes, node) || slices.ContainsFunc(instancesOf(g, m), isBusy) {
		return false
	}
	return p.hasEnteredMaintenance(g, node) || m.Undisturbed && p.isOnline(node)
}

// mayPromoteReplica reports whether a database's replica is in sync, its group is in maintenance on all nodes, and the
// cluster can take note of the promotion.
func (p *player) mayPromoteReplica(g config.Group, node string) bool {
	machines := p.world.Machines()
	undisturbed := slices.DeleteFunc(slices.Clone(machines), func(m simulation.Machine) bool { return !m.Undisturbed })
	isSeen := p.machine(node).Undisturbed && p.isOnline(node) && 2*len(undisturbed) > len(machines)
	isManagedOn := func(node string) bool { return !p.hasEnteredMaintenance(g, node) }
	return isSeen && !slices.ContainsFunc(g.Nodes, isManagedOn) && p.showsServer(g, node, isInSync)
}

// showsServer reports whether `haven database` says something of a node's server, on all nodes that answer.
func (p *player) showsServer(g config.Group, node string, says func(*api.DatabaseStatus, string) bool) bool {
	consoles := p.consoles()
	return len(consoles) > 0 && !slices.ContainsFunc(consoles, func(console string) bool {
		shown, _ := p.world.Status(console).FindGroup(g.Name)
		return shown.Database == nil || !says(shown.Database, node)
	})
}

func isPrimary(d *api.DatabaseStatus, node string) bool { return d.Primary == node }

func isInSync(d *api.DatabaseStatus, node string) bool {
	return slices.ContainsFunc(d.Servers, func(s api.DatabaseServer) bool { return s.Node == node && s.InSync })
}

// isOnline reports whether the status on all nodes shows a node as a working member.
func (p *player) isOnline(node string) bool {
	return !slices.ContainsFunc(p.consoles(), func(console string) bool {
		s := p.world.Status(console)
		n, _ := s.FindNode(node)
		return !s.Quorum || !n.IsPresent()
	})
}

// hasEnteredMaintenance reports whether the status on a node shows that it leaves a group alone, or did so just before
// its daemon was stopped. That does not count once the cluster has ended the maintenance: a node that was fenced and has
// booted without contact still shows it, and no cluster manager could see a start there.
func (p *player) hasEnteredMaintenance(g config.Group, node string) bool {
	showsMaintenance := func(s *api.Status) bool {
		return s != nil && slices.ContainsFunc(s.Groups, func(shown api.GroupStatus) bool {
			return shown.Name == g.Name && (shown.Unmanaged || s.InMaintenance(shown, node))
		})
	}
	own := p.newestStatus(node)
	hasEnded := slices.ContainsFunc(slices.Concat(g.Nodes, p.consoles()), func(other string) bool {
		s := p.newestStatus(other)
		isNewer := p.machine(other).Answers || own != nil && !own.Quorum
		return s != nil && s.Quorum && isNewer && !showsMaintenance(s)
	})
	return showsMaintenance(own) && !hasEnded
}

// newestStatus returns what the status on a node says, or has said just before the node's fault. It may be nil.
func (p *player) newestStatus(node string) *api.Status {
	if p.machine(node).Answers {
		return p.world.Status(node)
	}
	return p.lastStatus[node]
}

// isActiveElsewhere reports whether another machine runs any of a group, or says that it is starting the group.
func (p *player) isActiveElsewhere(g config.Group, node string) bool {
	return slices.ContainsFunc(p.world.Machines(), func(m simulation.Machine) bool {
		if m.Name == node {
			return false
		}
		isStarting := func(shown api.GroupStatus) bool {
			waits := shown.HasReason(placement.ReasonWaitingStop) || shown.HasReason(placement.ReasonWaitingFencing)
			return shown.Name == g.Name && shown.Owner == m.Name && (shown.State == api.GroupStarting || waits)
		}
		return len(instancesOf(g, m)) > 0 || m.Answers && slices.ContainsFunc(p.world.Status(m.Name).Groups, isStarting)
	})
}

// beforeFault keeps a fault within the assumptions about work by hand. Outside maintenance, a probe must get the chance
// to find what was started. Unless the groups require fencing, the node must also stay in contact until then.
func (p *player) beforeFault(verb, node string) {
	requiresFencing := p.world.File().Groups[0].Requires == config.RequiresFencing
	if left := p.unnoticedUntil - p.world.Now(); left > 0 && (verb == "fail" || !requiresFencing) {
		p.do("run " + left.String())
	}
	switch {
	case verb == "crash":
		delete(p.lastStatus, node)
	case p.machine(node).Answers:
		p.lastStatus[node] = p.world.Status(node)
	}
}
