package filesystem

import (
	"context"
	"path/filepath"
	"strings"

	"haven/agents"
)

var _ agents.DiskUser = (*Agent)(nil)

// Disks returns the device or image of the file system, and the other devices of the same Btrfs.
func (a *Agent) Disks(ctx context.Context, c *agents.Call) ([]string, error) {
	d, err := parseDefinition(c.Resource)
	if err != nil || d.kind != kindStorage {
		return nil, err
	}
	// Without a Runner, a label is looked up only in udev's links. findfs would read all disks.
	x, err := a.locate(ctx, &agents.Call{}, d, nil)
	if err != nil || !filepath.IsAbs(x.path) {
		return nil, err
	}
	paths := []string{x.path}
	if x.btrfs != "" {
		for _, member := range x.names[1:] {
			paths = append(paths, "/dev/"+strings.ReplaceAll(member, "!", "/"))
		}
	}
	return paths, nil
}
