package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"haven/test/lab/scenario"
)

// targetHost exports the shared disk. It is a client, since no fault switches those off.
const targetHost = "c3"

const (
	reserveDisk = "reservation::" + scenario.SharedDiskPath
	mountVolume = "ocf:heartbeat:LVM-activate::vgname=san::vg_access_mode=system_id Filesystem::/dev/san/nfs::/srv/nfs"
)

// sharedStorage returns the storage of docs/how-to/shared-disk.md, with these resources.
func sharedStorage(resources string) storage {
	return storage{
		packages: "lvm2 sg3-utils resource-agents nfs-kernel-server fio socat",
		topology: "links 2\nsan " + targetHost + " 260M",
		prepare: `run nodes: echo 'global { system_id_source = "uname" }' >>/etc/lvm/lvmlocal.conf
run n1:
	vgcreate --setautoactivation n --dataalignment 1m san ` + scenario.SharedDiskPath + `
	lvcreate --name nfs --extents 100%FREE san
	mkfs.ext4 /dev/san/nfs
	vgchange --activate n san`,
		config:    "\t[watchdog]\n\ttimeout = \"5s\"",
		resources: resources,
		inSync:    "test -b " + scenario.SharedDiskPath,
		// The volume begins after LVM's first mebibyte. Unlike its activation, this works on both nodes.
		check:  "e2fsck -fn '" + scenario.SharedDiskPath + "?offset=1048576'",
		shared: true,
		faults: []fault{
			{"pause-again", (*cluster).pauseOwner, mayMove}, // only the reservation protects from a pause
			{"pause-in-start", (*cluster).pauseInStart, mayMove},
			{"path-outage", (*cluster).interruptPath, mustStay},
			{"lost-path-owner", lostPath.onOwner, mayMove},
			{"lost-path-standby", lostPath.onStandby, mustStay},
			{"lost-path-both-owner", lostPath.onBothOwnerLonger, mustStay},
			{"lost-path-both-standby", lostPath.onBothStandbyLonger, mustStay},
			{"suspend-owner", suspendedVolume("san-nfs").onOwner, mayMove},
			{"hang-target", (*cluster).hangTarget, mustStay},
			{"slow-target", (*cluster).slowTarget, mustStay},
		},
	}
}

// posingAsPhysical lets the nodes deny that they are virtual, so that a disk without a reservation fails over.
func posingAsPhysical(s storage) storage {
	s.prepare += "\nfile nodes /usr/bin/systemd-detect-virt\n\t#!/bin/sh\n\techo none\n\texit 1"
	return s
}

