package daemon

import (
	"context"
	"math"
	"sync"

	"haven/cluster/protocol"
	"haven/internal/diag"
	"haven/resources"
)

// runHooks carries out the effects RunHook, KeepRole and KeepHolding in their order, until ctx ends.
func (d *daemon) runHooks(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for ended := false; !ended; {
		select {
		case <-ctx.Done():
			ended = true // the last roles and holdings must still be written
		case <-d.hooks.ready:
		}
		for _, e := range d.hooks.take(nil, math.MaxInt) {
			switch e := e.(type) {
			case protocol.KeepRole:
				if err := d.manager.SaveRole(e.Role); err != nil {
					d.log.Warn("cannot record which hooks have run: if havend restarts, it may repeat one",
						"group", e.Role.Group, "error", err)
				}
			case protocol.KeepHolding:
				if err := resources.SaveHolding(d.settings.RunDir, d.boot, e.Holding); err != nil {
					d.log.Warn("cannot record which resources run here: if havend restarts, it relies on its stored state",
						"group", e.Holding.Group, "error", err)
				}
			case protocol.RunHook:
				running.Go(func() { d.runGroupHook(ctx, e) })
			}
		}
	}
}

func (d *daemon) runGroupHook(ctx context.Context, h protocol.RunHook) {
	_ = d.awaitOrphans(h.Group) // the previous daemon's hook must not overlap this one; startOperations logs the error
	ended := protocol.HookEnded{Group: h.Group}
	if err := d.manager.RunHook(ctx, h); err != nil {
		failure := diag.Of(err).Or("it could not be run")
		ended.Failure = failure.Cause
		ended.Output = failure.Output
	}
	d.deliver(ended)
}
