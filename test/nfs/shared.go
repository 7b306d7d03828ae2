package main

import (
	"context"
	"fmt"
	"strings"

	"haven/test/scenario"
)

// storageLink has only the shared disk, so an owner that is cut off from the cluster can still reach it.
const storageLink = 2

const (
	reserveDisk = "reservation::" + scenario.SharedDiskPath
	mountVolume = "ocf:heartbeat:LVM-activate::vgname=san::vg_access_mode=system_id Filesystem::/dev/san/nfs::/srv/nfs"
)

// sharedStorage returns the storage of docs/how-to/shared-disk.md, with these resources. A client is the target,
// since no fault touches those.
func sharedStorage(resources string) storage {
	return storage{
		packages: "lvm2 sg3-utils resource-agents nfs-kernel-server fio socat",
		topology: "links 2\nsan c3 260M",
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
			{"pause-again", (*cluster).pauseOwner}, // only the reservation protects from a pause
			{"pause-in-start", (*cluster).pauseInStart},
			{"storage-away", (*cluster).cutStorage},
		},
	}
}

// pauseOwnerUnplugged lets the owner resume with its disk, but keeps the clients from it while it has the virtual IP.
// The disk fails its writes, and no program on it can act before nfsd passes that on: see docs/known-limits.md.
func (c *cluster) pauseOwnerUnplugged(ctx context.Context) error {
	owner := c.hosts[c.owner]
	isolate := func() error {
		if err := owner.Pause(); err != nil {
			return err
		}
		return owner.Cut(1)
	}
	if err := c.isolateOwner(ctx, isolate, func() error { return c.resume(ctx, c.owner) }); err != nil {
		return err
	}
	err := c.await(ctx, func() error {
		_, err := c.query(ctx, c.owner, "! { "+hasAddress+"; }")
		if err != nil && !c.isOff(ctx, c.owner) {
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	return owner.Join(1)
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

// cutStorage takes the disk from the owner until the status warns. That must not stop the group.
func (c *cluster) cutStorage(ctx context.Context) error {
	if err := c.awaitScript(ctx, c.standby, "haven status -s"); err != nil { // a grace period is a warning too
		return err
	}
	owner := c.hosts[c.owner]
	if err := owner.Cut(storageLink); err != nil {
		return err
	}
	if err := c.awaitScript(ctx, c.standby, "! haven status -s"); err != nil {
		return err
	}
	if err := owner.Join(storageLink); err != nil {
		return err
	}
	if err := c.workload.awaitWrites(ctx); err != nil {
		return err
	}
	return c.run(ctx, c.owner, hasAddress)
}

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
		ended := err == nil || c.isOff(ctx, c.owner)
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
