package simulation

import (
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// This file is the view of somebody who stands beside the machines: what runs on them, what their clients are told,
// and what commands print. It shows nothing that a core keeps to itself, and nothing that the invariants record.

// Observer is told what happens on the machines. Its methods may read the world, but must not change it.
type Observer interface {
	// Starts is called when a start begins to act on a machine, and again when the resource runs.
	Starts(node string, r config.Resource)
	// Stops is called when a resource ceases to run, for whatever reason.
	Stops(node string, r config.Resource)
	// Acknowledges is called when a node acknowledges a write to a volume or a database. lacking is the number of
	// writes that were acknowledged earlier, and that the node does not have.
	Acknowledges(node, data string, lacking int)
	// Passes is called about ten times a second, with the time since the previous call.
	Passes(d time.Duration)
}

// Machine is the state of a node's hardware and processes.
type Machine struct {
	Name    string
	Powered bool
	// Clone is true for the copy of a node, whose Name is NODE-twin.
	Clone bool
	// Answers is true if its daemon runs, and is not paused.
	Answers bool
	// Undisturbed is true if the daemon answers and is not leaving, and neither the machine nor the network has a fault.
	Undisturbed bool
	// IsBetweenDaemons is true if systemd has ended its daemon for a restart, and the next one has yet to start.
	IsBetweenDaemons bool
	// Reachable is true if the machine is on, is not paused, and has a carrier.
	Reachable bool
	Instances []Instance
	Services  []Service
}

// Service is a service that should run on all nodes, on one machine.
type Service struct {
	Name, Unit string
	Active     bool // its unit is active
	Answers    bool // it serves its clients
	Fails      bool // a fault keeps it from doing so, which no start would end
}

// Instance is a resource that runs on a machine, or that an agent is starting or stopping there.
type Instance struct {
	Resource config.Resource
	// Busy is true while an agent starts or stops the resource.
	Busy bool
	// Works is true if the resource runs, and would serve a client.
	Works bool
	// Frozen is true for a DRBD Primary that has lost its peer, and whose kernel lets no write through.
	Frozen bool
}

// Is reports whether a resource of a configuration describes the instance, under whatever name.
func (i Instance) Is(r config.Resource) bool { return sameDefinition(i.Resource, r) }

// UnitResource returns the resource by which an Observer is told that the unit of a service for all nodes stops. It is not
// told of a power cut.
func UnitResource(unit string) config.Resource {
	return config.Resource{Name: unit, Agent: unit, Everywhere: true}
}

// Machines returns the state of all machines.
func (w *World) Machines() []Machine {
	machines := make([]Machine, 0, len(w.nodes))
	for _, n := range w.machines() {
		m := Machine{Name: n.name, Powered: n.powered, Clone: n.original != nil, Answers: n.responsive()}
		m.Undisturbed = m.Answers && !n.daemon.leaving && !n.hasAnyFault() && n.disk.extraLatency == 0 && !w.net.faulty()
		m.IsBetweenDaemons = n.powered && n.daemon == nil && n.restartedInBoot == n.boots
		m.Reachable = n.powered && !n.suspended && !n.isUnplugged()
		for _, r := range n.resources {
			if r.present() {
				isBusy := r.op != nil || r.stuck != nil
				m.Instances = append(m.Instances, Instance{Resource: r.def, Busy: isBusy, Works: r.works(), Frozen: r.isFrozen()})
			}
		}
		m.Services = n.services()
		machines = append(machines, m)
	}
	return machines
}

func (r *resource) works() bool {
	t := r.faults()
	return r.state == stateRunning && !r.hung && !t.upgrading && !t.restarting
}

// HasFault reports whether a fault is in force on a machine for one of these resources of a group.
func (w *World) HasFault(node string, g config.Group) bool {
	n := w.byName[node]
	hasFault := func(r config.Resource) bool {
		faults := *n.faultsOf(w.identityOf(g.Name + "/" + r.Name))
		faults.installing = false
		return faults.anyButNoStatus()
	}
	return n.hang != nil || n.pingFails || slices.ContainsFunc(g.Resources, hasFault)
}

// CanDecide reports whether one of a group's nodes is in a position to start it without breaking the first promise: it
// belongs to a working majority or is one of a pair, and can learn that the group runs on no silent node.
func (w *World) CanDecide(g config.Group) bool {
	isSlow := func(n *node) bool { return n.disk.extraLatency > 0 || n.hang != nil }
	if w.net.isUnreliable() || slices.ContainsFunc(w.nodes, isSlow) {
		return false
	}
	return slices.ContainsFunc(w.nodes, func(n *node) bool {
		return slices.Contains(g.Nodes, n.name) && n.isHealthy() && n.mayDecide(&g) && n.canOutlastOthers(&g)
	})
}

// sampleInterval is the time between two calls of Observer.Passes.
const sampleInterval = 100 * time.Millisecond

// observeTime tells the observer that nothing changes until the given time.
func (w *World) observeTime(until time.Duration) {
	if passed := until - w.observedAt; w.opts.Observer != nil && passed >= sampleInterval {
		w.observedAt = until
		w.opts.Observer.Passes(passed)
	}
}

func (r *resource) isFrozen() bool {
	c := r.volumeCopy()
	return c != nil && (c.frozen() || c.primary && c.connected && !c.v.replicating())
}

// Configuration returns what `haven configure show` prints on a node, or has last printed. Callers must not change it.
func (w *World) Configuration(node string) *config.Cluster { return w.byName[node].lastConfig() }

// File returns the operator's newest file. Callers must not change it.
func (w *World) File() *config.Cluster { return &w.file }

// MayPromote reports whether a node's replica of a volume or database has all acknowledged writes, and would obey a
// command to become the primary. It is true for a resource that is not replicated.
func (w *World) MayPromote(node string, r config.Resource) bool {
	n := w.byName[node]
	if c := n.copyOf(r); c != nil {
		return c.v.inSync() && !c.peer.primary && c.data.countMissing(&c.v.toldClients) == 0
	}
	if db := w.database(r); db != nil {
		s := db.serverOn(n)
		return s.responsive() && s.history.countMissing(db.toldClients) == 0
	}
	return true
}

// isEnforced reports whether a broken rule ends the run. An observer replaces the invariants, and with them the
// checks of the contract, some of which read what the invariants record.
func (w *World) isEnforced(rule string) bool {
	if w.opts.Observer != nil && (strings.HasPrefix(rule, "I") || rule == "contract") {
		return false
	}
	return !slices.Contains(w.opts.Ignore, rule)
}

// observeState tells the observer that a resource has begun or ceased to run.
func (r *resource) observeState() {
	switch observer := r.n.w.opts.Observer; {
	case observer == nil:
	case r.state == stateRunning:
		observer.Starts(r.n.name, r.def)
	default:
		observer.Stops(r.n.name, r.def)
	}
}

// observeStart tells the observer that an agent begins a start. The promotion of a volume does nothing until the kernel
// agrees, and neither does a start that finds the resource running, or its address in use.
func (o *operation) observeStart() {
	acts := o.r.state == stateStopped && o.r.volumeCopy() == nil && o.outcome != api.AddressInUse
	if observer := o.n.w.opts.Observer; observer != nil && acts {
		observer.Starts(o.n.name, o.r.def)
	}
}

// observeWrite tells the observer that the copy's node acknowledges the newest write. It reads from disk.
func (c *volumeCopy) observeWrite(disk *volumeCopy) {
	v := c.v
	if observer := v.w.opts.Observer; observer != nil {
		observer.Acknowledges(c.n.name, v.name, disk.data.countMissing(&v.toldClients))
		v.toldClients.add(v.lastWrite)
	}
}

// observeWrites tells the observer that the server acknowledges its writes up to s.confirmed.
func (s *server) observeWrites() {
	db := s.db
	observer := db.w.opts.Observer
	if observer == nil || s.history.commonPrefix(db.toldClients) >= s.confirmed {
		return // a later primary has these writes, and has acknowledged newer ones
	}
	observer.Acknowledges(s.n.name, db.group, int(s.history.countMissing(db.toldClients)))
	db.toldClients.setPrefix(s.history, s.confirmed)
}
