package nfs

import (
	"context"
	"slices"

	"haven/agents"
	"haven/internal/diag"
)

// Footprint is empty: exports and state are on the group's file systems, which report their own footprints. But the
// server grants locks from its memory, so only the loss of its virtual IP keeps the server from granting more.
func (*Agent) Footprint(_ context.Context, c *agents.Call) (agents.Footprint, error) {
	if len(virtualIPs(slices.Concat(c.Earlier, c.Later))) == 0 {
		return agents.Footprint{}, diag.New("it has no virtual IP, so clients would still reach the old server")
	}
	return agents.Footprint{}, nil
}
