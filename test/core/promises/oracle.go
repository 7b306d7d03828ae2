package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control/health"
	"haven/problem"
	"haven/test/core/simulation"
)

// The six promises. Zero stands for a crash of the core, or a script that cannot be played.
const (
	neverTwice       = 1 + iota // Haven never starts a group that requires quorum or fencing while it runs elsewhere.
	noLostWrite                 // With synchronous replication, no acknowledged write is lost.
	standbyIsNoRisk             // A fault of a standby or of the witness stops no healthy group.
	recovers                    // When the faults have ended, each group runs once, or the status names a command for that.
	okMeansProtected            // When the status says OK, each group survives a power cut of its owner.
	neverWorse                  // A group without data is never down for longer than on a single server, plus one failover for each fault.
)

// patience is how long a group may take to run. It covers a failed fencing with its retry, and the timeouts of all
// resources.
const patience = 2 * time.Minute

// breach is a broken promise.
type breach struct {
	promise int
	at      time.Duration
	text    string
}

func (b *breach) String() string {
	if b.promise == 0 {
		return b.text
	}
	return fmt.Sprintf("promise %d is broken at %s: %s", b.promise, b.at.Round(time.Millisecond), b.text)
}

// oracle judges a world by the promises. It sees only the machines, the writes of clients, and what commands print.
type oracle struct {
	world    *simulation.World
	promised []int // those that the setup gives
	judged   tally
	breach   *breach // the first

	byHand   bool                         // the administrator is starting a resource
	spared   map[string][]config.Resource // by node: what must keep running there, for promise 3
	kept     keptStops
	excepted exceptions
	compared comparison
}

// tally counts how often each promise has been put to the test.
type tally [neverWorse + 1]int

// judge records whether a promise has been kept in one case. The text says how it was broken.
func (o *oracle) judge(promise int, kept bool, format string, args ...any) {
	if !slices.Contains(o.promised, promise) {
		return
	}
	o.judged[promise]++
	if !kept && o.breach == nil {
		o.breach = &breach{promise, o.world.Now(), fmt.Sprintf(format, args...)}
	}
}

// inflict gives a command to the simulator, and to the single server of promise 6.
func (o *oracle) inflict(command string) error {
	o.compared.noteCommand(command)
	return o.world.Do(command)
}

func (o *oracle) hasFailed() bool { return o.breach != nil || o.world.Violation() != nil }

// Starts judges promise 1.
func (o *oracle) Starts(node string, r config.Resource) {
	if o.byHand {
		return
	}
	o.judgeStartOfStopped(node, r)
	for _, g := range o.world.Configuration(node).Groups {
		if g.Requires == config.RequiresNothing || !slices.ContainsFunc(g.Resources, simulation.Instance{Resource: r}.Is) {
			continue
		}
		for _, m := range o.world.Machines() {
			if m.Name != node && !o.excepted.allowsOverlap(node, m.Name) {
				rivals := rivalsOf(r, instancesOf(g, m))
				o.judge(neverTwice, len(rivals) == 0, "%s starts %s/%s while %s runs %v", node, g.Name, r.Name, m.Name, rivals)
			}
		}
	}
}

// rivalsOf names those of a group's instances on one machine that count as running when another machine starts r.
// Storage that the kernel has frozen serves nobody, and an address in front of it matters only to another address. A
// director serves nobody without its address.
func rivalsOf(r config.Resource, instances []simulation.Instance) (names []string) {
	frozen := slices.ContainsFunc(instances, func(i simulation.Instance) bool { return i.Frozen })
	for _, i := range instances {
		isIdle := frozen && (i.Resource.Exclusive || i.Resource.Address && !r.Address)
		if !isIdle && !i.Resource.WithAddress {
			names = append(names, i.Resource.Name)
		}
	}
	return names
}

// Acknowledges judges promise 2.
func (o *oracle) Acknowledges(node, data string, lacking int) {
	lacking = o.excepted.newlyLost(data, lacking)
	if lacking == 0 {
		o.judge(noLostWrite, true, "")
		return
	}
	o.judge(noLostWrite, false, "%s serves %s without %d acknowledged writes", node, data, lacking)
}

// Stops judges promise 3. A reset of the machine stops its resources too.
func (o *oracle) Stops(node string, r config.Resource) {
	if slices.ContainsFunc(o.spared[node], simulation.Instance{Resource: r}.Is) {
		o.judge(standbyIsNoRisk, false, "%s stops on %s", r.Name, node)
	}
}

// spareAllBut demands that the groups on the other machines keep running, whatever happens to one of them.
func (o *oracle) spareAllBut(victim string) {
	o.spared = map[string][]config.Resource{}
	for _, g := range o.groups() {
		owner := o.ownerOf(g)
		units, isHealthy := o.servingUnits(g, owner)
		if owner != "" && owner != victim && isHealthy {
			o.spared[owner] = slices.Concat(o.spared[owner], g.Resources, units)
			o.judge(standbyIsNoRisk, true, "")
		}
	}
}

