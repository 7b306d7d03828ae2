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

// runHooks carries out the effects RunHook, KeepRole and KeepHolding in their order, until ctx ends. For a Configured
// effect it removes the records of deleted groups.
func (d *daemon) runHooks(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	records := groupRecords{}
	for ended := false; !ended; {
		select {
		case <-ctx.Done():
			ended = true // the last roles and holdings must still be written
		case <-d.hooks.ready:
		}
		for _, e := range d.hooks.take(nil, math.MaxInt) {
			switch e := e.(type) {
			case protocol.KeepRole:
				records.addRole(e.Role)
				if err := d.manager.SaveRole(e.Role); err != nil {
					d.log.Warn("cannot record which hooks have run: if havend restarts, it may repeat one",
						"group", e.Role.Group, "error", err)
				}
			case protocol.KeepHolding:
				records.addHolding(e.Holding)
				if err := resources.SaveHolding(d.settings.RunDir, d.boot, e.Holding); err != nil {
					d.log.Warn("cannot record which resources run on this node: if havend restarts, it relies on its stored state",
						"group", e.Holding.Group, "error", err)
				}
			case protocol.Configured:
				c, _ := d.published.Config()
				for _, group := range records.expire(c) {
					resources.ForgetGroup(d.settings.RunDir, group)
				}
			case protocol.RunHook:
				running.Go(func() { d.runGroupHook(ctx, e) })
			}
		}
	}
}

// groupRecords tracks the groups that have a role or a holding in the run directory, by name.
type groupRecords map[string]groupRecord

type groupRecord struct {
	held    bool // the group's resources may be running on this node
	deleted bool // the group was missing from the previous configuration
}

func (r groupRecords) addRole(role protocol.HookRole) {
	r[role.Group] = groupRecord{held: r[role.Group].held}
}

func (r groupRecords) addHolding(h protocol.Holding) {
	r[h.Group] = groupRecord{held: h.Definition != nil}
}

// expire returns the stopped groups that are missing from both c and the previous configuration, and forgets them. One
// change is not enough: the stored commit index lags by a write, so a restarted daemon could still find its grant in
// the log, and only the holding would show that the group has stopped. c may be nil.
func (r groupRecords) expire(c *config.Cluster) (expired []string) {
	if c == nil {
		return nil
	}
	positions := c.GroupIndexes()
	for group, record := range r {
		if record.held {
			continue
		}
		_, configured := positions[group]
		r[group] = groupRecord{deleted: !configured}
		if record.deleted && !configured {
			expired = append(expired, group)
			delete(r, group)
		}
	}
	return expired
}

func (d *daemon) runGroupHook(ctx context.Context, h protocol.RunHook) {
	_ = d.awaitOrphans(h.Group) // the previous daemon's hook must not overlap this one; startOperations logs the error
	ended := protocol.HookEnded{Group: h.Group}
	if err := d.manager.RunHook(ctx, h); err != nil {
		failure := diag.Of(err).Or("the hook could not be run")
		ended.Failure = failure.Cause
		ended.Output = failure.Output
	}
	d.deliver(ended)
}
