package daemon

import (
	"context"
	"runtime/debug"
	"time"

	"haven/cluster/api"
	"haven/internal/process"
	"haven/membership/published"
)

// releaseInterval is how long the status must be unchanged before free memory is released.
const releaseInterval = 3 * time.Second

// releaseMemory returns free heap to the kernel whenever the cluster has settled after a change, until ctx ends.
// A start or a failover leaves megabytes of garbage, and the kernel cannot swap out locked memory.
func releaseMemory(ctx context.Context, state *published.State) {
	var previous, released *api.Status
	for process.Tick(ctx, releaseInterval) == nil {
		current := state.Status()
		if current == previous && current != released {
			debug.FreeOSMemory()
			released = current
		}
		previous = current
	}
}
