// Package volume creates, resyncs, grows and deletes a DRBD resource on two nodes.
//
// A [Command] repeats three things: it observes both nodes, lets its [Goal] decide on one step, and has a node's
// [Server] take that step. Goals are pure functions of what was observed, so a command that was interrupted continues
// when it is run again. A server takes a step only if its node still is as observed, so a decision never applies to a
// disk that has changed since.
package volume

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/agents/drbd"
)

// Copy is what one node has of a resource.
type Copy struct {
	Node string `json:"-"`
	// Revision changes with every step on either node, and when the daemon restarts.
	Revision string `json:"revision"`
	// Busy is the step that the node is taking, for any resource, and BusyFor its duration so far. If they are
	// set, the other fields are not.
	Busy    Action        `json:"busy,omitempty"`
	BusyFor time.Duration `json:"busy_for,omitempty"`

	Host Host `json:"host"`
	File File `json:"file"`
	Disk Disk `json:"disk"`
	// Device is the zero value while the resource is down.
	Device Device `json:"device"`
	// Formatting means that this node has begun to make the file system, and has not finished.
	Formatting bool `json:"formatting,omitempty"`
	// KeptApart means that the node's daemon keeps the copy disconnected after a restore; see drbd.HoldMismatch.
	KeptApart bool `json:"kept_apart,omitempty"`
}

// Host holds what a resource file needs to know of a machine.
type Host struct {
	Name        string   `json:"name"`                  // as in uname -n
	Version     string   `json:"version"`               // of DRBD's kernel module
	Haven       string   `json:"haven"`                 // the path of the command
	Filesystems []string `json:"filesystems,omitempty"` // the types that the machine can make

	// These are set only if the node does not have the resource.
	Addresses  []netip.Addr `json:"addresses,omitempty"`
	UsedMinors []int        `json:"used_minors,omitempty"`
	UsedPorts  []int        `json:"used_ports,omitempty"`
}

// File is the file that defines the resource. It is the zero value if the node has no such file.
type File struct {
	Path  string `json:"path,omitempty"`
	Text  string `json:"text,omitempty"`
	Minor int    `json:"minor,omitempty"`
	// Disk is this node's backing device; empty if there are several volumes, or external metadata.
	Disk string `json:"disk,omitempty"`
}

// Disk is a backing device.
type Disk struct {
	Path string `json:"path,omitempty"`
	// Unusable says why the disk must not be written, even with a confirmation: the disk is missing, unreadable or in
	// use.
	Unusable string `json:"unusable,omitempty"`
	Size     int64  `json:"size,omitempty"` // bytes
	// Signatures has the types that wipefs finds, except DRBD's.
	Signatures []string `json:"signatures,omitempty"`
	// Written means that the disk's first block is not all zeros.
	Written bool `json:"written,omitempty"`
	// PartialXFS means that mkfs.xfs was interrupted on the disk.
	PartialXFS bool     `json:"partial_xfs,omitempty"`
	Metadata   Metadata `json:"metadata,omitempty"`
	// Generations has the current and earlier data generation UUIDs.
	Generations []uint64 `json:"generations,omitempty"`
}

// Metadata is the state of DRBD's metadata on a disk.
type Metadata string

const (
	noMetadata    Metadata = ""
	freshMetadata Metadata = "fresh" // as create-md has left it
	usedMetadata  Metadata = "used"
)

// Device is the state of the resource in the kernel.
type Device struct {
	State      string `json:"state,omitempty"` // of its disk, such as UpToDate
	Size       int64  `json:"size,omitempty"`  // bytes
	Primary    bool   `json:"primary,omitempty"`
	Connected  bool   `json:"connected,omitempty"`
	StandAlone bool   `json:"stand_alone,omitempty"`
	OutOfSync  bool   `json:"out_of_sync,omitempty"`
	// Blank means that the next connection resyncs every block to this copy. It is set only while the copy is kept apart.
	Blank bool `json:"blank,omitempty"`
	// Sync is the progress of a resync or verification; empty if none is running.
	Sync string `json:"sync,omitempty"`
	// Mount is a mount point of the device, and Filesystem its type.
	Mount      string `json:"mount,omitempty"`
	Filesystem string `json:"filesystem,omitempty"`
}

