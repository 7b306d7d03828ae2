package main

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/test/chaos/draft"
	"haven/test/chaos/site"
	"haven/test/chaos/span"
	"haven/test/lab"
)

// This file has the passing faults of daemons, machines, resources and the fence device.

func (t *actor) pauseDaemon() error {
	t.target.PauseDaemon()
	t.hold()
	t.target.ResumeDaemon()
	return nil
}

func (t *actor) pauseMachine() error {
	if err := t.target.Freeze(); err != nil {
		return err
	}
	t.hold()
	return t.target.Thaw()
}

func (t *actor) killDaemon() error {
	back := pick(t.random, []time.Duration{t.deadtimes(t.random, 0, 4), randomDuration(t.random, 50*time.Millisecond)})
	t.target.KillDaemon()
	t.holdFor(back)
	return t.target.StartDaemon()
}

func (t *actor) killAllDaemons() error {
	for _, m := range t.members {
		m.KillDaemon()
	}
	t.hold()
	return forEach(t.members, (*site.Machine).StartDaemon)
}

func (t *actor) stopDaemon() error { return t.stopDaemons(only(t.target)) }

func (t *actor) stopAllDaemons() error { return t.stopDaemons(t.members) }

func (t *actor) stopDaemons(machines []*site.Machine) error {
	const timeout = time.Minute // longer than the stop budgets of all groups of a cluster
	if err := forEach(machines, func(m *site.Machine) error { return m.StopDaemon(timeout) }); err != nil {
		return err
	}
	t.hold()
	return forEach(machines, (*site.Machine).StartDaemon)
}

func (t *actor) cutPower() error {
	t.target.PowerCut()
	t.hold()
	return t.target.Boot()
}

// cutAllPower lets the machines come back one after the other.
func (t *actor) cutAllPower() error {
	for _, m := range t.members {
		m.PowerCut()
	}
	t.hold()
	apart := t.deadtimes(t.random, 0, 1)
	for _, m := range t.members {
		t.logf("%s boots", m)
		if err := m.Boot(); err != nil {
			return err
		}
		t.pause(apart)
	}
	return nil
}

// fillDisks fills the store's disk on one machine, or on all.
func (t *actor) fillDisks() error {
	for _, m := range t.targetOrAll() {
		free, err := m.FillDisk()
		if err != nil {
			return err
		}
		defer func() { _ = free() }() // an overlapping fault may have freed the space
	}
	t.hold()
	return nil
}

// anyService draws a resource that has a process, with its line. It fails if no line has one.
func (t *actor) anyService() (string, draft.Line, error) {
	lines := slices.DeleteFunc(t.residentLines(), func(l draft.Line) bool { return len(l.Processes()) == 0 })
	if len(lines) == 0 {
		return "", draft.Line{}, errSkipped
	}
	line := pick(t.random, lines)
	return pick(t.random, line.Processes()), line, nil
}

func (t *actor) killService() error {
	service, _, err := t.anyService()
	if err == nil {
		_ = t.signal(service, "KILL") // another action may have stopped it
	}
	return err
}

// hang is a span in which a group could not be stopped on a node.
type hang struct {
	group draft.Group
	node  string
	span.Span
}

// hangStop makes a unit's stop hang, and moves its group. If the group requires fencing, its node is fenced. Otherwise
// it waits for an operator.
func (t *actor) hangStop() error {
	unit, line, err := t.anyService()
	owner := t.ownerOf(line)
	if err != nil || owner == nil {
		return errSkipped
	}
	t.logf("the stop of %s hangs on %s", unit, owner)
	begin := time.Now()
	undo, err := t.observer.HangStop(unit, owner.Name())
	if err != nil {
		return err
	}
	to := without(t.nodes(), owner)[0]
	t.request(to, api.Request{Verb: api.RequestMove, Group: line.Name, Node: to.Name()})
	t.pause(draft.UnitStopTimeout + time.Second)
	t.afterwards(func() error {
		t.request(to, api.Request{Verb: api.RequestCleanup, Group: line.Name})
		t.hangs = append(t.hangs, hang{line.Group(), owner.Name(), span.Since(begin)})
		return nil
	})
	return undo()
}

func (t *actor) removeAddress() error {
	line := t.anyLine()
	address := pick(t.random, without(line.Resources, line.Processes()...))
	owner := t.ownerOf(line)
	if owner == nil {
		return errSkipped
	}
	t.logf("the address %s of %s is removed from %s", address, line.Name, owner)
	_ = owner.RemoveAddress(netip.MustParseAddr(address)) // another action may have removed it
	// The daemon restores the address soon, unless its group is being stopped.
	_ = t.await(time.Second, func() error {
		if len(t.observer.Holders(address)) == 0 {
			return errors.New("it is away")
		}
		return nil
	})
	return nil
}

func (t *actor) failFenceDevice() error { return t.breakFenceDevice(lab.Faults{Fail: true}) }

func (t *actor) hangFenceDevice() error { return t.breakFenceDevice(lab.Faults{Hang: true}) }

func (t *actor) slowFenceDevice() error {
	delay := randomDuration(t.random, draft.FenceTimeout*3/2).Round(time.Millisecond)
	t.logf("the fence device takes %v for everything", delay)
	return t.breakFenceDevice(lab.Faults{Delay: delay})
}

func (t *actor) breakFenceDevice(faults lab.Faults) error {
	const device = "lab" // the only one
	t.site.Power().SetFaults(device, faults)
	t.hold()
	t.site.Power().SetFaults(device, lab.Faults{})
	return nil
}
