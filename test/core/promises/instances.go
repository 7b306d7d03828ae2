package main

import (
	"fmt"
	"slices"

	"haven/config"
	"haven/test/core/simulation"
)

// A group with services that run on all nodes counts as running only where those serve its clients. Promise 3 protects
// their units on the owner, and promise 4 demands that they are active on all nodes again.

// describeUnserved says which group runs on a machine on which one of its services for all nodes does not answer, or
// returns "".
func (o *oracle) describeUnserved() string {
	for _, g := range o.groups() {
		if len(g.Everywhere) == 0 {
			continue
		}
		owner := o.machine(o.ownerOf(g))
		for _, s := range owner.Services {
			if slices.Contains(g.Everywhere, s.Name) && !s.Answers {
				return fmt.Sprintf("%s runs on %s, where %s does not answer", g.Name, owner.Name, s.Name)
			}
		}
	}
	return ""
}

// servingUnits returns the units of a group's services for all nodes on a machine, and whether all of them answer.
func (o *oracle) servingUnits(g config.Group, node string) (units []config.Resource, allAnswer bool) {
	for _, s := range o.machine(node).Services {
		if !slices.Contains(g.Everywhere, s.Name) {
			continue
		}
		if !s.Answers {
			return nil, false
		}
		units = append(units, simulation.UnitResource(s.Unit))
	}
	return units, true
}

// failsStrictly reports whether a service with a strict check does not answer on some machine. Promise 5 names that as its
// exception.
func (o *oracle) failsStrictly() bool {
	return slices.ContainsFunc(o.world.Machines(), func(m simulation.Machine) bool {
		return slices.ContainsFunc(m.Services, func(s simulation.Service) bool {
			isStrict := func(g config.Group) bool { return slices.Contains(g.Needs, config.Need{Check: s.Name, Strict: true}) }
			return m.Powered && !s.Answers && slices.ContainsFunc(o.groups(), isStrict)
		})
	})
}

// judgeUnits judges promise 4 for the units of all machines, once the groups run and no request holds anything back.
func (o *oracle) judgeUnits() {
	describeStopped := func() string {
		for _, m := range o.world.Machines() {
			for _, s := range m.Services {
				if m.Answers && !s.Active {
					return fmt.Sprintf("%s does not start unit %s", m.Name, s.Unit)
				}
			}
		}
		return ""
	}
	if !o.await(patience, func() bool { return describeStopped() == "" }) {
		o.judge(recovers, false, "%s", describeStopped())
	}
}
