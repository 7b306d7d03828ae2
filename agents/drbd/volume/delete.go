package volume

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"haven/agents/drbd"
	"haven/config"
	"haven/internal/phrase"
)

// deletedSuffix is appended to the name of a deleted resource's file, so that drbd.conf no longer includes it.
const deletedSuffix = ".deleted"

// Delete is the goal that neither node has the resource. It writes to no disk. The Target that the operator must
// confirm is the resource.
type Delete struct{ Cluster *config.Cluster }

func (g Delete) decide(s *situation) (decision, error) {
	if group, _, ok := drbd.GroupOf(g.Cluster, s.resource); ok {
		return decision{}, fmt.Errorf("group %s uses %s: first remove it from the group's line, or run: haven configure delete %[1]s",
			phrase.Shell(group.Name), s.resource)
	}
	var questions []Overwrite
	for _, c := range s.copies {
		if !c.isDefined() {
			continue
		}
		if err := checkDeletable(s.resource, c); err != nil {
			return decision{}, err
		}
		questions = append(questions, Overwrite{Target: s.resource, Reason: describeDeletion(c)})
	}
	if questions != nil && !slices.Contains(s.confirmed, s.resource) {
		return decision{confirm: questions}, nil
	}

	// DRBD refuses to take down a device that is open. Then both nodes still have their file.
	for _, c := range s.copies {
		if c.Device.State != "" {
			return do(c, takeDown), nil
		}
	}
	for _, c := range s.copies {
		if c.isDefined() {
			return do(c, removeFile), nil
		}
	}
	return decision{}, nil
}

// checkDeletable returns an error if the resource is in use on a node, or drbdadm would miss its file.
func checkDeletable(resource string, c *Copy) error {
	if c.Device.Primary {
		return fmt.Errorf("%s is Primary on %s, and may be in use: unmount %s, and run on that node: drbdadm secondary %[1]s",
			phrase.Shell(resource), c.Node, c.DevicePath())
	}
	_, isAlone := drbd.ParseResource(c.File.Text)
	isIncludedByPattern, _ := filepath.Match(filePath("*"), c.File.Path) // the pattern is valid
	if !isAlone || !isIncludedByPattern {
		return fmt.Errorf("%s has no file of its own in /etc/drbd.d on %s: on both nodes, run drbdadm down %[1]s, and remove it from %[3]s",
			phrase.Shell(resource), c.Node, c.File.Path)
	}
	return nil
}

// describeDeletion says what becomes of a copy, and how to reach its data.
func describeDeletion(c *Copy) string {
	state := cmp.Or(c.Device.State, "down")
	if !c.Device.Connected {
		state += ", not connected: it may differ from the peer's"
	}
	text := fmt.Sprintf("%s: %s is removed, and %s is renamed to %[3]s%s. The data stays on %s (%s).",
		c.Node, c.DevicePath(), c.File.Path, deletedSuffix, cmp.Or(c.File.Disk, "its disks"), state)
	for _, signature := range c.Disk.Signatures {
		if _, isFilesystem := mkfs[signature]; isFilesystem {
			text += fmt.Sprintf("\n  to read it afterwards, run on that node: mount -o ro -t %s %s /mnt", phrase.Shell(signature), phrase.Shell(c.Disk.Path))
		}
	}
	return text
}
