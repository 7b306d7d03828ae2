package ocf

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// How long the list of a volume group's physical volumes is used, and how long an empty list.
const (
	physicalVolumesLifetime   = 10 * time.Minute
	noPhysicalVolumesLifetime = time.Minute
)

// physicalVolumes is a cached answer of pvs(8).
type physicalVolumes struct {
	paths []string
	until time.Time
}

var _ agents.DiskUser = (*Agent)(nil)

// Disks returns the active logical volumes of an LVM agent. A standby has none, so on a standby Disks returns the
// physical volumes. On the owner the physical volumes do not count, because one may be unused, or a failed part of a
// mirror. The disks of other agents are not known.
func (a *Agent) Disks(ctx context.Context, c *agents.Call) ([]string, error) {
	param, isLVM := volumeGroupParams[a.key()]
	if !isLVM {
		return nil, nil
	}
	if slices.ContainsFunc(c.Earlier, isSelfFencing) {
		return nil, nil // DRBD or a reservation has named the disks
	}
	params, err := a.params(c.Resource)
	if err != nil {
		return nil, err
	}
	group := params[param]
	if active, _ := filepath.Glob(filepath.Join("/dev", group, "*")); group != "" && len(active) > 0 {
		return active, nil
	}
	cached, _ := a.tree.physicalVolumes.Load(group)
	known, _ := cached.(physicalVolumes)
	if time.Now().Before(known.until) {
		return known.paths, nil
	}

	paths, err := listPhysicalVolumes(ctx, c.Runner, group)
	if len(paths) > 0 {
		known.paths = paths // LVM finds nothing while the storage is away, and the disks must stay watched
	}
	known.until = time.Now().Add(physicalVolumesLifetime)
	if len(known.paths) == 0 {
		known.until = time.Now().Add(noPhysicalVolumesLifetime)
	}
	a.tree.physicalVolumes.Store(group, known)
	return known.paths, err
}

func isSelfFencing(r config.Resource) bool { return r.SelfFencing }

// listPhysicalVolumes takes no lock, and also finds a volume group that belongs to another node.
func listPhysicalVolumes(ctx context.Context, runner process.Runner, group string) (paths []string, err error) {
	out, err := runner.Run(ctx, process.Command{
		Path:           process.Find("lvm"),
		Args:           []string{"pvs", "--readonly", "--foreign", "--noheadings", "--options", "vg_name,pv_name"},
		SeparateStdout: true,
	})
	if err != nil {
		return nil, diag.Errorf("list the physical volumes of %s: %w", group, err)
	}
	for line := range strings.Lines(out.Stdout) {
		fields := strings.Fields(line)
		if len(fields) == 2 && fields[0] == group && strings.HasPrefix(fields[1], "/") {
			paths = append(paths, fields[1])
		}
	}
	return paths, nil
}
