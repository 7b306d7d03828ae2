package resources

import (
	"context"
	"math"
	"sync"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/queue"
)

// HookQueue carries out the effects RunHook, KeepRole and KeepHolding in their order. For a Configured effect it removes
// the records of deleted groups.
type HookQueue struct {
	manager *Manager
	effects *queue.Queue[protocol.Effect]
}

// NewHookQueue returns an empty queue, whose hooks the Manager runs.
func NewHookQueue(m *Manager) *HookQueue {
	return &HookQueue{manager: m, effects: queue.New[protocol.Effect]()}
}

// Put queues an effect. It never blocks, and is safe for concurrent use.
func (q *HookQueue) Put(e protocol.Effect) { q.effects.Put(e) }

// Run carries out the effects until ctx ends, and waits for the hooks that it has started. awaitOrphans is the result of
// Manager.KillOrphans.
func (q *HookQueue) Run(ctx context.Context, view View, awaitOrphans func(group string) error) {
	options := &q.manager.options
	var running sync.WaitGroup
	defer running.Wait()
	records := groupRecords{}
	for ended := false; !ended; {
		select {
		case <-ctx.Done():
			ended = true // the last roles and holdings must still be written
		case <-q.effects.Ready():
		}
		for _, e := range q.effects.Take(nil, math.MaxInt) {
			switch e := e.(type) {
			case protocol.KeepRole:
				records.addRole(e.Role)
				if err := q.manager.SaveRole(e.Role); err != nil {
					options.Log.Warn("cannot record which hooks have run: if havend restarts, it may repeat one",
						"group", e.Role.Group, "error", err)
				}
			case protocol.KeepHolding:
				records.addHolding(e.Holding)
				if err := SaveHolding(options.Dir, options.Boot, e.Holding); err != nil {
					options.Log.Warn("cannot record which resources run on this node: if havend restarts, it relies on its stored state",
						"group", e.Holding.Group, "error", err)
				}
			case protocol.Configured:
				c, _ := view.Config()
				for _, group := range records.expire(c) {
					ForgetGroup(options.Dir, group)
				}
			case protocol.RunHook:
				running.Go(func() {
					_ = awaitOrphans(e.Group) // the previous daemon's hook must not overlap this one; the daemon logs the error
					q.runHook(ctx, e)
				})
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
// the log, and only the holding would show that the group has stopped.
func (r groupRecords) expire(c *config.Cluster) (expired []string) {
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

func (q *HookQueue) runHook(ctx context.Context, h protocol.RunHook) {
	ended := protocol.HookEnded{Group: h.Group}
	if err := q.manager.RunHook(ctx, h); err != nil {
		failure := diag.Of(err).Or("the hook could not be run")
		ended.Failure = failure.Cause
		ended.Output = failure.Output
	}
	q.manager.options.Deliver(ended)
}
