package filesystem

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents"
	"haven/internal/diag"
)

var _ agents.Confined = (*Agent)(nil)

// Footprint lists the block devices of the mounted file system, also for a bind mount.
func (a *Agent) Footprint(_ context.Context, c *agents.Call) (agents.Footprint, error) {
	d, err := parseDefinition(c.Resource)
	if err != nil {
		return agents.Footprint{}, err
	}
	here, err := a.ownView()
	if err != nil {
		return agents.Footprint{}, err
	}
	mounts := here.mounts.at(canonical(d.directory, here.mounts))
	if len(mounts) == 0 || d.kind != kindStorage && d.kind != kindBind || slices.ContainsFunc(d.options, namesDevice) {
		return agents.Footprint{}, agents.ErrUnconfined
	}

	m := mounts[len(mounts)-1]
	link, err := os.Readlink(filepath.Join(a.Sys, "dev/block", m.Dev))
	if m.FSType == "btrfs" { // the device number of a btrfs mount belongs to no block device
		link, err = filepath.EvalSymlinks(m.Source)
	}
	if err != nil {
		return agents.Footprint{}, diag.New("it is not on a block device")
	}
	x := device{names: []string{filepath.Base(link)}}
	x.addBtrfsMembers(a.Sys)
	return agents.Footprint{Uses: x.names}, nil
}

// namesDevice reports whether a mount option adds a device, such as an external journal.
func namesDevice(option string) bool {
	name, _, _ := strings.Cut(option, "=")
	return slices.Contains([]string{"logdev", "rtdev", "journal_dev", "journal_path"}, name)
}
