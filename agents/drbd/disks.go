package drbd

import (
	"context"
	"strconv"

	"haven/agents"
)

var _ agents.DiskUser = (*Agent)(nil)

// Disks returns the DRBD devices that the newest CopyState has seen; the disks below them are watched. It does not ask
// DRBD again, whose programs may block while a disk hangs.
func (a *Agent) Disks(_ context.Context, c *agents.Call) ([]string, error) {
	seen, _ := a.seenDevices.Load(c.Resource.StorageName())
	devices, _ := seen.([]string)
	return devices, nil
}

// rememberDevices records the answer for Disks.
func (a *Agent) rememberDevices(c *agents.Call, resources []Status) {
	var devices []string
	for _, s := range resources {
		for _, volume := range s.Volumes {
			devices = append(devices, "/dev/drbd"+strconv.Itoa(volume.Minor))
		}
	}
	a.seenDevices.Store(c.Resource.StorageName(), devices)
}
