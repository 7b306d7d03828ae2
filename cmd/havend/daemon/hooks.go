package daemon

import (
	"context"
	"math"
	"sync"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/resources"
)

// runHooks carries out the effects RunHook, KeepRole and KeepHolding in their order, until ctx ends.
// At a Configured it removes the records of deleted groups.
func (d *daemon) runHooks(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	stopped := stoppedGroups{}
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
				stopped.record(e.Holding)
				if err := resources.SaveHolding(d.settings.RunDir, d.boot, e.Holding); err != nil {
					d.log.Warn("cannot record which resources run here: if havend restarts, it relies on its stored state",
						"group", e.Holding.Group, "error", err)
				}
			case protocol.Configured:
				c, _ := d.view.Config()
				for _, group := range stopped.expire(c) {
					resources.ForgetGroup(d.settings.RunDir, group)
				}
			case protocol.RunHook:
				running.Go(func() { d.runGroupHook(ctx, e) })
			}
		}
	}
}

// stoppedGroups has the groups that are recorded as stopped. The value says whether expire has found one deleted.
type stoppedGroups map[string]bool

func (s stoppedGroups) record(h protocol.Holding) {
	if h.Definition == nil {
		s[h.Group] = false
	} else {
		delete(s, h.Group)
	}
}

// expire takes the configuration after a change, or nil, and returns the groups whose records are no longer needed. A
// record overrules a grant in the stored log, whose commit index lags until the next write. So it stays for one more change.
func (s stoppedGroups) expire(c *config.Cluster) (expired []string) {
	if c == nil {
		return nil
	}
	for group, wasDeleted := range s {
		_, configured := c.Group(group)
		s[group] = !configured
		if wasDeleted && !configured {
			expired = append(expired, group)
			delete(s, group)
		}
	}
	return expired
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
