package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// maxQueuedHooks limits the queue of one group. Roles that come and go while the queue is full get no hook.
const maxQueuedHooks = 64

// hookQueue holds the hooks of one group on this node.
type hookQueue struct {
	done    protocol.HookRole // the role according to the hooks that have run, which the driver saves for the next daemon
	waiting []queuedHook
	running bool // waiting[0] is running
	full    bool // a warning about the full queue has been logged

	// These fields describe the role that the node will have once the queue is empty.
	lastQueued config.Hook
	started    bool
	hasRole    bool // a hook has been queued or skipped during this boot

	idleSince   clock.Instant // since when the group is stopped on this node with no hook queued; see roleHookDelay
	handingOver bool          // the group has been stopped on purpose, and the resulting hooks have not ended
}

type queuedHook struct {
	hook    config.Hook
	reason  string
	skipped bool // the entry changes the role without running a command
}

// enqueue queues a hook, unless the same hook was queued last.
func (h *hookQueue) enqueue(hook config.Hook, reason string) {
	h.put(queuedHook{hook: hook, reason: reason})
}

// skipTo changes the role without running its hook.
func (h *hookQueue) skipTo(hook config.Hook) { h.put(queuedHook{hook: hook, skipped: true}) }

func (h *hookQueue) put(q queuedHook) {
	if h.lastQueued == q.hook {
		return
	}
	h.waiting = append(h.waiting, q)
	h.lastQueued = q.hook
	h.hasRole = true
	h.idleSince = clock.Instant{}
	switch q.hook {
	case config.HookStart:
		h.started = true
	case config.HookStop:
		h.started = false
	}
}

// busy reports whether a hook runs or waits. h may be nil.
func (h *hookQueue) busy() bool { return h != nil && len(h.waiting) > 0 }

// unfinished reports whether a hook runs or waits, or the stop hook is still to come. h may be nil.
func (h *hookQueue) unfinished() bool { return h.busy() || h != nil && h.started }

// stopping reports whether hooks are pending while a service that the start hook has launched may still run. h may be
// nil.
func (h *hookQueue) stopping() bool { return h.busy() && h.done.Started }

// startsOrStops reports whether a start or stop hook runs or waits. Other nodes wait only for these two hooks.
// Otherwise the group would be down during a slow standby hook, which may even need the new owner, as a database
// replica does.
func (h *hookQueue) startsOrStops(hooks *config.GroupHooks) bool {
	return slices.ContainsFunc(h.waiting, func(q queuedHook) bool {
		startOrStop := q.hook == config.HookStart || q.hook == config.HookStop
		return startOrStop && !q.skipped && hooks.Command(q.hook) != nil
	})
}

// advanceHooks queues the hooks that are due, and runs the next hook. The group's resources on this node never wait for
// a hook.
func (ln *Node) advanceHooks(lg *localGroup) {
	if !lg.def.Hooks.Any() && !lg.hooks.busy() {
		if lg.hooks != nil {
			ln.Emit(protocol.KeepRole{Role: protocol.HookRole{Group: lg.name}})
		}
		lg.hooks = nil
		lg.ranWithoutHooks = lg.ranWithoutHooks || ln.hasJoined()
		ln.index.runningHooks.set(lg, false) // the hooks may have left the configuration while the last hook ran
		return
	}

	if lg.hooks == nil {
		ln.beginHooks(lg)
	}
	h := lg.hooks
	if len(h.waiting) < maxQueuedHooks {
		ln.updateRole(lg)
	} else if !h.full {
		h.full = true
		ln.Note(api.LevelWarn, api.NoticeHook, lg.name, "",
			"%d hooks of group %s are queued: until the queue drains, only the latest role change is kept", len(h.waiting), lg.name)
	}

	for h.busy() && !h.running {
		ln.runHook(lg)
	}
	if !h.busy() {
		h.handingOver = false
		h.full = false
	}
	ln.index.runningHooks.set(lg, h.busy())
}

// beginHooks creates the queue, and resumes from the previous daemon's role. Hooks that are added to a group later do
// not run for past events.
func (ln *Node) beginHooks(lg *localGroup) {
	h := &hookQueue{done: protocol.HookRole{Group: lg.name}}
	lg.hooks = h
	if kept, ok := ln.roles[lg.name]; ok && !lg.ranWithoutHooks {
		h.done = kept
		h.lastQueued = kept.LastHook
		h.started = kept.Started
		h.hasRole = true
	}
	delete(ln.roles, lg.name)
	if !lg.ranWithoutHooks {
		return
	}

	if lg.runningSince != 0 {
		h.skipTo(config.HookStart)
	}
	ln.updateRole(lg)
	for i := range h.waiting {
		h.waiting[i].skipped = true
	}
}

// runHook begins the first hook that waits.
func (ln *Node) runHook(lg *localGroup) {
	h := lg.hooks
	hooks := &lg.def.Hooks
	next := h.waiting[0]
	h.done.LastHook = ""
	h.done.Started = h.done.Started || next.hook == config.HookStart
	command := hooks.Command(next.hook)
	if next.skipped || command == nil {
		ln.finishHook(h)
		return
	}

	h.running = true
	ln.Emit(protocol.KeepRole{Role: h.done})
	ln.Emit(protocol.RunHook{
		Group:   lg.name,
		Hook:    next.hook,
		Reason:  next.reason,
		Command: command,
		User:    hooks.User,
		Timeout: hooks.EffectiveTimeout(),
	})
}

func (ln *Node) finishHook(h *hookQueue) {
	hook := h.waiting[0].hook
	h.done.LastHook = hook
	h.done.Started = h.done.Started && hook != config.HookStop
	h.waiting = h.waiting[1:]
	h.running = false
	ln.Emit(protocol.KeepRole{Role: h.done})
}

// hookEnded records the result of a hook. A failed hook is reported, but never moves a group.
func (ln *Node) hookEnded(ev protocol.HookEnded) {
	lg := ln.groups[ev.Group]
	if lg == nil || lg.hooks == nil || !lg.hooks.running {
		return
	}

	h := lg.hooks
	hook := h.waiting[0].hook
	h.done.Failures = slices.DeleteFunc(slices.Clone(h.done.Failures), func(f api.HookFailure) bool {
		return f.Hook == hook
	})
	if ev.Failure == "" {
		ln.Note(api.LevelInfo, api.NoticeHook, lg.name, "", "hook %s of group %s succeeded", hook, lg.name)
	} else {
		failure := api.HookFailure{Hook: hook, Reason: ev.Failure, Output: ev.Output, Timestamp: ln.Now.Wall, Cleaned: lg.cleaned}
		h.done.Failures = append(h.done.Failures, failure)
		ln.Publish(api.Notice{Level: api.LevelWarn, Kind: api.NoticeHookFailed, Group: lg.name, Cause: ev.Failure, Output: ev.Output},
			"hook %s of group %s failed on %s: %s", hook, lg.name, ln.Self, ev.Failure)
	}
	ln.finishHook(h)
	ln.InvalidateGroup(lg.name)
}

// reportHooks adds the state of the hooks to a group's report.
func (ln *Node) reportHooks(lg *localGroup, rep *protocol.GroupReport) {
	h := lg.hooks
	if h == nil {
		return
	}
	delaysHandover := h.handingOver || ln.Leaving || h.lastQueued == config.HookStart
	rep.HookFailures = h.done.Failures
	rep.AwaitHooks = h.startsOrStops(&lg.def.Hooks) && delaysHandover
}
