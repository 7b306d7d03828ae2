package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/test/chaos/site"
)

// This file has the passing faults of the network and of interfaces.

// holdCuts makes cuts for a while.
func (t *actor) holdCuts(cuts []site.Cut) error {
	if err := t.site.Network.Break(cuts...); err != nil {
		return err
	}
	t.hold()
	return t.site.Network.Restore(cuts...)
}

func only(m *site.Machine) []*site.Machine { return []*site.Machine{m} }

func (t *actor) cutOff() error { return t.holdCuts(t.site.Network.Between(only(t.target), t.others())) }

func (t *actor) deafen() error { return t.holdCuts(t.site.Network.Paths(t.others(), only(t.target))) }

func (t *actor) mute() error { return t.holdCuts(t.site.Network.Paths(only(t.target), t.others())) }

func (t *actor) unplug() error { return t.holdCuts(t.site.Network.Cables(t.target)) }

func (t *actor) unplugOneLink() error {
	cable := pick(t.random, t.site.Network.Cables(t.target))
	t.logf("%s is unplugged from link %d", t.target, cable.Link)
	return t.holdCuts([]site.Cut{cable})
}

func (t *actor) split() error {
	some := slices.DeleteFunc(slices.Clone(t.members), func(*site.Machine) bool { return t.random.IntN(2) == 0 })
	if len(some) == 0 {
		some = t.members[:1]
	}
	rest := without(t.members, some...)
	t.logf("the network splits into %v and %v", some, rest)
	return t.holdCuts(t.site.Network.Between(some, rest))
}

func (t *actor) cutOneWay() error {
	peer := pick(t.random, t.others())
	t.logf("the path from %s to %s is cut", t.target, peer)
	return t.holdCuts(t.site.Network.Paths(only(t.target), only(peer)))
}

func (t *actor) cutBothWays() error {
	peer := pick(t.random, t.others())
	t.logf("%s and %s do not reach each other", t.target, peer)
	return t.holdCuts(t.site.Network.Between(only(t.target), only(peer)))
}

func (t *actor) takeLinkDown() error {
	link := t.random.IntN(t.links())
	t.logf("link %d is down for all", link)
	paths := t.site.Network.Paths(t.members, t.members)
	return t.holdCuts(slices.DeleteFunc(paths, func(c site.Cut) bool { return c.Link != link }))
}

// flap repeatedly isolates and reconnects the target.
func (t *actor) flap() error {
	cuts := t.site.Network.Between(only(t.target), t.others())
	for range 2 + t.random.IntN(4) {
		if err := t.site.Network.Break(cuts...); err != nil {
			return err
		}
		t.holdFor(t.deadtimes(t.random, 0.1, 1.3))
		if err := t.site.Network.Restore(cuts...); err != nil {
			return err
		}
		t.pause(t.deadtimes(t.random, 0.1, 1.3))
	}
	return nil
}

// restartNetwork takes the addresses of one machine away, or those of all at once. It is unreachable meanwhile, as if
// it were unplugged.
func (t *actor) restartNetwork() error {
	network := t.site.Network
	cables := network.Cables(t.targetOrAll()...)
	err := network.Break(cables...)
	for _, c := range cables {
		err = errors.Join(err, t.site.Machine(c.From).StopNetwork(c.Link))
	}
	t.hold()
	for _, c := range cables {
		err = errors.Join(err, t.site.Machine(c.From).StartNetwork(c.Link), network.ReapplyCuts(c.From))
	}
	return errors.Join(err, network.Restore(cables...))
}

// changeInterface draws the link of the target's interface that is about to change, and asks for auditInterfaces. Most
// often that is link 0, which has the groups' addresses.
func (t *actor) changeInterface() (link int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changed = append(t.changed, t.target)
	link = t.random.IntN(t.links()) * t.random.IntN(2)
	t.logf("the interface of %s on link %d changes", t.target, link)
	return link
}

func (t *actor) renameInterface() error {
	err := t.target.RenameInterface(t.changeInterface(), fmt.Sprintf("lan%d", t.random.Uint32()))
	return errors.Join(err, t.site.Network.ReapplyCuts(t.target.Name()))
}

func (t *actor) removeInterface() error { return t.recreateInterface(t.hold) }

// recreateInterface removes an interface of the target, waits, and creates it again. Meanwhile its cable counts as
// unplugged.
func (t *actor) recreateInterface(wait func()) error {
	network := t.site.Network
	cable := site.Cut{From: t.target.Name(), Link: t.changeInterface()}
	if err := errors.Join(t.target.RemoveInterface(cable.Link), network.Break(cable)); err != nil {
		return err
	}
	wait()
	return errors.Join(t.target.MakeInterface(cable.Link), network.Restore(cable), network.ReapplyCuts(cable.From))
}

// loseEvents replaces an interface while the kernel drops the daemon's events. A daemon that does not notice the loss
// goes on using an index that no longer exists.
func (t *actor) loseEvents() error {
	pid := t.target.DaemonHostPID()
	begin := time.Now()
	t.target.PauseDaemon()
	defer t.target.ResumeDaemon()
	lost, err := t.target.OverflowEvents()
	if err != nil {
		return err
	}
	// Another fault may have ended the daemon, or started one that does not listen yet.
	_, audited := t.firstFiles[pid]
	if audited && t.target.DaemonHostPID() == pid && !lost {
		return fmt.Errorf("the events of havend on %s do not overflow", t.target)
	}
	t.logf("the daemon of %s is paused, and its events overflow after %v: %v", t.target, time.Since(begin).Round(time.Millisecond), lost)
	return t.recreateInterface(func() {})
}