// crashService ends a service of a spared group. The owner must keep the group's data, and restart the rest.
func (o *oracle) crashService(g config.Group, service string) {
	machines := o.world.Machines()
	i := slices.IndexFunc(machines, func(m simulation.Machine) bool {
		return len(o.spared[m.Name]) > 0 && runsAll(g, instancesOf(g, m)) // the victim may have a stray instance
	})
	if i < 0 {
		return
	}
	owner := machines[i].Name
	spared := o.spared[owner]
	o.spared[owner] = slices.DeleteFunc(slices.Clone(spared), func(r config.Resource) bool {
		return !r.HasData() && slices.ContainsFunc(g.Resources, simulation.Instance{Resource: r}.Is)
	})
	_ = o.inflict(fmt.Sprintf("die %s %s/%s", owner, g.Name, service))
	restarted := o.await(patience, func() bool { return o.ownerOf(g) == owner })
	o.judge(standbyIsNoRisk, restarted, "%s does not restart %s/%s", owner, g.Name, service)
	o.spared[owner] = spared
}

// cutPowerIfOK judges promise 5 by the status of a node. It cuts the power of the machine that runs g.
func (o *oracle) cutPowerIfOK(node string, g config.Group) {
	if !o.saysOK(node) || o.failsStrictly() {
		return
	}
	if owner := o.ownerOf(g); owner != "" {
		_ = o.inflict("crash " + owner)
	}
	survived := o.await(patience, o.allRunOnce)
	o.judge(okMeansProtected, survived, "the status of %s was OK, but after the power cut %s", node, o.describeGroups())
}

// saysOK reports whether `haven status` on a node says OK. An acknowledgement silences the level, so after one the line
// "failover:" of each group must also say that a node can take over.
func (o *oracle) saysOK(node string) bool {
	if !o.machine(node).Answers {
		return false
	}
	s := o.world.Status(node)
	verdict := health.Assess(*s, nil)
	allReady := !slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return !health.Ready(g) })
	return verdict.Level == problem.OK && (len(verdict.Acknowledged) == 0 || allReady)
}

// await lets time pass until a condition holds, and reports whether that happened within the limit.
func (o *oracle) await(limit time.Duration, done func() bool) bool {
	for end := o.world.Now() + limit; !done(); o.world.Run(500 * time.Millisecond) {
		if o.world.Now() >= end || o.hasFailed() {
			return false
		}
	}
	return true
}

// groups returns the groups that the first answering node has in force.
func (o *oracle) groups() []config.Group {
	if nodes := o.consoles(); len(nodes) > 0 {
		return o.world.Configuration(nodes[0]).Groups
	}
	return o.world.File().Groups
}

// consoles returns the nodes whose daemons answer commands. A witness knows too little for most commands.
func (o *oracle) consoles() (nodes []string) {
	for _, m := range o.world.Machines() {
		if n, isMember := o.world.File().Node(m.Name); isMember && m.Answers && !n.Witness {
			nodes = append(nodes, m.Name)
		}
	}
	return nodes
}

func (o *oracle) machine(name string) simulation.Machine {
	for _, m := range o.world.Machines() {
		if m.Name == name {
			return m
		}
	}
	return simulation.Machine{}
}

// instancesOf returns what a machine has of a group.
func instancesOf(g config.Group, m simulation.Machine) []simulation.Instance {
	return slices.DeleteFunc(slices.Clone(m.Instances), func(i simulation.Instance) bool { return !slices.ContainsFunc(g.Resources, i.Is) })
}

func isBusy(i simulation.Instance) bool { return i.Busy }

// runsAll reports whether the instances of a group on one machine are complete, and none is starting or stopping.
func runsAll(g config.Group, instances []simulation.Instance) bool {
	return len(instances) == len(g.Resources) && !slices.ContainsFunc(instances, isBusy)
}

// ownerOf returns the machine that runs exactly the wanted part of a group, provided that no other machine has any of it.
func (o *oracle) ownerOf(g config.Group) (owner string) {
	wanted := o.wantedPart(g)
	for _, m := range o.world.Machines() {
		instances := instancesOf(g, m)
		if len(instances) == 0 {
			continue
		}
		if owner != "" || !runsAll(wanted, instances) || !runsAll(wanted, instancesOf(wanted, m)) {
			return ""
		}
		owner = m.Name
	}
	return owner
}

func (o *oracle) allRunOnce() bool {
	return !slices.ContainsFunc(o.groups(), func(g config.Group) bool { return o.ownerOf(g) == "" }) && o.describeUnserved() == ""
}

// allAreUndisturbed reports whether the daemons of all members answer, and nothing has a fault.
func (o *oracle) allAreUndisturbed() bool {
	return !slices.ContainsFunc(o.world.File().Nodes, func(n config.Node) bool { return !o.machine(n.Name).Undisturbed })
}

// describeGroups says where the first group is that does not run exactly once.
func (o *oracle) describeGroups() string {
	for _, g := range o.groups() {
		if o.ownerOf(g) != "" {
			continue
		}
		text := g.Name + " does not run exactly once"
		for _, m := range o.world.Machines() {
			if count := len(instancesOf(g, m)); count > 0 {
				text += fmt.Sprintf("; %s has %d of its %d resources", m.Name, count, len(g.Resources))
			}
		}
		return text
	}
	return cmp.Or(o.describeUnserved(), "the groups do not keep running")
}
