package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"haven/test/lab/scenario"
)

// fault is a kind of fault. inject also undoes it, but may leave machines off.
type fault struct {
	name    string
	inject  func(*cluster, context.Context) error
	outcome outcome
}

// outcome is what a fault may do to the group.
type outcome int

const (
	mayMove  outcome = iota
	mustStay         // the owner keeps the group throughout, and no member is reset
)

// The links of the chaos.
const (
	clusterLink = 1 // has the heartbeats and the clients
	storageLink = 2 // has only DRBD's replication, or the shared disk
)

// commonFaults are the faults for every storage.
var commonFaults = []fault{
	{"move", (*cluster).move, mayMove},
	{"move-and-back", (*cluster).moveAndBack, mayMove},
	{"power-cut", (*cluster).powerCutOwner, mayMove},
	{"partition", (*cluster).partitionOwner, mayMove},
	{"cut-cluster-link", (*cluster).cutClusterLink, mayMove},
	{"pause", (*cluster).pauseOwner, mayMove},
	{"stall-owner", (*cluster).stallOwner, mustStay},
	{"stall-standby", (*cluster).stallStandby, mustStay},
	{"stall-all", (*cluster).stallAll, mustStay},
	{"reboot-all", (*cluster).shutDownAll, mayMove},
	{"power-cut-all", (*cluster).powerCutAll, mayMove},
}

func (c *cluster) move(ctx context.Context) error { return c.moveTo(ctx, c.standby) }

// moveAndBack does not wait for the clients, so they may not have reclaimed their locks yet.
func (c *cluster) moveAndBack(ctx context.Context) error { return c.moveTo(ctx, c.standby, c.owner) }

// moveTo does not wait for the grace period, as the command would.
func (c *cluster) moveTo(ctx context.Context, nodes ...string) error {
	for _, node := range nodes {
		if err := c.run(ctx, node, "haven resource move nfs "+node+" --no-wait"); err != nil {
			return err
		}
		if err := c.awaitScript(ctx, node, hasAddress); err != nil {
			return err
		}
	}
	return c.run(ctx, c.owner, "haven resource clear nfs --no-wait")
}

// switchOff cuts the power of a host, and lets the repair switch it on again.
func (c *cluster) switchOff(host string) error {
	c.mayBeOff[host] = true
	return c.powerCut(host)
}

func (c *cluster) powerCutOwner(ctx context.Context) error {
	if err := c.switchOff(c.owner); err != nil {
		return err
	}
	return c.workload.awaitWrites(ctx)
}

// partitionOwner cuts both links of the owner.
func (c *cluster) partitionOwner(ctx context.Context) error {
	owner := c.hosts[c.owner]
	cut := func() error { return errors.Join(owner.Cut(clusterLink), owner.Cut(storageLink)) }
	join := func() error { return errors.Join(owner.Join(clusterLink), owner.Join(storageLink)) }
	return c.isolateOwner(ctx, cut, join)
}

// cutClusterLink leaves the owner its shared disk, or its connection to DRBD's peer.
func (c *cluster) cutClusterLink(ctx context.Context) error {
	owner := c.hosts[c.owner]
	cut := func() error { return owner.Cut(clusterLink) }
	join := func() error { return owner.Join(clusterLink) }
	return c.isolateOwner(ctx, cut, join)
}

// pauseOwner stops the owner's watchdog too. So it resumes as a second server, with the clients' old requests queued.
func (c *cluster) pauseOwner(ctx context.Context) error {
	if c.storage.shared {
		return c.pauseOwnerUnplugged(ctx)
	}
	owner := c.hosts[c.owner]
	return c.isolateOwner(ctx, owner.Pause, func() error { return c.resume(ctx, c.owner) })
}

// stallTime is below the deadtime of chaosTiming, by more than the interval between two heartbeats.
const stallTime = 8 * time.Second

func (c *cluster) stallOwner(ctx context.Context) error { return c.stall(ctx, c.owner) }

func (c *cluster) stallStandby(ctx context.Context) error { return c.stall(ctx, c.standby) }

func (c *cluster) stallAll(ctx context.Context) error { return c.stall(ctx, c.Hosts()...) }

// stall runs nothing on the hosts while their clocks go on, as an overloaded hypervisor does.
func (c *cluster) stall(ctx context.Context, hosts ...string) error {
	return onEach(hosts, func(host string) error { return c.machine(host).Freeze(ctx, stallTime) })
}

// resume ends a pause, and corrects the host's clock.
func (c *cluster) resume(ctx context.Context, host string) error {
	if err := c.hosts[host].Resume(); err != nil {
		return err
	}
	return c.correctClock(ctx, host)
}

// correctClock does what NTP would do after a pause. Until then the status warns of the clock.
func (c *cluster) correctClock(ctx context.Context, host string) error {
	err := c.run(ctx, host, fmt.Sprint("date --set @", time.Now().Unix()))
	if err != nil && !errors.Is(err, scenario.ErrOff) {
		return err
	}
	return nil
}

// isolateOwner keeps the owner away until the clients write to the other node. Its watchdog may reset it.
func (c *cluster) isolateOwner(ctx context.Context, isolate, restore func() error) error {
	c.mayBeOff[c.owner] = true
	if err := c.startMarking(ctx); err != nil {
		return err
	}
	if err := isolate(); err != nil {
		return err
	}
	if err := c.workload.awaitWrites(ctx); err != nil {
		return err
	}
	c.log.Printf("the fault ends")
	return c.auditMarks(ctx, restore)
}

// shutDownAll reboots all members at once. The lab keeps them off until the repair.
func (c *cluster) shutDownAll(ctx context.Context) error {
	for _, host := range c.Members() {
		c.mayBeOff[host] = true
	}
	return onEach(c.Members(), func(host string) error {
		err := c.run(ctx, host, "systemctl start --no-block --job-mode=replace-irreversibly reboot.target")
		if err != nil && !errors.Is(err, scenario.ErrOff) {
			return err
		}
		return c.await(ctx, func() error {
			if !c.isOff(host) {
				return fmt.Errorf("%s has not shut down", host)
			}
			return nil
		})
	})
}

func (c *cluster) powerCutAll(context.Context) error {
	for _, host := range c.Members() {
		c.mayBeOff[host] = true
	}
	return onEach(c.Members(), c.powerCut)
}
