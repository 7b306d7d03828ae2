package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/internal/process"
	"haven/problem"
	"haven/test/chaos/campaign"
	"haven/test/lab/scenario"
)

// What Haven promises about hung storage, with its default storage_timeout.
const (
	codeStorageHung problem.Code = "storage-hung"
	codeReplicaSlow problem.Code = "replica-slow"

	storageTimeout  = 30 * time.Second // no owner is reset earlier
	maxResetDelay   = 60 * time.Second // from the beginning of the owner's hang
	maxStandbyStall = 30 * time.Second // of a client, when the standby's disk hangs or cannot be reached
)

const (
	// lastingTime is the least duration of a fault that must cause no failover. By then a node has noticed a hang, the
	// storage timeout has passed, and a watchdog would have fired. Even with reportTimeout, it is shorter than the lease of
	// a busy NFS client, so a single server would lose no lock.
	lastingTime = storageTimeout + 20*time.Second
	// reportTimeout is how much longer the status may take to show a hang.
	reportTimeout = 20 * time.Second
	// recoveryGap separates the ends of a common hang on the two nodes.
	recoveryGap = 4 * time.Second
	// aftermathTime is how long the nodes are watched after such a fault. The next fault could excuse a late reset.
	aftermathTime = 10 * time.Second
	// slowDiskRate is the number of requests that a slow disk completes per second. The clients ask for many times that.
	slowDiskRate = 4
)

// hang is a way to make a node's storage stop answering. A reset of the node may end it too.
type hang struct {
	begin, end func(ctx context.Context, c *cluster, node string) error
}

// hungController keeps the requests in flight, below the node's driver.
var hungController = hang{
	begin: func(_ context.Context, c *cluster, node string) error { return c.machine(node).HangDisks() },
	end:   func(_ context.Context, c *cluster, node string) error { return c.machine(node).RestoreDisks() },
}

// suspendedVolume holds the requests back in the device mapper, so the disk below stays idle and would answer.
// name is that of the volume for dmsetup.
func suspendedVolume(name string) hang {
	return hang{
		begin: func(ctx context.Context, c *cluster, node string) error {
			return c.run(ctx, node, "dmsetup suspend --nolockfs --noflush "+name)
		},
		end: func(ctx context.Context, c *cluster, node string) error {
			return c.run(ctx, node, "dmsetup resume "+name)
		},
	}
}

// onOwner is the fault in which only the owner's storage hangs. The owner must be reset, neither early nor late, and
// the clients must go on with the other node.
func (h hang) onOwner(c *cluster, ctx context.Context) error {
	c.mayBeOff[c.owner] = true
	owner := c.machine(c.owner)
	earlierResets := len(owner.Resets())
	begin := time.Now()
	if err := h.begin(ctx, c, c.owner); err != nil {
		return err
	}
	reported := false
	err := c.await(ctx, func() error {
		if !reported {
			reported = c.checkReported(ctx, codeStorageHung, c.owner) == nil
		}
		if len(owner.Resets()) == earlierResets {
			return fmt.Errorf("%s has not been reset, although only its storage hangs", c.owner)
		}
		return nil
	})
	if err != nil {
		return err
	}

	delay := owner.Resets()[earlierResets].Sub(begin).Round(time.Second)
	c.notes = append(c.notes, fmt.Sprintf("reset after %v", delay))
	if delay < storageTimeout || delay > maxResetDelay {
		c.failAtEnd(fmt.Errorf("%s was reset after %v, instead of %v to %v", c.owner, delay, storageTimeout, maxResetDelay))
	}
	if !reported {
		c.failAtEnd(c.checkReported(ctx, codeStorageHung, c.owner))
	}

	if err := c.workload.awaitWrites(ctx); err != nil {
		return err
	}
	if err := h.end(ctx, c, c.owner); !errors.Is(err, scenario.ErrOff) {
		return err
	}
	return nil
}

// onStandby is the fault in which only the standby's storage hangs. The clients must soon go on with the owner.
func (h hang) onStandby(c *cluster, ctx context.Context) error {
	begin := time.Now()
	if err := h.begin(ctx, c, c.standby); err != nil {
		return err
	}
	if err := c.outlastHang(ctx, c.standby); err != nil {
		return err
	}
	if err := c.auditStall(ctx, begin); err != nil {
		return err
	}
	return h.end(ctx, c, c.standby)
}