// DevicePath returns the path of the DRBD device, such as /dev/drbd0.
func (c *Copy) DevicePath() string { return fmt.Sprintf("/dev/drbd%d", c.File.Minor) }

func (c *Copy) isDefined() bool { return c.File.Path != "" }

func (c *Copy) isAttached() bool { return c.Device.State != "" && c.Device.State != drbd.Diskless }

// isComplete reports whether the attached disk has all data of some point in time.
func (d *Device) isComplete() bool {
	return slices.Contains([]string{drbd.UpToDate, drbd.Consistent, drbd.Outdated}, d.State)
}

// ownsDisk reports whether the node's resource file names the observed disk.
func (c *Copy) ownsDisk() bool { return c.isDefined() && c.File.Disk == c.Disk.Path }

// content lists the signatures and metadata on the disk. A disk without any can still have data; see protectData.
func (c *Copy) content() string {
	found := slices.Clone(c.Disk.Signatures)
	// An interrupted command leaves fresh metadata only on a disk that the command has zeroed and put into the resource
	// file.
	isPrepared := c.Disk.Metadata == freshMetadata && c.ownsDisk() && !c.Disk.Written
	if c.Disk.Metadata != noMetadata && !isPrepared {
		found = append(found, "DRBD metadata")
	}
	return strings.Join(found, ", ")
}

// checkDisk returns an error unless the disk may be written, and has room for size bytes of data.
func (c *Copy) checkDisk(size int64) error {
	if c.Disk.Unusable != "" {
		return fmt.Errorf("cannot use %s on %s: %s", c.Disk.Path, c.Node, c.Disk.Unusable)
	}
	if c.Disk.capacity() < size {
		return fmt.Errorf("%s on %s is too small: it has room for %d KiB of data, and needs %d KiB",
			c.Disk.Path, c.Node, c.Disk.capacity()>>10, size>>10)
	}
	return nil
}

// capacity returns the bytes that internal metadata leaves for data. The metadata consists of a superblock, the
// activity log, and a bitmap with one bit for each block.
func (d *Disk) capacity() int64 {
	const activityLog = 32 << 10
	const perBitmapBlock = 8 * blockSize * blockSize
	bitmap := (d.Size + perBitmapBlock - 1) / perBitmapBlock * blockSize
	return max(0, superblockOffset(d.Size)-activityLog-bitmap)
}

// isUnrelatedTo reports whether two disks are known to have no data generation in common.
func (d *Disk) isUnrelatedTo(other *Disk) bool {
	if len(d.Generations) == 0 || len(other.Generations) == 0 {
		return false
	}
	return !overlaps(d.Generations, other.Generations)
}

// Names end up in paths, command lines and drbd.conf, so they are restricted to what is harmless in all three.
var (
	validName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.-]{0,63}$`)
	validDisk = regexp.MustCompile(`^/dev/[A-Za-z0-9_.:+@=/-]{1,122}$`)
)

// CheckNames returns an error if the name of a resource, or the path of a disk, is invalid. disk may be empty.
func CheckNames(resource, disk string) error {
	isReserved := resource == "all" || strings.HasPrefix(resource, "minor-") // by drbdadm
	if !validName.MatchString(resource) || isReserved {
		return fmt.Errorf("%q is not a valid DRBD resource name: use a name such as r0", resource)
	}
	if disk == "" {
		return nil
	}
	if !validDisk.MatchString(disk) || filepath.Clean(disk) != disk || strings.HasPrefix(disk, "/dev/drbd") {
		return fmt.Errorf("%q is not a valid backing device: use a path such as /dev/vg0/r0", disk)
	}
	return nil
}