// pauseOwnerUnplugged lets the owner resume with its disk, but keeps the clients from it while it has the virtual IP.
// The disk fails its writes, and no program on it can act before nfsd passes that on: see
// docs/promises.md#a-paused-virtual-machine-resumes.
func (c *cluster) pauseOwnerUnplugged(ctx context.Context) error {
	owner := c.hosts[c.owner]
	isolate := func() error {
		if err := owner.Pause(); err != nil {
			return err
		}
		return owner.Cut(clusterLink)
	}
	if err := c.isolateOwner(ctx, isolate, func() error { return c.resume(ctx, c.owner) }); err != nil {
		return err
	}
	err := c.await(ctx, func() error {
		_, err := c.query(ctx, c.owner, "! { "+hasAddress+"; }")
		if err != nil && !c.isOff(c.owner) {
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	return owner.Join(clusterLink)
}

// pauseInStart pauses the standby when a move has just let it take the disk, so that it resumes in the middle of its
// start after the group has returned.
func (c *cluster) pauseInStart(ctx context.Context) error {
	const readKey = "sg_persist --no-inquiry --readonly --read-reservation " + scenario.SharedDiskPath + " | grep Key="
	script := "key=$(" + readKey + "); haven resource move nfs " + c.standby + " >/dev/null 2>&1 &\n" +
		`while [ "$(` + readKey + `)" = "$key" ]; do sleep 0.1; done`
	if err := c.run(ctx, c.owner, script); err != nil {
		return err
	}

	c.mayBeOff[c.standby] = true
	if err := c.hosts[c.standby].Pause(); err != nil {
		return err
	}
	if err := c.workload.awaitWrites(ctx); err != nil {
		return err
	}
	if err := c.run(ctx, c.owner, "haven resource clear nfs"); err != nil {
		return err
	}
	return c.resume(ctx, c.standby)
}

// lostPath unplugs a node from the shared disk. The iSCSI initiator lets requests wait for 120 s before it fails them.
var lostPath = hang{
	begin: func(_ context.Context, c *cluster, node string) error { return c.hosts[node].Cut(storageLink) },
	end:   func(_ context.Context, c *cluster, node string) error { return c.hosts[node].Join(storageLink) },
}

// pathOutage is long enough for the initiator to drop its connection, and leaves it time to log in again within
// storageTimeout.
const pathOutage = 15 * time.Second

// interruptPath takes the disk from the owner for as long as a SAN may need for a path failover.
func (c *cluster) interruptPath(ctx context.Context) error {
	if err := lostPath.begin(ctx, c, c.owner); err != nil {
		return err
	}
	if err := c.watchForResets(ctx, pathOutage); err != nil {
		return err
	}
	if err := lostPath.end(ctx, c, c.owner); err != nil {
		return err
	}
	return c.watchForResets(ctx, storageTimeout-pathOutage)
}

// hangTarget lets the disk behind the target hang. The nodes keep their sessions, and commands that need no data, such
// as those for reservations, are still answered.
func (c *cluster) hangTarget(ctx context.Context) error {
	if err := hungController.begin(ctx, c, targetHost); err != nil {
		return err
	}
	if err := c.outlastHang(ctx, c.Nodes...); err != nil {
		return err
	}
	return hungController.end(ctx, c, targetHost)
}

func (c *cluster) slowTarget(ctx context.Context) error { return c.slowDown(ctx, targetHost, nil) }

// These scripts write the node's name to a block of the file system, and read it. Both bypass the page cache.
const (
	markFile  = "/srv/nfs/mark"
	writeMark = "uname -n | dd of=" + markFile + " bs=4096 oflag=direct conv=sync,nocreat,notrunc status=none"
	readMark  = "dd if=" + markFile + " bs=4096 iflag=direct status=none | head -n 1"
)

// startMarking makes the owner write its mark until that fails, as a service would. It does nothing unless the disk
// is shared.
func (c *cluster) startMarking(ctx context.Context) error {
	if !c.storage.shared {
		return nil
	}
	return c.run(ctx, c.owner, "touch "+markFile+" && "+writeMark+" && sync "+markFile+" || exit\n"+
		"(touch /run/marking; while "+writeMark+"; do sleep 0.2; done; rm /run/marking) >/dev/console 2>&1 &")
}

// auditMarks ends the isolation of the former owner, and fails if that overwrites the mark of the new one.
func (c *cluster) auditMarks(ctx context.Context, restore func() error) error {
	if !c.storage.shared {
		return restore()
	}
	if err := c.run(ctx, c.standby, writeMark); err != nil {
		return err
	}
	if err := restore(); err != nil {
		return err
	}
	return c.await(ctx, func() error {
		_, err := c.query(ctx, c.owner, "test ! -e /run/marking")
		ended := err == nil || c.isOff(c.owner)
		mark, err := c.query(ctx, c.standby, readMark)
		if err != nil {
			return err
		}
		if strings.TrimSpace(mark) != c.standby {
			err := fmt.Errorf("a second writer: a block that the owner %s has written now has the mark %q", c.standby, mark)
			c.fail(err)
			return err
		}
		if !ended {
			return fmt.Errorf("%s is still trying to write", c.owner)
		}
		return nil
	})
}
