package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// maxQueuedHooks limits the hooks of one group that wait. Roles that come and go while it is reached are not told.
const maxQueuedHooks = 64

// hookQueue holds the hooks of one group on this node.
type hookQueue struct {
	done    protocol.Role
	waiting []queuedHook
	running bool // the first of waiting
	full    bool // the log has said so

	// As done will be when all that wait have ended.
	told    config.Hook
	started bool

	idleSince   clock.Instant // since when the group is stopped here and no role has been told; see rolePatience
	handingOver bool          // the group has been stopped on purpose, and the hooks for that have not ended
}

type queuedHook struct {
	hook    config.Hook
	reason  string
	skipped bool // it only changes the Role
}

// tell queues a hook, unless it was the last one.
func (h *hookQueue) tell(hook config.Hook, reason string) {
	h.put(queuedHook{hook: hook, reason: reason})
}

// skipTo changes the role without running its hook.
func (h *hookQueue) skipTo(hook config.Hook) { h.put(queuedHook{hook: hook, skipped: true}) }

func (h *hookQueue) put(q queuedHook) {
	if h.told != q.hook {
		h.waiting = append(h.waiting, q)
		h.told, h.idleSince = q.hook, clock.Instant{}
		h.started = q.hook == config.HookStart || h.started && q.hook != config.HookStop
	}
}

// busy reports whether a hook runs or waits. h may be nil.
func (h *hookQueue) busy() bool { return h != nil && len(h.waiting) > 0 }

// owes reports whether a hook runs or waits, or stop is still to come. h may be nil.
func (h *hookQueue) owes() bool { return h.busy() || h != nil && h.started }

// stopping reports whether what start has begun may still be there, because stop runs or waits. h may be nil.
func (h *hookQueue) stopping() bool { return h.busy() && h.done.Started }

// advanceHooks queues the hooks that are due, and runs the next one. No resource of the group ever waits for it.
func (ln *Node) advanceHooks(lg *localGroup) {
	if !lg.def.Hooks.Any() && !lg.hooks.busy() {
		if lg.hooks != nil {
			ln.Emit(protocol.KeepRole{protocol.Role{Group: lg.name}})
		}
		lg.hooks, lg.hookless = nil, lg.hookless || ln.isIn()
		ln.Index.Hooking.set(lg, false) // the hooks may have been removed while the last one ran
		return
	}
	if lg.hooks == nil {
		ln.beginHooks(lg)
	}
	h := lg.hooks
	if len(h.waiting) < maxQueuedHooks {
		ln.followRole(lg)
	} else if !h.full {
		h.full = true
		ln.Note(api.LevelWarn, api.NoticeHook, lg.name, "", "%d hooks of group %s wait: until there is room, only its newest role counts", len(h.waiting), lg.name)
	}
	for h.busy() && !h.running {
		ln.runHook(lg)
	}
	if !h.busy() {
		h.handingOver, h.full = false, false
	}
	ln.Index.Hooking.set(lg, h.busy())
}

// beginHooks continues where the previous daemon has ended. Hooks that are added to a group are not run for what has happened before.
func (ln *Node) beginHooks(lg *localGroup) {
	h := &hookQueue{done: protocol.Role{Group: lg.name}}
	lg.hooks = h
	if kept, ok := ln.roles[lg.name]; ok && !lg.hookless {
		h.done, h.told, h.started = kept, kept.LastHook, kept.Started
	}
	delete(ln.roles, lg.name)
	if !lg.hookless {
		return
	}
	if lg.since != 0 {
		h.skipTo(config.HookStart)
	}
	ln.followRole(lg)
	for i := range h.waiting {
		h.waiting[i].skipped = true
	}
}

// runHook begins the first hook that waits.
func (ln *Node) runHook(lg *localGroup) {
	h, hooks := lg.hooks, &lg.def.Hooks
	next := h.waiting[0]
	h.done.LastHook, h.done.Started = "", h.done.Started || next.hook == config.HookStart
	command := hooks.Command(next.hook)
	if next.skipped || command == nil {
		ln.finishHook(h)
		return
	}
	h.running = true
	ln.Emit(protocol.KeepRole{h.done})
	ln.Emit(protocol.RunHook{Group: lg.name, Hook: next.hook, Reason: next.reason, Command: command, User: hooks.User, Timeout: hooks.EffectiveTimeout()})
}

func (ln *Node) finishHook(h *hookQueue) {
	hook := h.waiting[0].hook
	h.done.LastHook, h.done.Started = hook, h.done.Started && hook != config.HookStop
	h.waiting, h.running = h.waiting[1:], false
	ln.Emit(protocol.KeepRole{h.done})
}

// HookEnded reports the result of a hook. It changes nothing else: a failing hook moves no group.
func (ln *Node) HookEnded(ev protocol.HookEnded) {
	lg := ln.Groups[ev.Group]
	if lg == nil || lg.hooks == nil || !lg.hooks.running {
		return
	}
	h := lg.hooks
	hook := h.waiting[0].hook
	h.done.Failures = slices.DeleteFunc(slices.Clone(h.done.Failures), func(f api.HookFailure) bool { return f.Hook == hook })
	if ev.Failure == "" {
		ln.Note(api.LevelInfo, api.NoticeHook, lg.name, "", "hook %s of group %s has run", hook, lg.name)
	} else {
		h.done.Failures = append(h.done.Failures, api.HookFailure{Hook: hook, Reason: ev.Failure, Timestamp: ln.Now.Wall, Cleaned: lg.cleaned})
		ln.Publish(api.Notice{Level: api.LevelWarn, Kind: api.NoticeHookFailed, Group: lg.name, Cause: ev.Failure},
			"hook %s of group %s has failed on %s: %s", hook, lg.name, ln.Self, ev.Failure)
	}
	ln.finishHook(h)
	ln.InvalidateGroup(lg.name)
}

// reportHooks adds the state of the hooks to a group's report.
func (ln *Node) reportHooks(lg *localGroup, rep *protocol.GroupReport) {
	if h := lg.hooks; h != nil {
		rep.HookFailures, rep.AwaitHooks = h.done.Failures, h.busy() && (h.handingOver || ln.Leaving || h.told == config.HookStart)
	}
}
