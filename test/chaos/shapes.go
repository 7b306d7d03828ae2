package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"haven/config"
	"haven/test/chaos/draft"
)

// shape is the kind of a cluster.
type shape struct {
	name     string
	nodes    int // that run groups
	witness  bool
	twoNode  string // the policy of two nodes without a witness; empty: the default
	fencing  bool   // a fence device for every node
	watchdog bool   // a watchdog on every node
	// grows is set if the cluster begins with `haven init`, on one of three machines. Otherwise all members start from
	// the same file.
	grows bool
}

func (s shape) members() int {
	if s.witness {
		return s.nodes + 1
	}
	return s.nodes
}

func (s shape) machines() int {
	if s.grows {
		return 3
	}
	return s.members()
}

// protectedShapes have every kind of protection against two owners. They alternate, so that a short run has them all.
var protectedShapes = []shape{
	{name: "three nodes", nodes: 3},
	{name: "two nodes, takeover", nodes: 2, twoNode: "takeover"},
	{name: "two nodes and a witness, fencing", nodes: 2, witness: true, fencing: true},
	{name: "three nodes, watchdogs", nodes: 3, watchdog: true},
	{name: "two nodes, fencing", nodes: 2, twoNode: "fence", fencing: true},
	{name: "two nodes and a witness", nodes: 2, witness: true},
	{name: "three nodes, fencing", nodes: 3, fencing: true},
	{name: "two nodes and a witness, watchdogs", nodes: 2, witness: true, watchdog: true},
}

// storageShapes are those in which all promises hold.
var storageShapes = []shape{
	{name: "two nodes and a witness, watchdogs", nodes: 2, witness: true, watchdog: true},
	{name: "three nodes, fencing", nodes: 3, fencing: true},
	{name: "two nodes, fencing", nodes: 2, twoNode: "fence", fencing: true},
	{name: "two nodes and a witness, fencing", nodes: 2, witness: true, fencing: true},
	{name: "three nodes, watchdogs", nodes: 3, watchdog: true},
}

var growingShapes = []shape{
	{name: "three nodes", nodes: 3, grows: true},
	{name: "two nodes", nodes: 2, grows: true},
	{name: "two nodes and a witness", nodes: 2, witness: true, grows: true},
}

// newFile returns a configuration without groups, whose members have that many links.
func (s shape) newFile(links int) *draft.File {
	f := &draft.File{
		TwoNode: s.twoNode, Fencing: s.fencing, Watchdog: s.watchdog, Options: map[draft.Group]draft.Options{}}
	for i := range s.members() {
		n := config.Node{Name: fmt.Sprint("n", i+1), Witness: i == s.nodes}
		for link := range links {
			n.Addresses = append(n.Addresses, fmt.Sprintf("10.77.%d.%d", link+1, 11+i))
		}
		f.Nodes = append(f.Nodes, n)
	}
	return f
}

// shortTimings are for clusters that get many faults. Shorter ones are hard to meet on a busy machine, and longer ones
// make the run slow.
var shortTimings = []config.Timing{
	{Keepalive: 100 * time.Millisecond, Deadtime: 600 * time.Millisecond},
	{Keepalive: 200 * time.Millisecond, Deadtime: 1500 * time.Millisecond},
	{Keepalive: 500 * time.Millisecond, Deadtime: 2 * time.Second},
}

// guest is the group that comes and goes while the others get faults and orders.
const guest draft.Group = 4

// configureForFaults draws up to three groups and the guest, each with up to eight addresses and three units.
func configureForFaults(random *rand.Rand, s shape) *draft.File {
	f := s.newFile(1 + random.IntN(2))
	f.Timing = pick(random, shortTimings)
	f.Initdead = 5 * time.Second
	f.QuickUnits = true

	requirements := []string{"nothing"}
	if s.twoNode == "" {
		requirements = append(requirements, "quorum")
	}
	if s.watchdog {
		requirements = append(requirements, "quorum", "quorum")
	}
	if s.fencing {
		requirements = append(requirements, "fencing", "fencing")
	}
	for g := draft.Group(1); g <= guest; g++ {
		options := draft.Options{Requires: pick(random, requirements), Failback: random.IntN(4) == 0}
		for i := range 1 + random.IntN(2)*(1+random.IntN(7)) {
			options.Resources = append(options.Resources, g.Address(i).String())
		}
		for i := range random.IntN(4) {
			options.Resources = append(options.Resources, g.Unit(i+1))
		}
		f.Options[g] = options
	}
	for _, g := range draft.Groups[:1+random.IntN(3)] {
		f.Add(g, pick(random, f.EligibleNodes()))
	}
	return f
}

// configureForLife gives each group an address, a service and a unit. The operator adds the groups later.
func configureForLife(_ *rand.Rand, s shape) *draft.File {
	f := s.newFile(1)
	f.Alerts = true
	for _, g := range draft.Groups {
		options := draft.Options{Resources: []string{g.Address(0).String(), g.Service(), g.Unit(1)}}
		if g%2 == 0 {
			options.Hooks = draft.SlowHooks
		}
		f.Options[g] = options
	}
	return f
}

// storage is the only group of the clusters with work by hand. So each of their nodes is its owner or a standby.
const storage draft.Group = 1

// configureForHands draws a group with a mount, a unit and an address.
func configureForHands(random *rand.Rand, s shape) *draft.File {
	f := s.newFile(1)
	f.Timing = pick(random, shortTimings[1:]) // with the shortest, a busy machine is a fault of the owner
	f.Initdead = 5 * time.Second
	f.QuickUnits = true

	options := draft.Options{Requires: "quorum", Resources: []string{storage.Disk(), storage.Unit(1), storage.Address(0).String()}}
	if s.fencing {
		options.Requires = "fencing"
	}
	f.Options[storage] = options
	f.Add(storage, pick(random, f.EligibleNodes()))
	return f
}

// These are the groups of the soak, besides the guest.
const (
	web     draft.Group = 1 // it has the service
	gateway draft.Group = 2
)

func configureForSoak(_ *rand.Rand, s shape) *draft.File {
	f := s.newFile(2)
	f.Options[web] = draft.Options{
		Resources: []string{web.Address(0).String(), web.Address6().String(), web.Service()},
		Hooks:     draft.RecordingHooks,
		NeedsFile: true,
	}
	f.Options[gateway] = draft.Options{Resources: []string{gateway.Address(0).String()}}
	f.Options[guest] = draft.Options{Resources: []string{guest.Address(0).String()}}
	f.Add(web, "n1")
	f.Add(gateway, "n2")
	return f
}
