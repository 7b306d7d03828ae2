package observer

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"haven/internal/mountinfo"
	"haven/test/chaos/site"
)

const (
	// DiskSuffix ends the name of each resource that is a mount. It is a tmpfs whose source is that name.
	DiskSuffix = "-disk"
	// HandOption is the mount option by which the observer tells an administrator's mount from one of Haven's.
	HandOption = "nodiratime"
)

// MountPoint returns the directory on which a disk is mounted.
func MountPoint(disk string) string { return "/root/" + disk }

// mount is a disk in the mount table of a machine.
type mount struct {
	disk   string
	byHand bool
}

// mountsOf returns the disks in a machine's mount table. It has none while it is off.
func mountsOf(m *site.Machine) (mounts []mount) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", m.PID()))
	table, _ := mountinfo.Parse(string(text)) // the kernel has written it
	for _, entry := range table {
		if strings.HasSuffix(entry.Source, DiskSuffix) {
			mounts = append(mounts, mount{entry.Source, mountinfo.HasOption(entry.Options, HandOption)})
		}
	}
	return mounts
}

func hasDisk(mounts []mount, disk string) bool {
	return slices.ContainsFunc(mounts, func(m mount) bool { return m.disk == disk })
}

// mountSampler reports each mount that Haven makes while another machine has the disk mounted, whoever has mounted it
// there. It is not safe for concurrent use.
type mountSampler struct {
	onConflict func(resource string, err error)
	last       map[*site.Machine][]mount
}

func (s *mountSampler) sample(m *site.Machine) {
	before := s.last[m]
	s.last[m] = mountsOf(m)
	for _, found := range s.last[m] {
		if found.byHand || slices.Contains(before, found) {
			continue
		}
		for other, mounts := range s.last {
			// Read the other table again: the disk may have moved between the two samples.
			if other != m && hasDisk(mounts, found.disk) && hasDisk(mountsOf(other), found.disk) {
				s.onConflict(found.disk, fmt.Errorf("%s was mounted on %s while it was mounted on %s", found.disk, m, other))
			}
		}
	}
}
