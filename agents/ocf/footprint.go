package ocf

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"haven/agents"
)

// volumeGroupParams has the agents that only activate a volume group, with the parameter that names it.
var volumeGroupParams = map[string]string{"heartbeat:LVM": "volgrpname", "heartbeat:LVM-activate": "vgname"}

var _ agents.Confined = (*Agent)(nil)

// Footprint lists the active volumes of an LVM agent. What other agents act on is not known.
func (a *Agent) Footprint(_ context.Context, c *agents.Call) (agents.Footprint, error) {
	param, isLVM := volumeGroupParams[a.key()]
	params, err := a.params(c.Resource)
	if !isLVM || err != nil {
		return agents.Footprint{}, agents.ErrUnconfined
	}
	volumes := activeVolumes("/sys", params[param])
	if len(volumes) == 0 {
		return agents.Footprint{}, agents.ErrUnconfined
	}
	return agents.Footprint{Uses: volumes}, nil
}

// activeVolumes returns the block devices of a volume group. The device mapper calls them GROUP-VOLUME, and doubles
// the hyphens within both names.
func activeVolumes(sys, group string) (devices []string) {
	prefix := strings.ReplaceAll(group, "-", "--") + "-"
	dirs, _ := filepath.Glob(filepath.Join(sys, "class/block/dm-*"))
	for _, dir := range dirs {
		name, _ := os.ReadFile(filepath.Join(dir, "dm/name"))
		volume, ok := strings.CutPrefix(string(name), prefix)
		if ok && !strings.HasPrefix(volume, "-") {
			devices = append(devices, filepath.Base(dir))
		}
	}
	return devices
}