// onBothOwnerLonger is a common hang at whose end only the owner's storage hangs, and has done so for long.
func (h hang) onBothOwnerLonger(c *cluster, ctx context.Context) error {
	return h.onBoth(ctx, c, c.standby, c.owner)
}

func (h hang) onBothStandbyLonger(c *cluster, ctx context.Context) error {
	return h.onBoth(ctx, c, c.owner, c.standby)
}

// onBoth lets the storage of both nodes hang, and then answer again in the given order.
func (h hang) onBoth(ctx context.Context, c *cluster, first, second string) error {
	if err := onEach(c.Nodes, func(node string) error { return h.begin(ctx, c, node) }); err != nil {
		return err
	}
	if err := c.outlastHang(ctx, c.Nodes...); err != nil {
		return err
	}
	if err := h.end(ctx, c, first); err != nil {
		return err
	}
	if err := c.watchForResets(ctx, recoveryGap); err != nil {
		return err
	}
	return h.end(ctx, c, second)
}

// slowDown throttles the disks of a host. The clients must go on, and the status must not call that a hang. It must
// report a slow replica on exactly the given nodes.
func (c *cluster) slowDown(ctx context.Context, host string, slowReplicas []string) error {
	if err := c.machine(host).ThrottleDisks(slowDiskRate); err != nil {
		return err
	}
	if err := c.watchForResets(ctx, storageTimeout); err != nil {
		return err
	}
	late := time.Now()
	if err := c.watchForResets(ctx, lastingTime-storageTimeout); err != nil {
		return err
	}
	if err := c.workload.awaitWritesSince(ctx, late); err != nil {
		return err
	}

	c.failAtEnd(c.checkReported(ctx, codeStorageHung))
	c.failAtEnd(c.checkReported(ctx, codeReplicaSlow, slowReplicas...))
	return c.machine(host).RestoreDisks()
}

// outlastHang waits until a hang could have caused a failover, and checks that the status names these nodes.
func (c *cluster) outlastHang(ctx context.Context, nodes ...string) error {
	if err := c.watchForResets(ctx, lastingTime); err != nil {
		return err
	}
	c.failAtEnd(campaign.Await(ctx, c.log, reportTimeout, func() error { return c.checkReported(ctx, codeStorageHung, nodes...) }))
	return nil
}

// checkReported fails unless the status has a problem with that code for exactly these nodes, which must be sorted.
func (c *cluster) checkReported(ctx context.Context, code problem.Code, nodes ...string) error {
	reported, err := c.nodesWith(ctx, code)
	if err != nil {
		return err
	}
	if !slices.Equal(reported, nodes) {
		return fmt.Errorf("the status has %s for %v, instead of %v", code, reported, nodes)
	}
	return nil
}

// nodesWith returns the sorted names of the nodes that have a problem with that code, according to the standby's status.
func (c *cluster) nodesWith(ctx context.Context, code problem.Code) ([]string, error) {
	report, err := c.status(ctx, c.standby)
	if err != nil {
		return nil, err
	}
	var nodes []string
	for _, p := range report.Health.Problems {
		if p.Code == code {
			nodes = append(nodes, p.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), nil
}

// auditStall waits until the clients write, and checks that the standby has not held them up for long.
func (c *cluster) auditStall(ctx context.Context, since time.Time) error {
	if err := c.workload.awaitWrites(ctx); err != nil {
		return err
	}
	for _, host := range writers {
		stall, _ := c.workload.writes[host].stall(since)
		if stall > maxStandbyStall {
			c.failAtEnd(fmt.Errorf("the standby has stalled %s for %.1f s, more than %v", host, stall.Seconds(), maxStandbyStall))
		}
	}
	return nil
}

// watchForResets lets that much time pass, and fails as soon as a member is off.
func (c *cluster) watchForResets(ctx context.Context, duration time.Duration) error {
	end := time.Now().Add(duration)
	for {
		for _, host := range c.Members() {
			if c.isOff(host) {
				return fmt.Errorf("%s has reset itself, although this fault must reset no node", host)
			}
		}
		if time.Now().After(end) {
			return nil
		}
		if err := process.Pause(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}
