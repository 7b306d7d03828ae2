// Package disk finds the disks below a device or a directory, and measures for how long each of them has left requests
// unanswered.
//
// The kernel's counters (Documentation/block/stat.rst) show that a disk completes requests, but not always that one is
// waiting: a suspended device-mapper device and a blocked SCSI device hold requests without counting them. So a Watcher
// sends a request of its own, the probe, to a disk that completes nothing.
package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"haven/internal/blockdev"
	"haven/internal/mountinfo"
)

// Disk is something that can hang: a block device, or a directory whose block device is unknown or inaccessible.
type Disk struct {
	// Path is the device that a probe reads, such as /dev/dm-0, or the directory to which it writes.
	Path string
	// Name is the name in /sys/class/block, such as dm-0. It is empty without a block device, as on ZFS or NFS.
	Name string
}

// Sysfs is the mount point of a sysfs(5).
type Sysfs string

// Sys is the sysfs of this machine.
const Sys Sysfs = "/sys"

// Find returns the disks that store the data of a block device, a file or a directory. It returns none if the path does
// not exist. It opens no device, but it may block if the path is on a file system that hangs.
//
// DRBD suspends I/O on purpose, and also waits for its peer. So for a DRBD device, and for anything that is built on one,
// Find returns the local disks below DRBD.
func (sys Sysfs) Find(path string) []Disk {
	var info unix.Stat_t
	if err := unix.Stat(path, &info); err != nil {
		return nil
	}
	isDirectory := info.Mode&unix.S_IFMT == unix.S_IFDIR
	name := sys.deviceOf(path, &info)
	if name == "" && isDirectory {
		return []Disk{{Path: path}}
	}
	if name == "" {
		return nil
	}

	var disks []Disk
	for _, local := range sys.LocalDevices(name) {
		d := blockDevice(local)
		if isDirectory && unix.Access(d.Path, unix.R_OK) != nil {
			d.Path = path // as in a container
		}
		disks = append(disks, d)
	}
	return disks
}

// blockDevice returns the disk with a name in sysfs, where an exclamation mark stands for a slash.
func blockDevice(name string) Disk {
	return Disk{Path: "/dev/" + strings.ReplaceAll(name, "!", "/"), Name: name}
}

// deviceOf returns the name of the block device that a path is, or is stored on; or "".
func (sys Sysfs) deviceOf(path string, info *unix.Stat_t) string {
	if info.Mode&unix.S_IFMT == unix.S_IFBLK {
		return sys.nameOf(info.Rdev)
	}
	if name := sys.nameOf(info.Dev); name != "" {
		return name
	}
	var source unix.Stat_t
	if err := unix.Stat(btrfsSource(path), &source); err != nil {
		return ""
	}
	return sys.nameOf(source.Rdev)
}

// btrfsSource returns the device from which the Btrfs that contains a path was mounted, or "". The files of Btrfs have
// device numbers that belong to no device.
func btrfsSource(path string) (source string) {
	path, _ = filepath.EvalSymlinks(path)       // an empty path is in no mount but the root
	mounts, _ := mountinfo.Read(mountinfo.Self) // without the mounts, the device is unknown
	var deepest mountinfo.Mount
	for _, m := range mounts {
		contains := strings.HasPrefix(path+"/", strings.TrimSuffix(m.Point, "/")+"/")
		if contains && len(m.Point) >= len(deepest.Point) {
			deepest = m
		}
	}
	if deepest.FSType != "btrfs" {
		return ""
	}
	return deepest.Source
}

func (sys Sysfs) nameOf(number uint64) string {
	link, err := os.Readlink(fmt.Sprintf("%s/dev/block/%d:%d", sys, unix.Major(number), unix.Minor(number)))
	if err != nil {
		return ""
	}
	return filepath.Base(link)
}

// LocalDevices returns the device itself or, if DRBD is involved, the uppermost devices that do not depend on DRBD.
func (sys Sysfs) LocalDevices(name string) (local []string) {
	isDRBD := func(name string) bool { return strings.HasPrefix(name, "drbd") }
	if !slices.ContainsFunc(sys.stack(name), isDRBD) {
		return []string{name}
	}
	for _, lower := range blockdev.Below(string(sys), name) {
		local = append(local, sys.LocalDevices(lower)...)
	}
	return local
}

// stack returns a block device and all that it is built on.
func (sys Sysfs) stack(name string) []string {
	names := []string{name}
	for _, lower := range blockdev.Below(string(sys), name) {
		names = append(names, sys.stack(lower)...)
	}
	return names
}

// paths returns the single paths of the multipath devices that a disk is, or is built on.
func (sys Sysfs) paths(d Disk) (paths []Disk) {
	for _, name := range sys.stack(d.Name) {
		if !strings.HasPrefix(sys.read(name, "dm/uuid"), "mpath-") {
			continue
		}
		for _, path := range blockdev.Below(string(sys), name) {
			paths = append(paths, blockDevice(path))
		}
	}
	return paths
}

// Label returns the path by which an administrator knows a disk, such as /dev/mapper/vg0-r0.
func (sys Sysfs) Label(d Disk) string {
	if name := sys.read(d.Name, "dm/name"); name != "" {
		return "/dev/mapper/" + name
	}
	return d.Path
}

// completions returns a text that changes when a block device completes requests, even with an error.
//
// The text consists of the times that the completed requests have taken. The number of requests would not do:
// the device mapper of Linux 6.1 counts a request when it is submitted. A very quick request may add no time, which
// only causes a probe.
func (sys Sysfs) completions(name string) string {
	c := sys.counters(name)
	return fmt.Sprint(c.ReadTime, c.WriteTime, c.DiscardTime, c.FlushTime)
}

// completionsBelow is completions for all devices that the named device is built on.
func (sys Sysfs) completionsBelow(name string) string {
	var all []string
	for _, lower := range sys.stack(name)[1:] {
		all = append(all, sys.completions(lower))
	}
	return strings.Join(all, ",")
}

// isWriting reports whether a block device is known to have writes in flight. Only the request queues and the device
// mapper are believed. Other drivers, such as md, count for themselves, and some versions lose count.
func (sys Sysfs) isWriting(name string) bool {
	var reads, writes int32
	if _, err := fmt.Sscan(sys.read(name, "inflight"), &reads, &writes); err != nil || writes <= 0 {
		return false
	}
	whole := blockdev.WholeDisk(string(sys), name)
	if sys.read(whole, "queue/iostats") == "0" {
		return false // completed requests would not be counted
	}
	return sys.has(whole, "mq") || sys.has(whole, "dm")
}

func (sys Sysfs) counters(name string) blockdev.Counters {
	return blockdev.ReadCounters(blockdev.Dir(string(sys), name))
}

func (sys Sysfs) file(name, attribute string) string {
	return filepath.Join(blockdev.Dir(string(sys), name), attribute)
}

func (sys Sysfs) has(name, attribute string) bool {
	_, err := os.Stat(sys.file(name, attribute))
	return err == nil
}

// read returns an attribute of a block device, or "" if there is no such device or attribute.
func (sys Sysfs) read(name, attribute string) string {
	text, _ := os.ReadFile(sys.file(name, attribute))
	return strings.TrimSpace(string(text))
}
