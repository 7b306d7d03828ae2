package volume

import (
	"fmt"

	"haven/internal/phrase"
)

// Grow is the goal that the DRBD device, and a mounted ext4 or xfs on it, fill the smaller of the two disks.
type Grow struct{}

// minGrowth is the least number of bytes that is worth a resize. Less may be due to rounding, or to a larger
// activity log.
const minGrowth = 1 << 20

func (Grow) decide(s *situation) (decision, error) {
	primary, err := checkGrow(s)
	if err != nil {
		return decision{}, err
	}
	smaller, larger := s.copies[0], s.copies[1]
	if smaller.Disk.Size > larger.Disk.Size {
		smaller, larger = larger, smaller
	}

	if smaller.Disk.capacity() >= primary.Device.Size+minGrowth {
		if d := s.awaitSync(); d.wait != "" {
			return d, nil
		}
		return do(primary, resize), nil
	}
	// Growing a file system to its current size does nothing, so an interrupted run needs no record.
	if growCommand(primary) != nil && !s.hasTaken(primary, growFilesystem) {
		return do(primary, growFilesystem), nil
	}
	if larger.Disk.Size >= smaller.Disk.Size+minGrowth && !s.hasTaken(primary, resize) {
		return decision{}, fmt.Errorf("%s already fills %s on %s (%s): enlarge that disk too; the disk on %s is %s",
			s.resource, smaller.Disk.Path, smaller.Node, phrase.Size(smaller.Disk.Size),
			larger.Node, phrase.Size(larger.Disk.Size))
	}
	return s.awaitSync(), nil
}

// checkGrow returns the Primary, or an error if the resource cannot grow now.
func checkGrow(s *situation) (primary *Copy, err error) {
	for _, c := range s.copies {
		if !c.isAttached() || !c.Device.Connected {
			return nil, fmt.Errorf("%s can grow only while it is replicating, and it is not on %s: see haven drbd status on that node",
				s.resource, c.Node)
		}
		if c.File.Disk == "" {
			return nil, unsupportedLayout(s.resource)
		}
		if err := c.checkDisk(0); err != nil {
			return nil, err
		}
		if c.Device.Primary {
			primary = c
		}
	}
	if primary == nil {
		return nil, fmt.Errorf("%s can grow only online, and no node is Primary: start its group", s.resource)
	}
	return primary, nil
}

// growCommand returns the command that grows the mounted file system, or nil if Grow cannot grow that file system.
func growCommand(c *Copy) []string {
	switch c.Device.Filesystem {
	case "ext3", "ext4":
		return []string{"resize2fs", c.DevicePath()}
	case "xfs":
		return []string{"xfs_growfs", c.Device.Mount}
	}
	return nil
}

// CanGrowFilesystem reports whether the node has mounted a file system that Grow grows.
func (c *Copy) CanGrowFilesystem() bool { return growCommand(c) != nil }
