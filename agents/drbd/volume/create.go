package volume

import (
	"fmt"
	"net/netip"
	"slices"

	"haven/agents/drbd"
	"haven/config"
	"haven/internal/phrase"
)

// NoFilesystem is the file system type of a raw volume.
const NoFilesystem = "none"

// Filesystems lists the values of Create.Filesystem.
var Filesystems = []string{"ext4", "xfs", NoFilesystem}

// minSize has the smallest volume for each file system, in bytes. The minimum of xfs is enforced by mkfs.xfs.
var minSize = map[string]int64{"ext4": 4 << 20, "xfs": 300 << 20, NoFilesystem: 1 << 20}

// Create is the goal of a new, empty volume that is connected and UpToDate on both nodes.
type Create struct {
	Cluster    *config.Cluster
	Filesystem string // one of Filesystems
	// Link has the networks or addresses over which the nodes replicate. The default is the cluster's first link.
	Link []netip.Prefix
	// Secret authenticates the nodes to each other: at most 63 letters and digits. An existing file keeps its own
	// secret.
	Secret string
}

func (g Create) decide(s *situation) (decision, error) {
	exists := false
	for _, c := range s.copies {
		if c.isDefined() && !c.ownsDisk() {
			return decision{}, fmt.Errorf("%s already exists on %s with another disk (%s): choose another name; "+
				"or, if that disk was a mistake, first run haven drbd delete %[1]s, which keeps the data", phrase.Shell(s.resource), c.Node, c.File.Path)
		}
		if address := addressOf(c.File.Text, c.Host.Name).Addr(); address.IsValid() && g.Link != nil && !g.isOnLink(address) {
			return decision{}, fmt.Errorf("%s already exists, and replicates over %s on %s: to change that, edit %s on both nodes",
				s.resource, address, c.Node, c.File.Path)
		}
		mayHaveData := c.Disk.Metadata == usedMetadata || c.Device.isComplete() || c.Device.Primary
		if c.isDefined() && mayHaveData {
			exists = true
		}
	}
	if exists {
		return g.complete(s)
	}

	if err := g.check(s); err != nil {
		return decision{}, err
	}
	files, err := g.resourceFiles(s)
	if err != nil {
		return decision{}, err
	}
	if d, ok := protectData(s, s.copies[:]...); !ok {
		return d, nil
	}
	return g.build(s, files), nil
}

// check returns an error if either node cannot have the new volume.
func (g Create) check(s *situation) error {
	for _, c := range s.copies {
		if err := c.checkDisk(minSize[g.Filesystem]); err != nil {
			return err
		}
		if g.Filesystem != NoFilesystem && !slices.Contains(c.Host.Filesystems, g.Filesystem) {
			return fmt.Errorf("mkfs.%s is not on %s: install %s", g.Filesystem, c.Node, mkfs[g.Filesystem].pkg)
		}
	}
	return nil
}

// build returns the next step towards a volume that has never had data.
func (g Create) build(s *situation, files [2]string) decision {
	// Once a resource file names a disk, old metadata on that disk would be mistaken for this volume's metadata.
	for _, c := range s.copies {
		if c.content() != "" {
			return do(c, wipe)
		}
	}
	for i, c := range s.copies {
		if !c.isDefined() {
			return doWith(c, writeFile, files[i])
		}
	}
	for _, c := range s.copies {
		if c.Disk.Metadata == noMetadata {
			return do(c, createMetadata)
		}
		if !c.isAttached() || c.Device.StandAlone {
			return do(c, bringUp)
		}
	}
	if !s.bothInconsistent() {
		return s.awaitSync()
	}
	return doWith(s.copies[0], format, g.Filesystem)
}

func (s *situation) bothInconsistent() bool {
	for _, c := range s.copies {
		if !c.Device.Connected || c.Device.State != drbd.Inconsistent {
			return false
		}
	}
	return true
}

// complete decides for a volume that may have data. It only finishes what an interrupted command has left.
func (g Create) complete(s *situation) (decision, error) {
	first := s.copies[0]
	for _, c := range s.copies {
		isPrepared := c.Disk.Metadata == freshMetadata && c.content() == ""
		hasCopy := c.isAttached() || c.Disk.Metadata == usedMetadata || isPrepared
		isBroken := !first.Formatting && (c.Device.State == drbd.Diskless || c.Device.StandAlone)
		if !c.isDefined() || !hasCopy || isBroken {
			return decision{}, fmt.Errorf("%s already exists, but is not replicating on %s: see haven drbd status there, "+
				"and haven drbd resync --help", s.resource, c.Node)
		}
	}
	for _, c := range s.copies {
		if !c.isAttached() || c.Device.StandAlone {
			return do(c, bringUp), nil
		}
	}
	if first.Formatting {
		return g.resumeFormat(s)
	}
	return s.awaitSync(), nil
}

// resumeFormat decides after a crash during the format step. Somebody may have used the volume since.
func (g Create) resumeFormat(s *situation) (decision, error) {
	if d := s.awaitSync(); d.wait != "" && !s.bothInconsistent() {
		return d, nil
	}
	if err := g.check(s); err != nil {
		return decision{}, err
	}
	first := s.copies[0]
	hasData := first.Disk.Written || len(first.Disk.Signatures) > 0
	group, _, inGroup := drbd.GroupOf(g.Cluster, s.resource)
	if hasData && !first.Disk.PartialXFS {
		if inGroup || first.Device.Mount != "" {
			return doWith(first, finishFormat, keepRole), nil
		}
		return do(first, finishFormat), nil
	}
	if inGroup {
		question := s.unconfirmed(first, "has no file system yet, but group "+group.Name+" may have written to it")
		if question != nil {
			return decision{confirm: question}, nil
		}
	}
	return doWith(first, format, g.Filesystem), nil
}
