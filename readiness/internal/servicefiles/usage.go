package servicefiles

import (
	"slices"

	"haven/internal/mountinfo"
)

// Rehearsal says how much a node's newest rehearsal of a group has shown.
type Rehearsal string

// The values of a Rehearsal.
const (
	RehearsalNone       Rehearsal = ""
	RehearsalIncomplete Rehearsal = "incomplete" // a service has failed in the sandbox, for whatever reason
	RehearsalPassed     Rehearsal = "passed"
)

// Usage is what a group's services have used in their newest rehearsal on one node.
type Usage struct {
	Read      []string  `json:"read,omitempty"`    // the files and directories that the services have opened
	Written   []string  `json:"written,omitempty"` // the files that the services have written, and the directories that they have made
	Rehearsal Rehearsal `json:"rehearsal,omitempty"`
	Machine
}

// Machine has the facts about a node that decide which files can be expected to be the same on another.
type Machine struct {
	Addresses   []string `json:"addresses,omitempty"`    // the node's own, without virtual IPs
	LocalMounts []string `json:"local_mounts,omitempty"` // the mount points of its disks
	OtherMounts []string `json:"other_mounts,omitempty"` // the mount points of network file systems and the like
}

// systemMounts belong to the operating system, however a node is partitioned.
var systemMounts = []string{"/", "/etc", "/usr", "/usr/local", "/var", "/opt"}

// MachineWith returns a Machine that has these mounts.
func MachineWith(mounts []mountinfo.Mount) (m Machine) {
	for _, mount := range mounts {
		switch {
		case mount.FSType == "overlay": // a host of containers has hundreds
		case !slices.Contains(mountinfo.LocalTypes, mount.FSType):
			if mount.Point != "/" && !isWithinAny(mount.Point, "/proc", "/sys", "/dev", "/run") {
				m.OtherMounts = append(m.OtherMounts, mount.Point)
			}
		case MayBeCompared(mount.Point) && !slices.Contains(systemMounts, mount.Point):
			m.LocalMounts = append(m.LocalMounts, mount.Point)
		}
	}
	return m
}

// unequalMounts returns the mount points below which two nodes need not have the same files. What only one node has
// mounted may be storage that a script or a mount unit moves with the group.
func unequalMounts(a, b Usage) []string {
	isCommon := func(dir string) bool {
		return slices.Contains(a.LocalMounts, dir) && slices.Contains(b.LocalMounts, dir)
	}
	return slices.Concat(slices.DeleteFunc(slices.Concat(a.LocalMounts, b.LocalMounts), isCommon), a.OtherMounts, b.OtherMounts)
}

// ForPeer returns the part of a usage that another node needs for [Set.Select]. That node need not ask for packaged
// files which this node has just read.
func (u Usage) ForPeer() Usage {
	u.Read = slices.DeleteFunc(slices.Clone(u.Read), func(name string) bool {
		return isWithinAny(name, "/usr/lib", "/usr/share", "/usr/bin", "/usr/sbin") || !MayBeCompared(name)
	})
	u.Written = slices.DeleteFunc(slices.Clone(u.Written), func(name string) bool { return !MayBeCompared(name) })
	return u
}
