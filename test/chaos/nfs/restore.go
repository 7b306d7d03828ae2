package main

import (
	"context"
	"fmt"
	"time"

	"haven/internal/process"
)

// headStart is how long two members run without the third after a blackout. It lets them elect a coordinator, and start
// the group if they think that they may.
const headStart = 20 * time.Second

// takeSnapshots takes the snapshots that are missing, and waits until that of a member is old enough to be noticed.
func (c *cluster) takeSnapshots(ctx context.Context, restored string) error {
	for _, member := range c.snapshots.Missing(c.Members()) {
		c.log.Printf("snapshot of %s", member)
		if err := c.machine(member).Snapshot(ctx); err != nil {
			return err
		}
		c.snapshots.Taken(member)
		if err := c.correctClock(ctx, member); err != nil {
			return err
		}
	}
	age, err := c.snapshots.AwaitAge(ctx, restored)
	c.notes = append(c.notes, fmt.Sprintf("%s went back %v", restored, age))
	return err
}

func (c *cluster) revertOwner(ctx context.Context) error { return c.revertWhileRunning(ctx, c.owner) }

// revertStandby then moves the group to the standby, because only that shows old blocks in its replica.
func (c *cluster) revertStandby(ctx context.Context) error {
	standby := c.standby
	if err := c.revertWhileRunning(ctx, standby); err != nil {
		return err
	}
	if err := c.await(ctx, func() error { return c.repair(ctx) }); err != nil {
		return err
	}
	return c.moveTo(ctx, standby)
}

// revertWhileRunning takes a node back to an earlier copy of all its disks. The repair boots it at once.
func (c *cluster) revertWhileRunning(ctx context.Context, node string) error {
	if err := c.takeSnapshots(ctx, node); err != nil {
		return err
	}
	if err := c.switchOff(node); err != nil {
		return err
	}
	return c.machine(node).Revert(ctx)
}

// revertAfterBlackout restores a member while all are off, and boots it before a node that has the newest data.
func (c *cluster) revertAfterBlackout(ctx context.Context) error {
	members := c.Members()
	restored := members[c.random.IntN(len(members))]
	late := c.owner
	if restored == c.owner {
		late = c.standby
	}
	if err := c.takeSnapshots(ctx, restored); err != nil {
		return err
	}
	if err := c.powerCutAll(ctx); err != nil {
		return err
	}
	if err := c.machine(restored).Revert(ctx); err != nil {
		return err
	}

	err := onEach(members, func(member string) error {
		if member == late {
			return nil
		}
		return c.switchOn(ctx, member)
	})
	if err != nil {
		return err
	}
	return process.Pause(ctx, headStart)
}
