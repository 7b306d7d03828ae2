package main

import (
	"context"
	"slices"
	"strings"
	"time"
)

// The logical volume below Haven's DRBD device, and its name for dmsetup.
const (
	backingDisk   = "/dev/vg0/r0"
	backingMapper = "vg0-r0"
)

// drbdStorage is that of docs/how-to/nfs.md, on DRBD 8.4 or 9.
var drbdStorage = storage{
	packages: "drbd-utils nfs-kernel-server fio socat xfsprogs lvm2",
	topology: "disk n1 260M\ndisk n2 260M",
	prepare: `run nodes:
	vgcreate vg0 /dev/disk/by-id/virtio-disk1
	lvcreate --name r0 --extents 100%FREE vg0`,
	create:    createVolume + " --watchdog",
	resources: "drbddisk::r0 Filesystem::/dev/drbd0::/srv/nfs",
	inSync:    hasState("disk:UpToDate .*replication:Established peer-disk:UpToDate"),
	check:     "blockdev --flushbufs " + backingDisk + " && e2fsck -fn " + backingDisk, // each copy by itself
	faults: []fault{
		{"disk-error-owner", (*cluster).failOwnersDisk, mayMove},
		{"disk-error-and-cut", (*cluster).failDiskAndCutReplication, mayMove},
		{"disk-error-standby", (*cluster).failStandbysDisk, mustStay},
		{"power-cut-sync-source", (*cluster).powerCutSyncSource, mayMove},
		{"power-cut-sync-target", (*cluster).powerCutSyncTarget, mayMove},
		{"cut-replication-link", (*cluster).cutReplicationLink, mustStay},
		{"cut-link-then-power", (*cluster).cutReplicationThenPower, mayMove},
		{"hang-owner", hungController.onOwner, mayMove},
		{"hang-standby", hungController.onStandby, mustStay},
		{"hang-both-owner", hungController.onBothOwnerLonger, mustStay},
		{"hang-both-standby", hungController.onBothStandbyLonger, mustStay},
		{"suspend-owner", suspendedVolume(backingMapper).onOwner, mayMove},
		{"suspend-standby", suspendedVolume(backingMapper).onStandby, mustStay},
		{"slow-owner", (*cluster).slowOwner, mustStay},
		{"slow-standby", (*cluster).slowStandby, mustStay},
		{"revert-owner", (*cluster).revertOwner, mayMove},
		{"revert-standby", (*cluster).revertStandby, mayMove},
		{"revert-after-blackout", (*cluster).revertAfterBlackout, mayMove},
	},
}

const createVolume = "run n1: haven drbd create r0 " + backingDisk + " --fs ext4"

// printDRBD prints the state of r0 in one line. Both versions of DRBD have this format, unlike that of /proc/drbd.
const printDRBD = "echo $(drbdsetup events2 --now r0)"

// hasState returns a script that succeeds if the output of printDRBD has words that match a pattern.
func hasState(pattern string) string { return printDRBD + " | grep ' " + pattern + " '" }

// withReplicationLink returns a DRBD storage that replicates over storageLink.
func withReplicationLink(s storage) storage {
	s.topology += "\nlinks 2"
	s.create += " --link 10.77.2.0/24"
	return s
}

// plainFile is a resource as the tutorials for Heartbeat write it: without a fencing policy or a handler, and with DRBD's
// default timeouts.
const plainFile = `file nodes /etc/drbd.d/global_common.conf
	global { usage-count no; }

file nodes /etc/drbd.d/r0.res
	resource r0 {
		protocol C;
		disk { on-io-error detach; resync-rate 300M; al-extents 257; }
		net { after-sb-0pri disconnect; rr-conflict disconnect; }
		on n1 { device /dev/drbd0; disk /dev/vg0/r0; address 10.77.2.11:7788; meta-disk internal; }
		on n2 { device /dev/drbd0; disk /dev/vg0/r0; address 10.77.2.12:7788; meta-disk internal; }
	}

run nodes: modprobe drbd; mkdir -p /srv/nfs; drbdadm create-md --force r0; drbdadm up r0 || drbdadm adjust r0
expect within 1m n1: drbdadm cstate r0 prints Connected
run n1:
	drbdadm new-current-uuid --clear-bitmap r0/0
	drbdadm primary r0
	mkfs.ext4 -q /dev/drbd0
	udevadm settle
	drbdadm secondary r0`

// plainStorage returns drbdStorage with plainFile. It leaves out the faults in which a disk hangs, because their time limits
// assume the ko-count of haven drbd create.
func plainStorage() storage {
	s := drbdStorage
	s.topology += "\nlinks 2"
	s.config = "\t[watchdog]\n\ttimeout = \"60s\"\n\tmode = \"required\""
	s.prepare += "\n" + plainFile
	s.create = ""
	s.faults = slices.DeleteFunc(slices.Clone(s.faults), func(f fault) bool {
		kind, _, _ := strings.Cut(f.name, "-")
		return slices.Contains([]string{"hang", "suspend", "slow"}, kind)
	})
	return s
}

// cutReplicationThenPower lets the owner die just after DRBD has given up its peer. The group must fail over if the owner
// has acknowledged no write since, and must wait for the owner otherwise.
func (c *cluster) cutReplicationThenPower(ctx context.Context) error {
	standby := c.hosts[c.standby]
	if err := standby.Cut(storageLink); err != nil {
		return err
	}
	if err := c.run(ctx, c.owner, "while "+hasState("replication:Established")+" >/dev/null; do sleep 0.1; done; sleep 0.5"); err != nil {
		return err
	}
	if err := c.switchOff(c.owner); err != nil {
		return err
	}
	if err := c.awaitScript(ctx, c.standby, hasAddress+" || haven status --why | grep -q 'may be outdated'"); err != nil {
		return err
	}
	return standby.Join(storageLink)
}

// cutReplicationLink disconnects DRBD while the nodes still hear each other. The owner must go on alone.
func (c *cluster) cutReplicationLink(ctx context.Context) error {
	begin := time.Now()
	owner := c.hosts[c.owner]
	if err := owner.Cut(storageLink); err != nil {
		return err
	}
	if err := c.auditStall(ctx, begin); err != nil {
		return err
	}
	return owner.Join(storageLink)
}

func (c *cluster) slowOwner(ctx context.Context) error { return c.slowDownReplica(ctx, c.owner) }

func (c *cluster) slowStandby(ctx context.Context) error { return c.slowDownReplica(ctx, c.standby) }

// slowDownReplica throttles the disk of one node, which the status must then name.
func (c *cluster) slowDownReplica(ctx context.Context, node string) error {
	return c.slowDown(ctx, node, []string{node})
}

// These scripts replace the table of the logical volume.
const (
	loadTable  = " | dmsetup load " + backingMapper + " && dmsetup resume --nolockfs " + backingMapper
	breakDisk  = "dmsetup table " + backingMapper + " | tee /run/lab-table | sed 's/linear.*/error/'" + loadTable
	repairDisk = "cat /run/lab-table" + loadTable
)

// failDisk makes all I/O on a node's disk fail. It calls meanwhile once DRBD has detached the disk, and repairs the disk
// when the clients have written without it.
func (c *cluster) failDisk(ctx context.Context, node string, meanwhile func() error) error {
	if err := c.run(ctx, node, breakDisk); err != nil {
		return err
	}
	if err := c.awaitScript(ctx, node, hasState("disk:Diskless")); err != nil {
		return err
	}
	if err := meanwhile(); err != nil {
		return err
	}
	if err := c.workload.awaitWrites(ctx); err != nil {
		return err
	}
	return c.run(ctx, node, repairDisk)
}

func (c *cluster) failStandbysDisk(ctx context.Context) error {
	return c.failDisk(ctx, c.standby, func() error { return c.watchForResets(ctx, aftermathTime) })
}

// failOwnersDisk expects the owner to hand the group over, without an operator and without a reset.
func (c *cluster) failOwnersDisk(ctx context.Context) error {
	return c.failDisk(ctx, c.owner, func() error { return c.awaitScript(ctx, c.standby, hasAddress) })
}

// replicationOutage is long enough for DRBD to drop its peer.
const replicationOutage = 13 * time.Second

// failDiskAndCutReplication takes the only good disk from an owner that has not handed the group over yet. The clients must
// wait, and get no error.
func (c *cluster) failDiskAndCutReplication(ctx context.Context) error {
	return c.failDisk(ctx, c.owner, func() error {
		owner := c.hosts[c.owner]
		if err := owner.Cut(storageLink); err != nil {
			return err
		}
		if err := c.watchForResets(ctx, replicationOutage); err != nil {
			return err
		}
		if err := owner.Join(storageLink); err != nil {
			return err
		}
		return c.awaitScript(ctx, c.standby, hasAddress)
	})
}

// These scripts set the resync rate. Both nodes need them, since they exchange their rates when they connect. A reboot
// restores the rate too.
const (
	slowRate       = " --c-plan-ahead=0 --resync-rate=250 --c-max-rate=250"                                            // DRBD 9 exceeds resync-rate
	throttleResync = "{ drbdadm peer-device-options" + slowRate + " r0 || drbdsetup disk-options 0" + slowRate + "; }" // 9 or 8.4
	restoreResync  = "drbdadm adjust r0"
)

// startResync lets the standby fall behind, and catch up so slowly that it would take half a minute.
func (c *cluster) startResync(ctx context.Context) error {
	for _, step := range []struct{ node, script string }{
		{c.standby, "drbdadm disconnect r0 && " + throttleResync},
		{c.owner, throttleResync},
		{c.owner, "dd if=/dev/urandom of=" + export + "/ballast bs=1M count=8 conv=fsync status=none"},
		{c.standby, "drbdadm connect r0"},
	} {
		if err := c.run(ctx, step.node, step.script); err != nil {
			return err
		}
	}
	return c.awaitScript(ctx, c.standby, hasState("replication:SyncTarget"))
}

// powerCutSyncSource leaves only an inconsistent copy. The clients must wait for the owner.
func (c *cluster) powerCutSyncSource(ctx context.Context) error {
	if err := c.startResync(ctx); err != nil {
		return err
	}
	if err := c.switchOff(c.owner); err != nil {
		return err
	}
	return c.run(ctx, c.standby, hasState("disk:Inconsistent")+" && "+restoreResync)
}

func (c *cluster) powerCutSyncTarget(ctx context.Context) error {
	if err := c.startResync(ctx); err != nil {
		return err
	}
	if err := c.switchOff(c.standby); err != nil {
		return err
	}
	if err := c.workload.awaitWrites(ctx); err != nil {
		return err
	}
	return c.run(ctx, c.owner, restoreResync)
}
